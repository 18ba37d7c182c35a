package cluster

import (
	"net"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// After each change of a node, new connections join those that are open. The host port admits nodes, and denies pod a.
func TestCallsBetweenPodsAndNodesSurviveAnUpgradeAndARollback(t *testing.T) {
	env := testutils.Kernel(t, tools...)
	release, tree := filepath.Join(box.FormerBinaries(t, box.LastRelease(t)), "weir-agent"), box.Binary(t, "weir-agent")
	p := startCallingPair(t, env)
	p.n1.Write("holder.yaml", hostPortHolder)
	p.n1.Write("policy.yaml", policyOf("b", "ingress: [{fromEntities: [all]}], ingressDeny: [{fromEndpoints: [{matchLabels: {pod: a}}]}]"))
	p.InForce(1)
	for _, n := range p.Boxes {
		box.Sh(t, n.Node(), "sysctl net.ipv4.conf.all.rp_filter=1")
		n.Record.Agent = release
		n.Restart(t)
	}

	checks := p.callDeniedHostPort(t)
	connections := &firewallPair{pair: p.pair}
	for _, agent := range []string{tree, release, tree} {
		for _, n := range p.Boxes {
			checks = append(checks, p.openCalls(t, connections)...)
			n.Record.Agent = agent
			n.Restart(t)
			connections.exchange(t)
		}
	}
	for _, check := range checks {
		check()
	}
}

// openCalls opens a connection and a stream from pod a to n2, and from n2 to pod a, in both families.
func (p callingPair) openCalls(t *testing.T, connections *firewallPair) (checks []func()) {
	pod := &lab.AttachedPod{Netns: p.a.Netns, Addresses: p.a.Addresses}
	node := &lab.AttachedPod{Netns: p.n2.Node(), Addresses: p.other}
	ends := &firewallPair{pair: pair{a: pod, b: node}}
	ends.connect(t)
	connections.open = append(connections.open, ends.open...)

	for i := range p.other {
		for _, ends := range [][2]*lab.AttachedPod{{pod, node}, {node, pod}} {
			client, server := udp(t, ends[0].Netns, ends[0].Addresses[i], 0), udp(t, ends[1].Netns, ends[1].Addresses[i], 0)
			go echo(server)
			stop := streamBy(t, client, 20*time.Millisecond, func(int) { _, _ = client.WriteTo([]byte{0}, server.LocalAddr()) })
			checks = append(checks, func() {
				sent, echoed := stop()
				assert.Equal(t, sent, echoed, "from %s to %s", client.LocalAddr(), server.LocalAddr())
			})
		}
	}
	return checks
}

func echo(server *net.UDPConn) {
	for buffer := make([]byte, 16); ; {
		n, from, err := server.ReadFrom(buffer)
		if err != nil {
			return
		}
		_, _ = server.WriteTo(buffer[:n], from)
	}
}

// callDeniedHostPort lets pod a begin flows to the host port of n2, until the checks run.
func (p callingPair) callDeniedHostPort(t *testing.T) (checks []func()) {
	for i, b := range p.b.Addresses {
		server, to := udp(t, p.b.Netns, b, 0), netip.AddrPortFrom(p.other[i], hostPort)
		box.Sh(t, p.n2.Node(), "nft 'table inet ports { chain pre { type nat hook prerouting priority -100; udp dport %d dnat %s to %s; }; }'",
			hostPort, []string{"ip", "ip6"}[i], server.LocalAddr())
		_, err := udp(t, p.n1.Node(), p.own[i], 0).WriteToUDPAddrPort([]byte("the node may"), to)
		require.NoError(t, err)
		receive(t, server)

		stop := streamBy(t, server, 20*time.Millisecond, func(int) {
			if c, err := p.a.Netns.Dial(t.Context(), "udp", to.String()); assert.NoError(t, err) {
				_, _ = c.Write([]byte{0})
				_ = c.Close()
			}
		})
		checks = append(checks, func() {
			sent, delivered := stop()
			assert.Positive(t, sent)
			assert.Zero(t, delivered, "the denied pod has reached %s", to)
		})
	}
	return checks
}
