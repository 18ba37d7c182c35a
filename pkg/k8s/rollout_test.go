package k8s

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

// nodeServer has one WeirNode and its CRD.
type nodeServer struct {
	mu       sync.Mutex
	node     *v1alpha1.WeirNode
	requests []string
}

func (s *nodeServer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = append(s.requests, r.Method+" "+path.Base(r.URL.Path))
	answer := func(code int, text []byte) (*http.Response, error) {
		return &http.Response{StatusCode: code, Body: io.NopCloser(strings.NewReader(string(text)))}, nil
	}

	var sent v1alpha1.WeirNode
	if r.Body != nil {
		_ = json.NewDecoder(r.Body).Decode(&sent)
	}
	switch {
	case strings.Contains(r.URL.Path, "customresourcedefinitions"):
		return answer(http.StatusOK, []byte(`{"metadata":{"labels":{"weir.net/schema":"999"}}}`))
	case s.node == nil && r.Method != http.MethodPost:
		return answer(http.StatusNotFound, nil)
	case r.Method == http.MethodPut && sent.ResourceVersion != s.node.ResourceVersion:
		return answer(http.StatusConflict, nil)
	case r.Method != http.MethodGet:
		sent.ResourceVersion += "1"
		s.node = &sent
	}
	text, _ := json.Marshal(s.node)
	return answer(http.StatusOK, text)
}

// requestsAfter makes a change, and returns the requests of the next ten seconds.
func (s *nodeServer) requestsAfter(change func()) []string {
	s.mu.Lock()
	s.requests = nil
	change()
	s.mu.Unlock()
	pass(10 * time.Second)

	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests
}

// announce runs Announce until the end of the test, with the version that the function gives.
func announce(t *testing.T, version func() string) *nodeServer {
	s := &nodeServer{}
	client := &Client{http: &http.Client{Transport: s}, base: &url.URL{Scheme: "https", Host: "api"}}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() { cancel(); running.Wait() })
	running.Go(func() {
		_ = client.Announce(ctx, "a", "", nil, func() map[string]string {
			s.mu.Lock()
			defer s.mu.Unlock()
			return map[string]string{"K": version()}
		}, health.New())
	})
	pass(time.Second)
	return s
}

func TestOnePolicyCostsANodeOneWriteAndNoRead(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.cfg.Versions, f.names[cnps] = true, nil
		f.start()
		s := announce(t, func() string {
			f.m.mu.Lock()
			defer f.m.mu.Unlock()
			return f.m.versionOf(f.m.kind("CiliumNetworkPolicy"))
		})

		// Each event is five seconds after the last, so that the agent could report them all.
		requestsFor := func(event string, generation int, statuses ...string) []string {
			s.requestsAfter(func() {})
			for _, conditions := range statuses {
				f.change(func() { f.version++ })
				f.event(cnps, event, fmt.Sprintf(`{"metadata":{"name":"p","generation":%d,"resourceVersion":"%d"},"spec":{"description":"%[1]d"},"status":{"conditions":[%[3]s]}}`,
					generation, f.version, conditions))
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.requests
		}
		valid := func(generation int) string {
			return fmt.Sprintf(`{"type":"Valid","status":"True","observedGeneration":%d}`, generation)
		}
		enforced := func(generation int, status string) string {
			return fmt.Sprintf(`,{"type":"Enforced","status":%q,"observedGeneration":%d}`, status, generation)
		}

		require.Equal(t, []string{"PUT a"}, requestsFor("MODIFIED", 1, "", valid(1), valid(1)+enforced(1, "False"), valid(1)+enforced(1, "True")))
		require.Equal(t, "102", s.node.Spec.Policies["K"], "the version that the operator waits for")
		require.Equal(t, []string{"PUT a"}, requestsFor("MODIFIED", 2, valid(1)+enforced(1, "True"), valid(2)+enforced(1, "True"), valid(2)+enforced(2, "True")))
		require.Equal(t, "106", s.node.Spec.Policies["K"])
		require.Empty(t, requestsFor("DELETED", 2, valid(2)))
	})
}

func TestAWeirNodeIsReadAgainOnlyAfterAnotherWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		version := "1"
		s := announce(t, func() string { return version })
		const crd = "GET weirnodes.weir.net"

		require.Equal(t, []string{"PUT a", "GET a", crd, "PUT a"}, s.requestsAfter(func() {
			version = "2"
			s.node.ResourceVersion, s.node.Annotations = "7", map[string]string{"of": "another"}
		}))
		require.Equal(t, []string{"PUT a"}, s.requestsAfter(func() { version = "3" }))
		require.Equal(t, "another", s.node.Annotations["of"])

		require.Equal(t, []string{"PUT a", "GET a", crd, "POST weirnodes"}, s.requestsAfter(func() { version, s.node = "4", nil }))
		require.Equal(t, "4", s.node.Spec.Policies["K"])
	})
}

func TestANodeThatJoinsAPoolDecodesNoOther(t *testing.T) {
	allocations := func(count int) float64 {
		m := New(Config{DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), Pools: true})
		nodes := map[string]string{}
		join := func() {
			i := len(nodes)
			nodes[fmt.Sprint(i)] = `{"spec":{}}`
			m.kind(weirNodes.name).objects[fmt.Sprint(i)] = fmt.Sprintf(`{"spec":{"Pool":"p"},"status":{"PodCIDRs":["10.%d.%d.0/24"]}}`, i/256, i%256)
		}
		for range count {
			join()
		}
		return testing.AllocsPerRun(3, func() {
			join()
			m.usePoolPrefixes(maps.Clone(nodes))
		})
	}
	require.Less(t, allocations(1000)-allocations(10), 100.0, "only a few maps grow")
}
