package defaults

import (
	"fmt"
	"net/netip"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/box"
)

// BenchmarkTunnel measures the default path between the pods of two nodes, beside that of flannel. All nodes run kube-proxy.
func BenchmarkTunnel(b *testing.B) {
	c := startCluster(b)
	flannel := c.newPair("flannel").withKubeProxy()
	flannel.withFlannel(flannel.neighbour)
	flannel.neighbour.withAPILink().withKubeProxy().withFlannel(flannel)

	const values = "routing=vxlan"
	weir := c.newPair("weir").withKubeProxy().withAgent(values)
	weir.neighbour.withAPILink().withKubeProxy().withAgent(values)

	weirPod, weirService := weir.serveOnNeighbour()
	flannelPod, flannelService := flannel.serveOnNeighbour()
	c.compareRows(b, []row{{"pod", weirPod, flannelPod}, {"cluster IP", weirService, flannelService}})
}

// serveOnNeighbour starts a client here and a server on the neighbour. It returns the direct way, and that through a Service.
func (n *node) serveOnNeighbour() (direct, service way) {
	client, server := n.addPod("client"), n.neighbour.addPod("server")
	return way{client.netns, server.addr}, way{client.netns, n.neighbour.expose(server)}
}

// withFlannel sets the node up as flannel 0.27 does with its default manifest: a bridge for the pods,
// a VXLAN device with fixed entries for the other node, and rules of iptables.
func (n *node) withFlannel(other *node) {
	const mtu = 1450
	require.NoError(n, os.WriteFile(n.path("cni/10-flannel.conflist"), fmt.Appendf(nil, `{"cniVersion": "1.0.0", "name": "cbr0", "plugins": [{"type": "bridge",
		"bridge": "cni0", "hairpinMode": true, "isDefaultGateway": true, "mtu": %d,
		"ipam": {"type": "host-local", "dataDir": %q, "ranges": [[{"subnet": %q}]]}}]}`, mtu, n.path("ipam"), n.pods), 0o600))

	end, mac := n.flannelEnd()
	box.Sh(n, n.netns, "ip link add flannel.1 address %s mtu %d up type vxlan id 1 local %s dev eth0 dstport 8472 nolearning", mac, mtu, n.addr)
	box.Sh(n, n.netns, "ip address add %s/32 dev flannel.1", end)

	end, mac = other.flannelEnd()
	box.Sh(n, n.netns, "ip neighbour add %s lladdr %s dev flannel.1 nud permanent", end, mac)
	box.Sh(n, n.netns, "bridge fdb add %s dev flannel.1 dst %s self permanent", mac, other.addr)
	box.Sh(n, n.netns, "ip route add %s via %s dev flannel.1 onlink", other.pods, end)

	for _, rule := range []string{
		"-N FLANNEL-FWD",
		"-A FORWARD -j FLANNEL-FWD",
		"-A FLANNEL-FWD -s $ALL -j ACCEPT",
		"-A FLANNEL-FWD -d $ALL -j ACCEPT",
		"-t nat -N FLANNEL-POSTRTG",
		"-t nat -A POSTROUTING -j FLANNEL-POSTRTG",
		"-t nat -A FLANNEL-POSTRTG -m mark --mark 0x4000/0x4000 -j RETURN",
		"-t nat -A FLANNEL-POSTRTG -s $OWN -d $ALL -j RETURN",
		"-t nat -A FLANNEL-POSTRTG -s $ALL -d $OWN -j RETURN",
		"-t nat -A FLANNEL-POSTRTG ! -s $ALL -d $OWN -j RETURN",
		"-t nat -A FLANNEL-POSTRTG -s $ALL ! -d 224.0.0.0/4 -j MASQUERADE --random-fully",
		"-t nat -A FLANNEL-POSTRTG ! -s $ALL -d $ALL -j MASQUERADE --random-fully",
	} {
		box.Sh(n, n.netns, "ALL=%s OWN=%s; iptables -w %s", podCIDR, n.pods, rule)
	}
}

// flannelEnd returns the address and the MAC of the node's VXLAN device.
func (n *node) flannelEnd() (address netip.Addr, mac string) {
	address = netip.MustParsePrefix(n.pods).Addr()
	return address, fmt.Sprintf("02:00:00:00:00:%02x", address.As4()[2])
}
