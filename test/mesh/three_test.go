//go:build soak

package mesh

import (
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/testutils"
)

// east and north are both joined with west, and not with each other.
func TestThreeClustersWithTwoPairs(t *testing.T) {
	for _, mode := range []mode{native, tunnel, encrypted} {
		t.Run(string(mode), func(t *testing.T) {
			m := startMesh(t, testutils.Kernel(t, needs()...), options{mode: mode}, "east", "west", "north")
			east, west, north := m.clusters[0], m.clusters[1], m.clusters[2]
			web, everyPod := map[*cluster]*pod{}, map[*cluster]*pod{}
			for _, c := range m.clusters {
				web[c] = c.run(0, "shop/web", "app=web")
				c.apply(admits("every-pod", "fromEntities: [cluster-mesh]"))
				everyPod[c] = c.run(0, "shop/every-pod", "app=every-pod")
			}
			west.apply(admits("api", podsOf("north", "web")))
			api := west.run(0, "shop/api", "app=api")

			chatter(t, web[east], slices.Concat(api.Addresses, everyPod[north].Addresses)...)
			chatter(t, web[north], everyPod[east].Addresses...)
			m.join(east, west)
			stream(t, web[east], everyPod[west])
			m.join(north, west)

			awaitOpen(t, web[north], api)
			awaitOpen(t, web[west], everyPod[east])
			awaitOpen(t, web[west], everyPod[north])
			for _, pair := range [][2]*cluster{{east, north}, {north, east}} {
				c, stranger := pair[0], pair[1]
				require.Zero(t, openWays(web[stranger], everyPod[c]))
				copies := c.do(http.MethodGet, "/apis/"+meshapi.APIVersion+"/weirendpointslices", "") + c.do(http.MethodGet, meshapi.NodesPath, "")
				assert.NotContains(t, copies, stranger.name, "a copy of a copy")
			}

			if mode == encrypted {
				east.rotate()
				for _, c := range m.clusters {
					c.awaitGeneration(2)
				}
				awaitOpen(t, web[north], api)
			}

			m.leave(north, west)
			awaitClosed(t, web[north], api)
			assert.Equal(t, []string{web[north].id}, api.callers())
			assert.Equal(t, []string{web[west].id}, everyPod[east].callers())
			assert.Equal(t, []string{web[west].id}, everyPod[north].callers())
		})
	}
}
