package gc

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/pkg/k8s"
)

func TestAnIdentityWithTheNumberOfAnotherIsDeleted(t *testing.T) {
	items := map[string]string{
		"weiridentities":     `{"metadata":{"name":"i-true","uid":"1"},"spec":{"number":300}},{"metadata":{"name":"i-forged","uid":"2"},"spec":{"number":300}}`,
		"weirendpointslices": `{"spec":{"endpoints":[{"identity":300,"set":"true"}]}}`,
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, `{"metadata":{"resourceVersion":"1"},"items":[%s]}`, items[path.Base(r.URL.Path)])
	}))
	defer s.Close()
	client, err := k8s.ClientFor(&rest.Config{Host: s.URL})
	require.NoError(t, err)
	var deleted []string
	now := time.Now()
	c := Collector{Client: client, After: time.Minute, Now: func() time.Time { return now }, Deleted: func(_, name string) { deleted = append(deleted, name) }}
	for range 2 {
		require.NoError(t, c.Sync(t.Context()))
		now = now.Add(time.Hour)
	}
	require.Equal(t, []string{"i-forged"}, deleted)
}
