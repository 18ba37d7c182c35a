package cluster

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// portNameRules let client reach the servers on the ports 7000 to 7009 except admin, and on their port data.
var portNameRules = policyOf("client", `
  egress: [{toEndpoints: [{matchLabels: {role: server}}], toPorts: [{ports: [{port: '7000', endPort: 7009, protocol: UDP}, {port: data, protocol: UDP}]}]}],
  egressDeny: [{toEndpoints: [{matchLabels: {role: server}}], toPorts: [{ports: [{port: admin, protocol: UDP}]}]}]`)

// numberedPort is open by its number, so it shows when the labels of a server count.
const numberedPort = 7009

func TestPortNamesTakeEffectWithTheLabels(t *testing.T) {
	etcd := apiserver.Program("etcd")
	for name, o := range map[string]box.Options{"Pod objects": {}, "etcd": {Etcd: etcd}, "crd": {Kube: true}} {
		t.Run(name, func(t *testing.T) {
			o.BPFRoot = testutils.Kernel(t, append(apiserver.Needs(), tools...)...).BPFRoot
			portNamesUnderTraffic(t, o)
		})
	}
}

// namedServers is a cluster whose client, on n1, sends to servers on both nodes all the time.
type namedServers struct {
	*box.Cluster
	t        *testing.T
	hasStore bool
	client   *net.UDPConn
}

// namedServer is a pod with the ports admin and data.
type namedServer struct {
	*lab.AttachedPod
	node        *box.Box
	addrs       []netip.Addr
	admin, data uint16
	count       func() // ends its streams, and fails if a datagram was lost or has passed the deny
}

func portNamesUnderTraffic(t *testing.T, o box.Options) {
	o.Files = map[string]string{"pods.yaml": sharedPod("client", "client"), "policy.yaml": portNameRules}
	c := box.StartCluster(t, o, lab.NodeSpecs(2), lab.Pod{Namespace: "t", Name: "client", Node: "n1"})
	c.InForce(1)
	x := &namedServers{Cluster: c, t: t, hasStore: o.Kube || o.Etcd != "", client: udp(t, c.Record.Pods[0].Netns, netip.Addr{}, 0)}

	var firsts, seconds []*namedServer
	for node := range c.Boxes {
		firsts = append(firsts, x.start(node, 0, "v0"))
	}

	for _, version := range []string{"v1", "v2", "v3"} {
		for _, s := range firsts {
			x.relabel(s, version)
		}
	}

	// A replica with other numbers makes the names ambiguous, and they stay so through a restart.
	for node := range c.Boxes {
		seconds = append(seconds, x.start(node, 1, "v3"))
	}
	c.Boxes[0].Restart(t)
	c.InForce(1)

	for _, s := range seconds {
		s.count()
		require.NoError(t, s.node.DelPod(t.Context(), s.Key()))
		s.node.Remove(s.Name + ".yaml")
	}
	for _, s := range firsts {
		x.relabel(s, "v4")
	}
	for _, s := range firsts {
		s.count()
	}
}

// start attaches a replica of a node's server, while the client already sends to its addresses.
func (x *namedServers) start(node, replica int, version string) *namedServer {
	t := x.t
	s := &namedServer{node: x.Boxes[node], admin: uint16(7000 + replica), data: uint16(8000 + replica)}
	for _, pool := range lab.NodeSpecs(2)[node].Pools {
		a := pool.Addr().AsSlice()
		a[len(a)-1] = byte(100 + replica)
		addr, _ := netip.AddrFromSlice(a)
		s.addrs = append(s.addrs, addr)
	}

	var err error
	s.AttachedPod, err = s.node.PreparePod(lab.Pod{Namespace: "t", Name: fmt.Sprintf("server-%d-%d", node, replica), IPs: s.addrs})
	require.NoError(t, err)
	x.write(s, version, false)
	x.InForce(1)

	listen := func(port uint16) *net.UDPConn { return udp(t, s.Netns, netip.Addr{}, port) }
	denied := streamBy(t, listen(s.admin), 250*time.Microsecond, func(i int) { x.send(s, i, s.admin) })

	// Each number goes to the numbered port first. If the name came late, its first number would be greater.
	numbered, named := listen(numberedPort), listen(s.data)
	arrivals := streamBy(t, listen(0), 250*time.Microsecond, func(i int) { x.send(s, i, numberedPort); x.send(s, i, s.data) })
	require.NoError(t, s.node.Attach(t.Context(), s.AttachedPod))
	x.write(s, version, !x.hasStore)
	byNumber, byName := firstOfEachFamily(t, numbered), firstOfEachFamily(t, named)
	arrivals()
	for family := range byName {
		assert.LessOrEqual(t, byName[family], byNumber[family], "the first datagram to the port data of %s", s.addrs[family])
	}

	require.NoError(t, named.Close())
	allowed := streamBy(t, listen(s.data), 500*time.Microsecond, func(i int) { x.send(s, i, s.data) })
	s.count = func() {
		sent, delivered := allowed()
		assert.Equal(t, sent, delivered, "datagrams to the port data of %s", s.Name)
		_, delivered = denied()
		assert.Zero(t, delivered, "datagrams to the port admin of %s", s.Name)
	}
	return s
}

// send sends a number to a server. Even numbers go by IPv4, and odd ones by IPv6.
func (x *namedServers) send(s *namedServer, i int, port uint16) {
	_, _ = x.client.WriteToUDPAddrPort(binary.BigEndian.AppendUint32(nil, uint32(i)), netip.AddrPortFrom(s.addrs[i%2], port)) // a failure shows as a loss
}

// firstOfEachFamily returns the first even and the first odd number that a socket has got.
func firstOfEachFamily(t *testing.T, c *net.UDPConn) (first map[int]uint32) {
	require.NoError(t, c.SetReadDeadline(time.Now().Add(box.Scaled(20*time.Second))))
	first = map[int]uint32{}
	for buf := make([]byte, 4); len(first) < 2; {
		_, err := c.Read(buf)
		require.NoError(t, err)
		i := binary.BigEndian.Uint32(buf)
		if _, seen := first[int(i%2)]; !seen {
			first[int(i%2)] = i
		}
	}
	return first
}

// write writes the Pod object of a server. The replicas of one node have the same labels.
func (x *namedServers) write(s *namedServer, version string, withAddresses bool) {
	status := "{}"
	if withAddresses {
		status = fmt.Sprintf("{podIPs: [{ip: %q}, {ip: %q}]}", s.addrs[0], s.addrs[1])
	}
	s.node.Write(s.Name+".yaml", fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: t, labels: {role: server, pod: %s-%s}}, status: %s,
  spec: {nodeName: %[2]s, containers: [{name: c, image: i, ports: [{name: admin, containerPort: %[5]d, protocol: UDP}, {name: data, containerPort: %d, protocol: UDP}]}]}}`,
		s.Name, s.node.Record.NodeName, version, status, s.admin, s.data))
}

// relabel gives a server a new identity, and waits until the client's node has dropped the former one.
func (x *namedServers) relabel(s *namedServer, version string) {
	x.write(s, version, !x.hasStore)
	n1, prefix := x.Boxes[0], s.node.Record.NodeName+"-"
	n1.Eventually(s.Name+" has only the version "+version, func() bool {
		var have []string
		for _, app := range numbersOf(x.t, n1) {
			if strings.HasPrefix(app, prefix) {
				have = append(have, app)
			}
		}
		return slices.Equal(have, []string{prefix + version})
	})
	x.InForce(1)
}
