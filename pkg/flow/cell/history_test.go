package cell

import (
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/workload"
)

func TestANodeNamesTheWorkloadsInItsOwnNetwork(t *testing.T) {
	pods := func(yield func(*workload.Pod, statedb.Revision) bool) {
		for _, pod := range []*workload.Pod{
			{Namespace: "edge", Name: "proxy-x", Workload: "DaemonSet/proxy", Node: "n1", HostNetwork: true},
			{Namespace: "edge", Name: "bare", Node: "n1", HostNetwork: true},
			{Namespace: "edge", Name: "ended", Node: "n1", HostNetwork: true, Phase: "Succeeded"},
			{Namespace: "edge", Name: "far", Node: "n2", HostNetwork: true},
			{Namespace: "shop", Name: "web", Node: "n1"},
		} {
			yield(pod, 0)
		}
	}
	assert.Equal(t, []string{"edge/bare", "edge/proxy"}, hostNetworkWorkloads(pods, "n1"))
}
