package l7

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/flowmap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
)

func TestRedirect(t *testing.T) {
	w := startWorld(t, testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("ip"), testutils.Tool("ss"), testutils.Tool("sysctl"),
		testutils.Tool("dig"), testutils.Tool("curl"), testutils.Tool("ping")))
	w.firstRule(t)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"matrix with traps 2 and 4", func(t *testing.T) { w.matrix(t, false) }},
		{"trap 4 the host bypasses rules that do not name it", w.hostBypass},
		{"trap 6 fragments and a small path MTU", w.largePackets},
		{"probes of the lab pass as far as the proxy", w.probes},
		{"trap 1 early demux catches no query", func(t *testing.T) { w.queriesFromOnePort(t, 1) }},
		{"trap 1 tuples in TIME_WAIT are reused", w.timeWait},
		{"trap 3 ports are reused just after a reset", w.reusedPorts},
		{"trap 3 parallel connections from ephemeral ports", w.ephemeralPorts},
		{"trap 3 parallel queries from one port", func(t *testing.T) { w.queriesFromOnePort(t, 20) }},
		{"long waits", w.longWaits},
		{"trap 9 an overlong path leaves all rules in force", w.overlongPath},
		{"correction 1 the proxy cannot dial a denied address", w.rogueProxy},
		{"B23 a pod reaches itself without the proxy", w.hairpin},
		{"B27 HTTP rules allow no ping", w.noPing},
		{"rules", w.ruleForms},
		{"a gRPC client follows its Service to the next backend", w.nextBackend},
		{"direct connections follow proxied ones", w.relaxedRule},
		{"B12 a late HTTP rule resets direct connections", w.lateRule},
		{"names open addresses", w.names},
		{"G07 rules change under open connections", w.changingRules},
		{"G07 pipelined requests meet changes and restarts", w.pipelined},
		{"the agent dies", w.agentDies},
		{"B47 the agent dies under dig and curl", w.agentDiesUnderTools},
		{"the proxy dies", w.proxyDies},
		{"the proxy is upgraded", w.proxyIsUpgraded},
		{"a proxy whose socket was removed yields to the next one", w.socketIsRemoved},
		{"B53 the proxy is stuck", w.proxyIsStuck},
		{"somebody else runs the proxy", w.externalProxy},
		{"matrix on hostile nodes", w.hostileNodes},
	} {
		if !t.Run(step.name, step.run) {
			return // the later steps would wait in vain
		}
	}
	pid := w.onlyProxy(t)
	w.Close()
	args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	require.NotContains(t, string(args), w.n1.Dir(), "cleanup left the proxy running")
}

func TestRedirectThroughTheTunnel(t *testing.T) {
	t.Setenv("WEIR_TEST_FLAGS", os.Getenv("WEIR_TEST_FLAGS")+" --routing=vxlan")
	w := startWorld(t, testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("ip"), testutils.Tool("sysctl")))
	w.firstRule(t)
	w.matrix(t, false)
	w.largePackets(t)
}

// firstRule brings the first L7 rule to nodes with open connections.
func (w *world) firstRule(t *testing.T) {
	require.Empty(t, w.proxies())
	require.NoFileExists(t, bpf.Root{Path: w.n1.Record.BPFRoot}.Map(flowmap.Name))
	var plain, late []net.Conn
	for f := range 2 {
		plain = append(plain, connect(t, w.client.Netns, "tcp", at(w.near, f, portPlain)))
		late = append(late, connect(t, w.client.Netns, "tcp", at(w.near, f, portIngress)), connect(t, w.outside.Netns, "tcp", at(w.near, f, portIngress)),
			connect(t, w.client.Netns, "tcp", netip.AddrPortFrom(nearService[f], portIngress)))
	}
	w.apply(t, rules)
	for _, c := range plain {
		_, err := askHTTP1(renew(c), "ok")
		require.NoError(t, err)
	}
	for _, c := range late {
		_, err := askHTTP1(renew(c), "secret")
		require.ErrorIs(t, err, syscall.ECONNRESET)
	}
	until(t, "the server's ends are reset too", func() bool { return sh(t, w.near.Netns, "ss -Htn sport = %d", portIngress) == "" })
}

type path struct {
	name  string
	from  lab.Netns
	to    []netip.Addr
	ports []uint16
}

// matrix sends an allowed and a forbidden request by each protocol, on each path.
func (w *world) matrix(t *testing.T, masquerade bool, more ...path) {
	all, egress := []uint16{portEgress, portIngress, portBoth, 53}, []uint16{portEgress, 53}
	forbidden := map[uint16][]string{portBoth: {"egress", "ingress"}} // each is allowed at one end only
	proxied := map[netip.AddrPort]bool{}                              // clients
	for _, path := range append(more, []path{
		{"to a pod", w.client.Netns, w.near.Addresses, all},
		{"to another node", w.client.Netns, w.far.Addresses, all},
		{"to a Service", w.client.Netns, nearService, all},
		{"to a Service on another node", w.client.Netns, farService, all},
		{"to outside", w.client.Netns, w.outside.Addresses, egress},
		{"to the host", w.client.Netns, w.n1.Record.NodeAddrs, egress},
		{"to a cache on the host", w.client.Netns, nodeCache, egress},
		{"from outside", w.outside.Netns, w.near.Addresses, []uint16{portIngress}},
		{"from the host", w.n1.Node(), w.near.Addresses, []uint16{portHost}},
	}...) {
		for f, addr := range path.to {
			for _, port := range path.ports {
				protocols := httpProtocols
				if port == 53 {
					protocols = dnsProtocols
				}
				for _, p := range protocols {
					to := netip.AddrPortFrom(addr, port)
					if strings.HasPrefix(p.name, "gRPC") {
						to = netip.AddrPortFrom(addr, port+grpcOffset)
					}
					what := fmt.Sprint(p.name, " ", path.name, " ", to)
					c := connect(t, path.from, p.network, to)
					seen, err := p.ask(c, "ok")
					require.NoError(t, err, what)
					client := netip.MustParseAddrPort(c.LocalAddr().String())
					want := client.Addr()
					if masquerade && path.name == "to outside" {
						want = lab.NodeSpecs(1)[0].Uplink[f]
					}
					require.Equal(t, want, netip.MustParseAddrPort(seen).Addr(), what)
					proxied[client] = true
					for _, word := range append(forbidden[port], "secret") {
						require.ErrorIs(t, p.once(path.from, to, word), errForbidden, what)
					}
				}
			}
		}
		// Only the proxy can answer on a client leg, so it has seen these answers.
		clients := w.translatedClients(t)
		w.eachFlow(t, func(f ctmap.Flow) {
			if f.Leg == ctmap.Client && f.SeenReply {
				delete(proxied, f.Initiator)
				delete(proxied, clients[nfct.Tuple{Protocol: f.Protocol, From: f.Initiator, To: f.Responder}])
			}
		})
		require.Empty(t, proxied, path.name)
	}
}

// translatedClients returns the clients of n1 by the tuples that their servers see.
// Beside kube-proxy, a pod gets another port if netfilter leads it to a pod.
func (w *world) translatedClients(t *testing.T) map[nfct.Tuple]netip.AddrPort {
	clients := map[nfct.Tuple]netip.AddrPort{}
	require.NoError(t, w.n1.Node().Do(func() error {
		return nfct.Each(func(e nfct.Entry) { clients[e.Reply.Reversed()] = e.Original.From })
	}))
	return clients
}

func (w *world) eachFlow(t *testing.T, fn func(ctmap.Flow)) {
	for _, node := range w.Boxes {
		for _, family := range []ctmap.Family{ctmap.IPv4, ctmap.IPv6} {
			table, err := ctmap.Open(bpf.Root{Path: node.Record.BPFRoot}, family)
			require.NoError(t, err)
			defer table.Close()
			require.NoError(t, table.Each(func(f ctmap.Flow) bool { fn(f); return true }))
		}
	}
}

// The drops are in chains of kube-proxy, because others would end the bypass of the stack.
func (w *world) hostileNodes(t *testing.T) {
	for _, node := range w.Boxes {
		sh(t, node.Node(), `sysctl -qw net.ipv4.conf.all.rp_filter=1 net.ipv4.conf.all.src_valid_mark=1 net.ipv4.tcp_fwmark_accept=1
nft -f - <<END
table inet hostile {
	chain early { type filter hook prerouting priority 0; meta l4proto { tcp, udp } jump KUBE-FORWARD; meta mark set 0x0f000f00; }
	chain loose { type filter hook prerouting priority 10; meta nfproto ipv6 meta l4proto { tcp, udp } jump KUBE-PROXY-FIREWALL; }
	chain passing { type filter hook forward priority 0; jump KUBE-FORWARD; }
	chain KUBE-FORWARD { ct state invalid drop; }
	chain KUBE-PROXY-FIREWALL { fib saddr . mark oif missing drop; }
	chain services { type nat hook prerouting priority -100; ip daddr %s dnat to %s; ip6 daddr %s dnat to %s; }
	chain leaving { type nat hook postrouting priority 100; ip daddr %s masquerade; ip6 daddr %s masquerade; }
}
END`, translated[0], w.near.Addresses[0], translated[1], w.near.Addresses[1], w.outside.Addresses[0], w.outside.Addresses[1])
	}
	w.matrix(t, true, path{"to a translated address", w.client.Netns, translated, []uint16{portEgress, portIngress, portBoth, 53}})
}

func (w *world) probes(t *testing.T) {
	eventually(t, func() error { // on a busy machine events come too late for a probe
		var r []lab.Result
		for _, to := range []netip.AddrPort{at(w.near, 0, portBoth), at(w.far, 0, portIngress), at(w.near, 0, portHost)} {
			r = append(r, lab.Result{From: lab.Source{Netns: w.client.Netns}, Flow: lab.Flow{Proto: types.ProtoTCP, Src: at(w.client, 0, 0), Dst: to}})
		}
		_, err := lab.Send(t.Context(), w.Agents(), r, lab.ProbeOptions{})
		if err == nil && (!r[0].Passed || !r[1].Proxied || r[2].Passed) {
			return fmt.Errorf("results: %+v", r)
		}
		return err
	})
}

func (w *world) hostBypass(t *testing.T) {
	for f := range 2 {
		require.NoError(t, http1.once(w.n1.Node(), at(w.near, f, portIngress), "health"))
		require.NoError(t, dnsUDP.once(w.n1.Node(), at(w.near, f, 53), "agent"))
	}
}

func (w *world) largePackets(t *testing.T) {
	query := new(dns.Msg).SetQuestion("x.ok.test.", dns.TypeTXT).SetEdns0(8192, false)
	query.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_PADDING{Padding: make([]byte, 3000)}}
	body := strings.Repeat("0123456789", 100_000)
	for f, outside := range w.outside.Addresses {
		for _, to := range []netip.AddrPort{at(w.near, f, 53), netip.AddrPortFrom(farService[f], 53)} {
			answer, err := exchange(connect(t, w.client.Netns, "udp", to), query)
			require.NoError(t, err, to)
			require.Greater(t, answer.Len(), 3000)
		}
		// The upload passes only if the router's ICMP error reaches the proxy.
		sh(t, w.Node(), "ip route replace %s dev out0 mtu lock 1300", outside)
		c := connect(t, w.client.Netns, "tcp", netip.AddrPortFrom(outside, portEgress))
		fmt.Fprintf(c, "POST /ok/x HTTP/1.1\r\nHost: server\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		echo, err := bodyOf(http.ReadResponse(bufio.NewReader(c), nil))
		require.NoError(t, err)
		require.True(t, echo == body)
	}
}

// reusedPorts opens many connections from 8 ports, while the proxy may still be closing
// the former ones.
func (w *world) reusedPorts(t *testing.T) {
	for i := range rounds(100, 1000) {
		require.NoError(t, w.client.Netns.Do(func() error {
			d := net.Dialer{LocalAddr: &net.TCPAddr{Port: 2000 + i%8}, Timeout: patience}
			c, err := d.Dial("tcp", at(w.near, i%2, portBoth).String())
			if err != nil {
				return err
			}
			defer c.Close()
			c.(*net.TCPConn).SetLinger(0)
			seen, err := askHTTP1(renew(c), "ok")
			if err == nil && i < 8 && seen != c.LocalAddr().String() {
				return fmt.Errorf("the server saw %s instead of %s", seen, c.LocalAddr())
			}
			return err
		}), "connection %d", i)
	}
}

func (w *world) names(t *testing.T) {
	for f, outside := range w.outside.Addresses {
		w.lookUp(t, nearService[f], outside, "other")
		w.lookUp(t, outside, outside, "ok") // the rule does not name this server, so it may not teach
		w.requireDenied(t, netip.AddrPortFrom(outside, portNamed))
		w.lookUp(t, nearService[f], outside, "ok")
		require.NoError(t, http1.once(w.client.Netns, netip.AddrPortFrom(outside, portNamed), "any"))
	}
}

// lookUp lets the client ask a server for a name of addr below WORD.test.
func (w *world) lookUp(t *testing.T, server, addr netip.Addr, word string) {
	t.Helper()
	query := new(dns.Msg).SetQuestion(nameOf(addr, word), map[bool]uint16{true: dns.TypeA, false: dns.TypeAAAA}[addr.Is4()])
	_, err := exchange(connect(t, w.client.Netns, "udp", netip.AddrPortFrom(server, 53)), query)
	require.NoError(t, err)
}
