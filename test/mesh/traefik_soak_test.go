//go:build soak

package mesh

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// "test/kube/programs.sh edge" installs Traefik.
func TestTraefikUsesAStandbyBackendOnlyAfterItsPromotion(t *testing.T) {
	m := startMesh(t, testutils.Kernel(t, slices.Concat(needs(), apiserver.Needs("traefik", "curl"))...), options{}, "east", "west")
	east, west := m.clusters[0], m.clusters[1]
	near := east.runWebServer()
	west.runWebServer()
	m.join(east, west)

	node := east.nodes[0].Node()
	east.apply(`{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: front, namespace: shop},
  spec: {defaultBackend: {service: {name: front, port: {name: tcp}}}}}`)
	box.Daemon(t, node, filepath.Join(t.TempDir(), "traefik.log"), "env", "-i", "KUBECONFIG="+east.api.Admin, apiserver.Program("traefik"),
		"--entrypoints.web.address=127.0.0.1:8099", "--providers.kubernetesingress", "--global.checknewversion=false", "--global.sendanonymoususage=false")

	awaitAnswers := func(want string) {
		t.Helper()
		eventually(t, func() error {
			got := box.Sh(t, node, "for i in $(seq 8); do curl --noproxy '*' -sm1 127.0.0.1:8099 || echo failed; done | sort -u | xargs")
			if strings.TrimSpace(got) != want {
				return fmt.Errorf("the answers come from %q instead of %q", got, want)
			}
			return nil
		})
	}
	awaitAnswers("east west")

	east.annotateFront("affinity", "local")
	awaitAnswers("east")
	east.setBackend(near, false)
	awaitAnswers("west")

	east.setBackend(near, true)
	east.annotateFront("affinity", "none")
	awaitAnswers("east west")
	m.cut(east, west)
	awaitAnswers("east")
}

// runWebServer starts a backend of shop/front that answers HTTP with the name of its cluster.
func (c *cluster) runWebServer() *pod {
	p := c.run(0, "shop/front", "app=front")
	p.stop()

	var listener net.Listener
	require.NoError(c.t, p.Netns.Do(func() (err error) {
		listener, err = net.Listen("tcp", fmt.Sprintf("[::]:%d", port))
		return err
	}))
	answer := func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprintln(w, c.name) } // the client notices
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(answer)}}
	server.Start()
	c.t.Cleanup(server.Close)

	c.serveFront(p)
	return p
}
