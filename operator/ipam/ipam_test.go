package ipam

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/pkg/k8s"
)

func TestAnAgentWithoutAPoolBlocksOnlyItsGrantAndThePrefixOfItsNode(t *testing.T) {
	items := map[string]string{
		"weirpools": `{"metadata":{"name":"p"},"spec":{"ipv4":{"cidrs":["10.1.0.0/16"],"maskSize":24}}}`,
		"nodes":     `{"metadata":{"name":"a"},"spec":{"podCIDRs":["10.1.1.0/24"]}}`,
		"weirnodes": `{"metadata":{"name":"a"},"spec":{"podCIDRs":["0.0.0.0/0"]},"status":{"podCIDRs":["10.1.0.0/24"]}},{"metadata":{"name":"b"},"spec":{"pool":"p"}}`,
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, `{"metadata":{"resourceVersion":"1"},"items":[%s]}`, items[path.Base(r.URL.Path)])
	}))
	defer s.Close()
	client, err := k8s.ClientFor(&rest.Config{Host: s.URL})
	require.NoError(t, err)
	state, _, err := (&Allocator{client: client}).read(t.Context())
	require.NoError(t, err)
	require.Equal(t, "[{b [10.1.2.0/24] [] }]", fmt.Sprint(Plan(state)))
}
