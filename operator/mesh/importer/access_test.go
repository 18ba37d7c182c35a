package importer

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

const testToken = "a-token-of-the-test"

// problemWith returns the first problem of a peer whose API server is a handler.
func problemWith(t *testing.T, handler http.HandlerFunc) (problem string) {
	remote := httptest.NewUnstartedServer(handler)
	remote.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	remote.StartTLS()
	defer remote.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: remote.Certificate().Raw})
	local := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(corev1.Secret{Data: map[string][]byte{meshapi.TokenKey: []byte(testToken), meshapi.CAKey: ca}})
	}))
	defer local.Close()

	p := newWest()
	client, err := k8s.ClientFor(&rest.Config{Host: local.URL})
	require.NoError(t, err)
	p.cfg.Client, p.cfg.checkEvery = client, time.Hour
	p.object.Spec.Servers = []string{remote.URL}

	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { p.read(ctx) })
	defer group.Wait()
	defer cancel()
	require.Eventually(t, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		problem = p.describeProblem(time.Now())
		return problem != ""
	}, time.Minute, 10*time.Millisecond)
	return problem
}

func TestAnErrorOfThePeerShowsNeitherTheTokenNorControlCharacters(t *testing.T) {
	problem := problemWith(t, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
		_ = json.NewEncoder(w).Encode(map[string]string{"message": "wrong\x1b\n" + r.Header.Get("Authorization")})
	})
	assert.Contains(t, problem, "refuses the token: wrong  Bearer [token]")
}

func TestTheTokenFollowsNoRedirect(t *testing.T) {
	var asked atomic.Bool
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked.Store(true) }))
	defer other.Close()

	problem := problemWith(t, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, other.URL, http.StatusFound) })
	assert.Contains(t, problem, "redirects (302)")
	assert.False(t, asked.Load())
}

func TestALoginPageIsNoEmptyList(t *testing.T) {
	problem := problemWith(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(`{"login": "please"}`)) })
	assert.Contains(t, problem, "is not a list")
}
