package router

import (
	"net/netip"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/internal/egress/kernel"
	"github.com/weirnet/weir/internal/egress/plan"
	"github.com/weirnet/weir/internal/stored/formats"
	"github.com/weirnet/weir/pkg/cluster"
	"github.com/weirnet/weir/pkg/datapath/device"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/workload"
)

// restoreListings makes the objects that ip and nft have listed.
const restoreListings = `
ip link set lo up
ip link add weir_egress address $(awk '/link.ether/ { print $2 }' device.txt) $(grep -o ' mtu [0-9]*' device.txt) arp off up \
	type vxlan external $(grep -o 'srcport [0-9 ]* dstport [0-9]*' device.txt)
sed 's/^/neighbour add /; s/PERMANENT//' neighbours.txt | ip -batch -
sed 's/^/route add /' routes.txt | ip -batch -
sed 's/^/rule add priority /; s/://' rules.txt | ip -batch -
nft -f table.nft`

const listRouting = `
ip -oneline link | cut -d: -f1,2
ip -4 rule
ip -4 route show table all proto 87
ip -4 neighbour show nud permanent | sort
nft list tables`

func TestReleasedRoutingIsTakenOverUnchanged(t *testing.T) {
	formats.EachWith(t, "egress/kernel", func(t *testing.T, f formats.Fixture) {
		testutils.Kernel(t, testutils.Tool("ip"), testutils.Tool("nft"))
		f = f.Sub("egress")
		shell := func(script string) string {
			cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
			cmd.Dir = f.Path("kernel")
			out, err := cmd.CombinedOutput()
			require.NoError(t, err, "%s", out)
			return string(out)
		}

		clean := shell(listRouting)
		shell(restoreListings)
		released := shell(listRouting)

		stateDir := t.TempDir()
		require.NoError(t, kernel.NewWriter(stateDir).Apply(t.Context(), stateOfScene(t, f)))
		require.Equal(t, released, shell(listRouting))

		require.NoError(t, kernel.Remove(t.Context(), stateDir))
		require.Equal(t, clean, shell(listRouting))
	})
}

// stateOfScene returns what the stored policies need for IPv4 on the first node of test/formats.
func stateOfScene(t *testing.T, f formats.Fixture) *kernel.State {
	var objects []k8s.Object
	for _, name := range f.Names(`^data/sources/(rates|bank|backup)\.`) {
		decoded, err := k8s.Decode(f.Original(name), name)
		require.NoError(t, err)
		objects = append(objects, decoded...)
	}
	policies, err := k8s.TranslateAll(objects, k8s.Options{})
	require.NoError(t, err)

	own, gateway := node(1, "198.19.0.1"), node(2, "198.19.0.2")
	own.Paths[0].Prefix = prefix("10.77.1.0/24")
	gateway.Paths[0].Prefix = prefix("10.77.2.0/24")
	gateway.Labels["kubernetes.io/hostname"] = "n2"
	p := plan.New(policies, []*workload.Node{own.Node, gateway.Node})

	readHost := func() (host, error) {
		h, err := twoLinks()
		h.addresses = []device.Address{{Device: device.Device{Name: "eth0"}, Addr: own.Addresses[0]}}
		return h, err
	}
	ofNode := Settings{Node: "n1", Port: 8473, Pools: []netip.Prefix{own.Paths[0].Prefix}}
	l := newLayout(p, ofNode.network([]cluster.Node{own, gateway}, 1500, 0), readHost)
	l.chooseGateways(nil)

	job := plan.Pod{Key: "shop/job", Node: "n1", Labels: labels.PodLabels(labels.Pod{Namespace: "shop", Labels: map[string]string{"app": "job"}})}
	require.NoError(t, l.place([]localPod{{addresses: []netip.Addr{addr("10.77.1.3")}, exits: p.ExitsOf(job)}}))
	return l.state
}
