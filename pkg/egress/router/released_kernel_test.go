package router

import (
	"net/netip"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
	"go4.org/netipx"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/egress/kernel"
	"github.com/weirnet/weir/pkg/egress/plan"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/formats"
	"github.com/weirnet/weir/pkg/workload"
)

// restoreListings makes the objects that ip and nft have listed. A listing omits the scope global.
const restoreListings = `
ip link set lo up
ip link add weir_egress address $(awk '/link.ether/ { print $2 }' device.txt) $(grep -o ' mtu [0-9]*' device.txt) arp off up \
	type vxlan external $(grep -o 'srcport [0-9 ]* dstport [0-9]*' device.txt)
sed 's/^/neighbour add /; s/PERMANENT//' neighbours.txt | ip -batch -
sed 's/^/route add /; s/$/ scope global/' routes.txt | ip -batch -
sed 's/^/rule add priority /; s/://' rules.txt | ip -batch -
nft -f table.nft`

const listRouting = `
ip -oneline link | cut -d: -f1,2
ip -4 rule
ip -4 route show table all proto 87
ip -4 neighbour show nud permanent | sort
nft list tables`

// addSecondUplink makes the device that the scene has given to the node. Its index is part of the number of its table.
const addSecondUplink = `
ip link add eth2 index $(cut -d: -f1 uplink.txt) up type veth peer name far
ip link set far up
ip address add 198.19.3.2/24 dev eth2
ip route add default via 198.19.3.1 metric 200`

func TestReleasedRoutingIsTakenOverUnchanged(t *testing.T) {
	formats.EachWith(t, "egress/kernel", func(t *testing.T, f formats.Fixture) {
		testutils.Kernel(t, testutils.Tool("ip"), testutils.Tool("nft"))
		f = f.Sub("egress")
		requireTakenOver(t, f.Path("kernel"), stateOfScene(t, f, nil))
	})
}

func TestTheReleasedRoutingOfASecondUplinkIsTakenOverUnchanged(t *testing.T) {
	formats.EachWith(t, "egress/second-uplink", func(t *testing.T, f formats.Fixture) {
		testutils.Kernel(t, testutils.Tool("ip"), testutils.Tool("nft"))
		f = f.Sub("egress")
		shellIn(t, f.Path("second-uplink"), addSecondUplink)
		defer shellIn(t, "", "ip link delete eth2")
		further, err := link.Addresses()
		require.NoError(t, err)

		requireTakenOver(t, f.Path("second-uplink"), stateOfScene(t, f, further, "second-uplink/policy.yaml"))
	})
}

func TestAGatewayMayHaveTheAddressOfANextHop(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("ip"), testutils.Tool("nft"))
	shellIn(t, "", "ip link set lo up; ip address add 240.0.0.1/32 dev lo")
	path := kernel.Path{Local: addr("198.19.0.1"), Remote: addr("198.19.0.2")}
	state := &kernel.State{
		Network: kernel.Network{
			Node: "n1", Port: 8473, MTU: 1450, IPv4: true, Inside: &netipx.IPSet{},
			Pools:   []netip.Prefix{prefix("240.0.0.0/24")},
			Returns: map[netip.Prefix]kernel.Path{prefix("240.0.1.0/24"): path},
		},
		Translations: []kernel.Translation{{MAC: [6]byte{3, 1, 2, 3, 4, 5}, Addresses: []netip.Addr{path.Local}}},
	}

	stateDir := t.TempDir()
	require.NoError(t, kernel.NewWriter(stateDir).Apply(t.Context(), state))
	require.Regexp(t, `240.0.1.0/24 .* dev weir_egress`, shellIn(t, "", listRouting))
	require.NoError(t, kernel.Remove(t.Context(), stateDir))
}

func shellIn(t *testing.T, dir, script string) string {
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// requireTakenOver restores the listings of a folder. A state must change none of them, and the removal must leave none.
func requireTakenOver(t *testing.T, listings string, state *kernel.State) {
	clean := shellIn(t, listings, listRouting)
	shellIn(t, listings, restoreListings)
	released := shellIn(t, listings, listRouting)

	stateDir := t.TempDir()
	require.NoError(t, kernel.NewWriter(stateDir).Apply(t.Context(), state))
	require.Equal(t, released, shellIn(t, listings, listRouting))

	require.NoError(t, kernel.Remove(t.Context(), stateDir))
	require.Equal(t, clean, shellIn(t, listings, listRouting))
}

// stateOfScene returns what the stored policies need for IPv4 on the first node of test/formats.
// The node may have further addresses, and the files of further policies.
func stateOfScene(t *testing.T, f formats.Fixture, addresses []link.Address, files ...string) *kernel.State {
	var objects []k8s.Object
	for _, name := range append(f.Names(`^data/sources/(rates|bank|backup)\.`), files...) {
		decoded, err := k8s.Decode(f.Original(name), name)
		require.NoError(t, err)
		objects = append(objects, decoded...)
	}
	policies, err := k8s.TranslateAll(objects, k8s.Options{})
	require.NoError(t, err)

	own, gateway := node(1, "198.19.0.1"), node(2, "198.19.0.2")
	own.Paths[0].Prefix = prefix("10.77.1.0/24")
	gateway.Paths[0].Prefix = prefix("10.77.2.0/24")
	own.Labels["kubernetes.io/hostname"] = "n1"
	gateway.Labels["kubernetes.io/hostname"] = "n2"
	p := plan.New(policies, []*workload.Node{own.Node, gateway.Node})

	readHost := func() (host, error) {
		h, err := twoLinks()
		h.addresses = []link.Address{{Device: link.Device{Name: "eth0"}, Addr: own.Addresses[0]}}
		h.addresses = append(h.addresses, addresses...)
		h.routesOf = routesThrough
		return h, err
	}
	ofNode := Settings{Node: "n1", Port: 8473, Pools: []netip.Prefix{own.Paths[0].Prefix}}
	l := newLayout(p, ofNode.network([]cluster.Node{own, gateway}, 1500, 0), readHost)
	l.chooseGateways(nil)

	job := plan.Pod{Key: "shop/job", Node: "n1", Labels: labels.PodLabels(labels.Pod{Namespace: "shop", Labels: map[string]string{"app": "job"}})}
	require.NoError(t, l.place([]localPod{{addresses: []netip.Addr{addr("10.77.1.3")}, exits: p.ExitsOf(job)}}))
	return l.state
}
