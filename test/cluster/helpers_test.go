package cluster

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

var (
	tools   = []testutils.Need{testutils.Tool("nft"), testutils.Tool("ip"), testutils.Tool("ping")}
	tcp80   = lab.Port{Proto: types.ProtoTCP, Port: 80}
	udp53   = lab.Port{Proto: types.ProtoUDP, Port: 53}
	outside = lab.Host{Name: "outside", Addresses: []netip.Addr{netip.MustParseAddr("203.0.113.10"), netip.MustParseAddr("2001:db8::10")}, Ports: []lab.Port{tcp80, udp53}}
)

// patience bounds the wait for something that must happen.
const patience = 10 * time.Second

// pair is two nodes with a pod on each, t/a and t/b, and an outside host. All lists of
// addresses have IPv4 first, then IPv6.
type pair struct {
	*box.Cluster
	n1, n2 *box.Box
	a, b   *lab.AttachedPod
}

func startPair(t *testing.T, env *testutils.Env, flags ...string) pair {
	t.Helper()
	ports := []lab.Port{tcp80, udp53}
	c := box.StartCluster(t, box.Options{
		BPFRoot: env.BPFRoot, Hosts: []lab.Host{outside}, AgentFlags: append([]string{"--node-check=200ms"}, flags...),
		Files: map[string]string{"a.yaml": box.PodYAML("t", "a", "", "http=80"), "b.yaml": box.PodYAML("t", "b", "", "http=80")},
	}, lab.NodeSpecs(2), lab.Pod{Namespace: "t", Name: "a", Ports: ports}, lab.Pod{Namespace: "t", Name: "b", Ports: ports})
	p := pair{c, c.Boxes[0], c.Boxes[1], c.Record.Pods[0], c.Record.Pods[1]}
	p.awaitTraffic(p.a, p.b)
	return p
}

// awaitTraffic waits until one pod can connect to another in both families.
func (p pair) awaitTraffic(from, to *lab.AttachedPod) {
	for i, dst := range to.Addresses {
		p.n1.Eventually(fmt.Sprintf("%s reaches %s", from.Key(), dst), func() bool { return p.n1.Try(from.Netns, from.Addresses[i], dst, tcp80) == nil })
	}
}

// setNodes replaces the Node objects.
func (p pair) setNodes(t *testing.T, nodes ...lab.NodeSpec) {
	t.Helper()
	text, err := lab.NodeObjects(nodes)
	require.NoError(t, err)
	p.n1.Write(lab.NodesFile, text)
}

// policyOf is a CiliumNetworkPolicy for one pod of a pair.
func policyOf(pod, rules string) string {
	return fmt.Sprintf("---\n{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: %s, namespace: t}, spec: {endpointSelector: {matchLabels: {pod: %[1]s}}, %s}}\n", pod, rules)
}

// weir runs the CLI and returns its output. The exit code must be 0, or 1 for a "no".
func weir(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command(box.Binary(t, "weir"), args...)
	out, err := cmd.CombinedOutput()
	require.Contains(t, []int{0, 1}, cmd.ProcessState.ExitCode(), "weir %v: %v\n%s", args, err, out)
	return string(out)
}

// warnings returns the texts of an agent's warnings.
func warnings(t *testing.T, b *box.Box) (texts string) {
	t.Helper()
	s, err := b.Agent.Status(t.Context())
	require.NoError(t, err)
	for _, w := range s.Components {
		texts += w.Message + "\n"
	}
	return texts
}

func awaitWarning(t *testing.T, b *box.Box, part string) {
	t.Helper()
	b.Eventually("a warning says: "+part, func() bool { return strings.Contains(warnings(t, b), part) })
}

// udp opens a socket in a namespace until the test ends.
func udp(t *testing.T, ns lab.Netns, a netip.Addr, port uint16) (c *net.UDPConn) {
	t.Helper()
	require.NoError(t, ns.Do(func() (err error) {
		c, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, port)))
		return err
	}))
	t.Cleanup(func() { c.Close() })
	return c
}

func send(t *testing.T, from, to *net.UDPConn, text string) {
	t.Helper()
	_, err := from.WriteTo([]byte(text), to.LocalAddr())
	require.NoError(t, err)
}

func receive(t *testing.T, c *net.UDPConn) (string, netip.AddrPort) {
	t.Helper()
	buf := make([]byte, 1<<16)
	c.SetReadDeadline(time.Now().Add(patience))
	n, from, err := c.ReadFromUDPAddrPort(buf)
	require.NoError(t, err)
	return string(buf[:n]), from
}

// requireSilence checks that no datagram has arrived.
func requireSilence(t *testing.T, c *net.UDPConn) {
	t.Helper()
	c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	_, from, err := c.ReadFrom(make([]byte, 1))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded, "a datagram from %s was delivered", from)
}
