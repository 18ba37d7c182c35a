//go:build machines

package inside

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
)

// uplink is a device at one end of the cables of n1. In all fields, @ stands for "node" or "switch",
// and # for a new number: an agent warns if a device that it knows by name has lost its settings.
type uplink struct {
	device       string // gets the node's addresses, or becomes a port of the switch
	add, destroy string // scripts
}

var (
	virtio  = uplink{device: "@0"}
	vmxnet3 = uplink{device: "@3"}
	bond    = uplink{
		device:  "bond#",
		add:     "ip link add bond# type bond mode balance-xor xmit_hash_policy layer3+4; ip link set @0 master bond#; ip link set @1 master bond#",
		destroy: "ip link del bond#",
	}
	vlan = uplink{
		device:  "vlan#",
		add:     "ip link set @0 up; ip link add vlan# link @0 type vlan id 100",
		destroy: "ip link del vlan#; ip link set @0 down",
	}
	bridge = uplink{
		device:  "br#",
		add:     "ip link add br# type bridge; ip link set @0 master br# up",
		destroy: "ip link del br#; ip link set @0 down",
	}
)

// installCards replaces the lab's veth links. n2 gets the cable 2, and n1 stays unconnected.
func (s *shop) installCards(t *testing.T) {
	for cable, node := range []*lab.Lab{s.n1, s.n1, s.n2, s.n1} {
		sh(t, "/proc/1/ns/net", fmt.Sprintf("ip link set node%d netns %s; ip link set switch%[1]d netns %[3]s", cable, node.Node(), s.Node()))
	}
	sh(t, s.Node(), "ip link del n1; ip link del n2; ip link set switch2 master fabric up")
	sh(t, s.Node(), "echo 0 | tee /proc/sys/net/bridge/bridge-nf-call-*") // only nodes have br_netfilter
	sh(t, s.n2.Node(), configure("node2", 2))
}

// configure returns a script that gives a device the addresses and routes of a node of the lab.
func configure(device string, node int) string {
	return fmt.Sprintf(`ip link set %s up
		ip addr add 198.19.0.%d/24 dev %[1]s
		ip addr add fd00:198:19::%[2]d/64 dev %[1]s nodad
		ip route add default via 198.19.0.254
		ip route add default via fd00:198:19::254`, device, node)
}

// connect gives n1 an uplink until the test ends.
func (s *shop) connect(t *testing.T, node, port uplink) {
	s.uplinks++
	onNode := strings.NewReplacer("@", "node", "#", fmt.Sprint(s.uplinks)).Replace
	onSwitch := strings.NewReplacer("@", "switch", "#", fmt.Sprint(s.uplinks)).Replace
	sh(t, s.Node(), onSwitch(port.add+"\nip link set "+port.device+" master fabric up"))
	sh(t, s.n1.Node(), onNode(node.add+"\n"+configure(node.device, 1)))
	t.Cleanup(func() {
		sh(t, s.Node(), onSwitch("ip link set "+port.device+" nomaster down\n"+port.destroy))
		sh(t, s.n1.Node(), onNode("ip addr flush "+node.device+"; ip link set "+node.device+" down\n"+node.destroy))
	})
	for _, neighbour := range []lab.Netns{s.Node(), s.n2.Node()} { // the MAC address of n1 has changed
		sh(t, neighbour, "ip neigh flush all")
	}
}

// checkParentOfVLAN uses node ports on a VLAN and on its parent, whose programs see the tagged frames too.
func (s *shop) checkParentOfVLAN(t *testing.T) {
	for ns, script := range map[lab.Netns]string{s.n1.Node(): secondNetwork("node0", 1), s.Node(): secondNetwork("switch0", 2)} {
		sh(t, ns, script)
		defer sh(t, ns, "ip addr flush to 192.168.0.0/24; ip addr flush to fd00:168::/64")
	}
	checkEcho(t, lab.Source{Name: "the switch", Netns: s.Node()}, nodePorts("192.168.0.1", "fd00:168::1")...)
	s.checkNodePorts(t)
}

func secondNetwork(device string, host int) string {
	return fmt.Sprintf("ip link set %s up; ip addr add 192.168.0.%d/24 dev %[1]s; ip addr add fd00:168::%[2]d/64 dev %[1]s nodad", device, host)
}

// checkOtherVLANs sends traffic that is none of Weir's business over the bond of n1.
func (s *shop) checkOtherVLANs(t *testing.T) {
	device, storage := fmt.Sprint("bond", s.uplinks), fmt.Sprint("storage", s.uplinks)
	sh(t, s.n1.Node(), "ip link add "+storage+" link "+device+" type vlan id 200; "+secondNetwork(storage, 1))
	sh(t, s.Node(), "ip link add "+storage+" link "+device+" type vlan id 200; "+secondNetwork(storage, 2))
	serveEcho(t, s.Node(), echoPort)
	checkEcho(t, s.end(t, "n1"), "192.168.0.2:7000", "[fd00:168::2]:7000")

	// A tenant's VLAN ends in other namespaces, and happens to use the addresses and a node port of the cluster.
	var tenants []lab.Netns
	for i, parent := range []lab.Netns{s.n1.Node(), s.Node()} {
		ns, err := lab.NewNetns(t.TempDir() + "/tenant")
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, ns.Remove()) })
		sh(t, parent, fmt.Sprintf("ip link add tenant link %s netns %s type vlan id 300", device, ns))
		sh(t, ns, configure("tenant", i+1))
		tenants = append(tenants, ns)
	}
	serveEcho(t, tenants[0], 30001)
	checkEcho(t, lab.Source{Name: "the tenant", Netns: tenants[1]}, "198.19.0.1:30001", "[fd00:198:19::1]:30001")
}

// checkOffloads reaches Services from n1, by Weir's socket hooks and by NAT rules like those of kube-proxy.
func (s *shop) checkOffloads(t *testing.T) {
	backend := s.end(t, "console").Addrs
	sh(t, s.n1.Node(), fmt.Sprintf(`nft 'table inet services {
		chain output {
			type nat hook output priority -100
			ip daddr 10.97.0.1 meta mark set mark | 0x4000 dnat to %s
			ip6 daddr fd00:97::1 meta mark set mark | 0x4000 dnat to %s
		}
		chain postrouting {
			type nat hook postrouting priority 100
			mark & 0x4000 != 0 meta mark set mark ^ 0x4000 masquerade fully-random
		}
	}'`, backend[0], backend[1]))
	defer sh(t, s.n1.Node(), "nft delete table inet services")
	for _, offload := range []struct{ card, tunnel string }{{"off", "on"}, {"off", "off"}, {"on", "off"}, {"on", "on"}} {
		t.Logf("checksum offload: %+v", offload)
		sh(t, s.n1.Node(), fmt.Sprintf("ethtool -K node0 tx %s; ethtool -K %s tx %s", offload.card, tunnel.Name, offload.tunnel))
		checkEcho(t, s.end(t, "n1"), "10.97.0.1:7000", "[fd00:97::1]:7000")
		s.checkServices(t)
		s.checkNodePorts(t)
	}
}
