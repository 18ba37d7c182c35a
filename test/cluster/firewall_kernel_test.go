package cluster

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// statefulFirewall passes only the connections that netfilter knows from their first packet on, and none to port 80.
const statefulFirewall = `nft 'table inet admin { chain f { type filter hook forward priority 10
	ct state established,related accept; ct state invalid drop; tcp flags & (syn | ack) != syn drop; tcp dport 80 drop; }; }'`

// firewallPair has open connections in both directions and families.
type firewallPair struct {
	pair
	open [][2]net.Conn
}

func TestARuleOfTheFirewallHoldsForTCPBetweenNodes(t *testing.T) {
	for _, routing := range []string{"native", "vxlan"} {
		t.Run(routing, func(t *testing.T) {
			env := testutils.Kernel(t, append([]testutils.Need{testutils.Tool("iptables-legacy")}, tools...)...)
			p := &firewallPair{pair: startPair(t, env, "--routing="+routing, "--masquerade=nftables")}
			for _, n := range p.Boxes {
				box.Sh(t, n.Node(), "nft 'table inet w { counter seen {}; chain f { type filter hook forward priority 0; meta l4proto tcp counter name seen; }; }'")
			}

			// The connections stay open, so they meet the firewall of n1 twice.
			for round, n := range []*box.Box{p.n1, p.n2, p.n1} {
				p.awaitBypass(t, n)
				p.connect(t)
				p.exchange(t)

				box.Sh(t, n.Node(), statefulFirewall)
				awaitObstacle(t, n, "rule 2 of nft chain inet admin f could drop it")
				p.requireCut(t)
				p.connect(t)
				p.exchange(t)
				if round == 1 {
					n.Restart(t)
					awaitObstacle(t, n, "inet admin")
					p.exchange(t)
				}
				require.Empty(t, n.Warnings(t))
				box.Sh(t, n.Node(), "nft delete table inet admin")
			}

			// The kernel announces no change of these tables. The rules below are appended behind those of Weir.
			p.checkDefaultsOfFirewalls(t)
			p.awaitBypass(t, p.n2)
			for i, tool := range []string{"iptables-legacy", "ip6tables-legacy"} {
				box.Sh(t, p.n2.Node(), "%s -A FORWARD -s %s -p tcp --dport 80 -j DROP", tool, p.a.Addresses[i])
			}
			awaitObstacle(t, p.n2, "iptables-legacy")
			p.requireCut(t)
			p.exchange(t)
		})
	}
}

// checkDefaultsOfFirewalls lets both nodes drop by default, as Docker does.
func (p *firewallPair) checkDefaultsOfFirewalls(t *testing.T) {
	for n, backEnd := range map[*box.Box]string{p.n1: "nft", p.n2: "legacy"} {
		box.Sh(t, n.Node(), "iptables-%s -P FORWARD DROP; ip6tables-%[1]s -P FORWARD DROP", backEnd)
	}

	for i, from := range p.a.Addresses {
		p.n1.Eventually("UDP reaches the other node's pod", func() bool { return p.n1.Try(p.a.Netns, from, p.b.Addresses[i], udp53) == nil })
		p.n1.Eventually("TCP reaches the outside", func() bool { return p.n1.Try(p.a.Netns, from, p.Record.Hosts[0].Addresses[i], tcp80) == nil })
	}
	p.exchange(t)
}

// awaitObstacle waits until the status says why the bypass is off.
func awaitObstacle(t *testing.T, n *box.Box, words string) {
	n.Eventually("the status names "+words, func() bool {
		out, _ := n.Weir(t, "status")
		return strings.Contains(out, words)
	})
}

func (p *firewallPair) awaitBypass(t *testing.T, n *box.Box) {
	n.Eventually("new connections bypass the stack", func() bool {
		before := box.Sh(t, n.Node(), "nft list counter inet w seen")
		p.awaitTraffic(p.a, p.b)
		return box.Sh(t, n.Node(), "nft list counter inet w seen") == before
	})
	out, _ := n.Weir(t, "status")
	require.NotContains(t, out, "host-routing")
}

func (p *firewallPair) requireCut(t *testing.T) {
	for i, to := range p.b.Addresses {
		p.n1.Eventually(fmt.Sprint("the rule stops TCP to ", to), func() bool { return p.n1.Try(p.a.Netns, p.a.Addresses[i], to, tcp80) != nil })
	}
}

func (p *firewallPair) connect(t *testing.T) {
	for _, ends := range [][2]*lab.AttachedPod{{p.a, p.b}, {p.b, p.a}} {
		client, server := ends[0], ends[1]
		for _, a := range server.Addresses {
			var l net.Listener
			var c [2]net.Conn
			var err error
			require.NoError(t, server.Netns.Do(func() (err error) { l, err = net.Listen("tcp", netip.AddrPortFrom(a, 0).String()); return err }))
			require.NoError(t, client.Netns.Do(func() (err error) { c[0], err = net.DialTimeout("tcp", l.Addr().String(), patience); return err }))
			c[1], err = l.Accept()
			require.NoError(t, err)
			require.NoError(t, l.Close())

			t.Cleanup(func() { _, _ = c[0].Close(), c[1].Close() })
			p.open = append(p.open, c)
		}
	}
}

// exchange sends more than a window each way. The servers begin, so netfilter cannot take their segments for requests.
func (p *firewallPair) exchange(t *testing.T) {
	const size = 1 << 20
	for _, c := range p.open {
		for i := range c {
			require.NoError(t, c[i].SetDeadline(time.Now().Add(patience)))
		}
		for i := range c {
			go func() { _, _ = c[1-i].Write(make([]byte, size)) }() // the reader notices a failure
			_, err := io.CopyN(io.Discard, c[i], size)
			require.NoError(t, err)
		}
	}
}
