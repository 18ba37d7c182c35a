//go:build linux && soak

package mesh

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func TestAJoinRotatesTheKeysThatWouldShareADevice(t *testing.T) {
	c := newTwoClusters(t, testutils.Kernel(t, apiserver.Needs("curl")...))
	c.run(0, "weir lab up examples/mesh/east --peer west=examples/mesh/west --encryption wireguard")
	c.run(0, webToWest)

	c.run(0, fmt.Sprintf(inLab, "leave west"))
	for range 2 {
		c.eventually(0, "weir --socket /run/weir-lab/peers/west/nodes/n2/run/weir.sock encryption rotate --wait 1m")
	}

	both := c.clusters()
	plan, err := Prepare(t.Context(), both[0], both[1])
	require.NoError(t, err)
	require.ErrorContains(t, plan.CheckKeys(t.Context(), patience), "generations 1 and 3")

	said, err := c.join(patience, unchanged)
	require.NoError(t, err)
	assert.Equal(t, []string{"rotating the keys of east once, so that the join loses no packet"}, said)
	c.eventually(0, webToWest)
	c.eventually(0, "weir --socket /run/weir-lab/nodes/n1/run/weir.sock encryption status | grep -E '^n2@west +encrypted +3 '")
}
