package chained

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"
	dns "golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/test/box"
)

// awaitFlow returns the first flow since a time that matches.
func (n *node) awaitFlow(what string, since time.Time, matches func(gen.Event) bool) (found gen.Event) {
	n.t.Helper()
	n.Eventually(what, func() bool {
		return slices.ContainsFunc(n.flowsSince(since), func(e gen.Event) bool { found = e; return matches(e) })
	})
	return found
}

func (n *node) linkOf(p *pod) gen.Endpoint {
	e, err := n.Agent.Endpoint(n.t.Context(), "pod-name:"+p.Namespace+"/"+p.Name)
	require.NoError(n.t, err)
	return e
}

func TestAuditOnlyReads(t *testing.T) {
	n := startWithoutWeir(t, bridge)
	n.start()
	n.step("a flow names the backend of its Service, with the verdict", n.presumedFlows)
	n.step("a Service with several backends names no pod, and one with none says so", n.otherBackends)
	n.step("a process of the node that uses a Service is told from a probe", func() {
		n.sh("nft 'add chain inet kube local { type nat hook output priority -100; }'; ip route add %s dev out0", n.serverIPs[0])
		n.sh("nft add rule inet kube local ip daddr %s dnat ip to %s", n.serverIPs[0], n.server.Addrs[0])
		for i, to := range [][]netip.Addr{n.server.Addrs[1:], n.serverIPs[:1]} {
			since := time.Now()
			n.inside.open(n.Node(), to, 8080)
			require.Equal(n.t, i == 1, n.awaitFlow("its flow", since, func(e gen.Event) bool { return e.TCPFlags == "SYN" }).ViaService)
		}
	})
	n.step("every frame leaves both hooks unchanged", n.randomFrames)
	n.step("backends follow kube-proxy without an agent", func() {
		n.stop()
		n.sh("nft flush chain inet kube services")
		n.translate(n.serverIPs, n.outside)
		exchangeAll(n.t, n.beyond.open(n.client.Netns, n.serverIPs, 80))
	})
}

func (n *runningNode) presumedFlows() {
	since := time.Now()
	exchangeAll(n.t, slices.Concat(n.inside.open(n.client.Netns, n.serverIPs, 80), n.inside.open(n.server.Netns, n.serverIPs, 80)))
	exchangeAll(n.t, n.beyond.open(n.server.Netns, n.outsideIPs, 80))
	n.awaitFlow("the last flow", since, func(e gen.Event) bool { return e.Destination.IP == outsideAddrs[1].String() })
	var lines []string
	for _, e := range n.flowsSince(since) {
		if to := e.Destination; e.Proto == "TCP" && e.Type != gen.EventEnd {
			lines = append(lines, fmt.Sprintf("%s %s %s > %s:%d %s %t", e.Outcome, e.Direction, e.Source.Pod, to.Pod, to.Port, to.Service, e.Presumed))
		}
	}
	require.ElementsMatch(n.t, slices.Repeat([]string{
		"forwarded egress shop/client > shop/server:8080 shop/s1 true",
		"forwarded ingress shop/client > shop/server:8080  false",
		"audit egress shop/server > :8080 shop/s2 true",
	}, 2), lines)
}

func (n *runningNode) otherBackends() {
	since, ips := time.Now(), n.writeService("twins", 9)
	n.translate(ips, n.server)
	exchangeAll(n.t, n.inside.open(n.client.Netns, ips, 80))
	n.awaitFlow("no backend", since, func(e gen.Event) bool { return e.Reason == "no-service-backend" && e.Destination.Service == "x/twins" })

	n.add("x", "one", "app=twin")
	n.add("x", "two", "app=twin")
	n.Write("service-twins.yaml", fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {name: twins, namespace: x},
  spec: {clusterIPs: [%q, %q], selector: {app: twin}, ports: [{port: 80, targetPort: 8080}]}}`, ips[0], ips[1]))
	n.Eventually("a flow has only the labels of its backends", func() bool {
		exchangeAll(n.t, n.inside.open(n.client.Netns, ips, 80))
		return slices.ContainsFunc(n.flowsSince(since), func(e gen.Event) bool {
			to := e.Destination
			return e.Type == gen.EventAudit && to.Service == "x/twins" && to.Pod == "" && slices.Contains(to.Labels, "k8s:app=twin")
		})
	})
}

// randomFrames runs the attached programs on frames among few ends, so that flows meet. A third of them is damaged.
func (n *runningNode) randomFrames() {
	const unspecified = 1<<32 - 1 // TC_ACT_UNSPEC
	r := rand.New(rand.NewPCG(1, 1))
	ends := [][]netip.Addr{n.client.Addrs, n.server.Addrs, n.serverIPs, n.outsideIPs, outsideAddrs, gateways,
		addrs("169.254.42.1", "fd57:6569:72::1"), addrs("224.0.0.1", "ff02::1")}
	for _, p := range []*pod{n.client, n.server} {
		var ids attach.Attached
		index := n.linkOf(p).Interface.HostIndex
		require.NoError(n.t, n.Node().Do(func() (err error) { ids, err = attach.Query(index); return err }))
		var eth0 *net.Interface
		require.NoError(n.t, p.Netns.Do(func() (err error) { eth0, err = net.InterfaceByName("eth0"); return err }))
		for range 20000 {
			family, hook := r.IntN(2), r.IntN(2)
			pair := []netip.Addr{ends[r.IntN(len(ends))][family], ends[r.IntN(len(ends))][family]}
			if r.IntN(5) > 0 {
				pair[hook] = p.Addrs[family]
			}
			frame := slices.Concat[[]byte](eth0.HardwareAddr, eth0.HardwareAddr, [][]byte{{8, 0}, {0x86, 0xdd}}[family], randomPacket(r, pair[0], pair[1], true))
			if r.IntN(3) == 0 {
				frame[r.IntN(len(frame))] ^= 1 << r.IntN(8)
			}
			program, err := ebpf.NewProgramFromID(ebpf.ProgramID([]uint32{ids.From, ids.To}[hook]))
			require.NoError(n.t, err)
			verdict, after, err := program.Test(frame)
			require.NoError(n.t, errors.Join(err, program.Close()))
			require.EqualValues(n.t, unspecified, verdict, "hook %d: %x", hook, frame)
			require.Equal(n.t, frame, after, "hook %d", hook)
		}
	}
}

func randomPacket(r *rand.Rand, from, to netip.Addr, mayQuote bool) []byte {
	protocol, body := []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_SCTP, unix.IPPROTO_GRE}[r.IntN(4)], make([]byte, 40)
	for i := range 2 {
		binary.BigEndian.PutUint16(body[2*i:], []uint16{53, 80, 8080, 8081, 40001}[r.IntN(5)])
	}
	body[12], body[13], body[15] = 5<<4, []byte{0x02, 0x12, 0x10, 0x11, 0x04}[r.IntN(5)], 1
	if mayQuote && r.IntN(4) == 0 {
		protocol = map[bool]byte{true: unix.IPPROTO_ICMP, false: unix.IPPROTO_ICMPV6}[from.Is4()]
		body = append([]byte{[]byte{0, 1, 3, 5, 8, 128, 134, 136}[r.IntN(8)], 7: 0}, randomPacket(r, to, from, false)...)
	}
	header := []byte{0x60, 5: byte(len(body)), protocol, 64}
	if from.Is4() {
		header = []byte{0x45, 3: byte(20 + len(body)), 8: 64, protocol, 11: 0}
	}
	return slices.Concat(header, from.AsSlice(), to.AsSlice(), body)
}

func TestAWatchedAnswerNamesFlowsAndOpensNothing(t *testing.T) {
	n := startNode(t, ptp)
	s := scene{node: n, client: n.add("x", "client", ""), stranger: n.add("x", "stranger", "")}
	server := listenIn(t, n.outside, 8081)
	go answerWithOutside(n.listenUDP(n.outside, 53))
	connect := func(from *pod, family int) gen.Event {
		since := time.Now()
		exchangeAll(t, server.open(from.Netns, outsideAddrs[family:family+1], 8081))
		return n.awaitFlow("a verdict", since, func(e gen.Event) bool { return e.Destination.Port == 8081 && e.TCPFlags == "SYN" })
	}
	for family, kind := range []dns.Type{dns.TypeA, dns.TypeAAAA} {
		require.Equal(t, dns.RCodeSuccess, s.lookUp(outsideAddrs[family], "Example.com.", kind))
		require.Equal(t, []string{"example.com"}, connect(s.client, family).Destination.Names)
		require.Empty(t, connect(s.stranger, family).Destination.Names)
	}
	const byName = "{toFQDNs: [{matchName: example.com}]}"
	n.writePolicy(s.client, "egress: [{toFQDNs: [{matchName: rare.example.com}]}]")
	require.NotContains(t, n.why(1, "x/client", "example.com:8081"), "among the peers", "that would open nothing without a DNS rule")

	n.writePolicy(s.client, "egress: ["+byName+"]")
	require.Equal(t, "audit", connect(s.client, 0).Outcome, "no rule allows the lookup")
	n.requireLookupAdvice("x/client", "example.com:8081")
	n.requireLookupAdvice("--last", "denied")

	const withLookups = byName + ", {toEntities: [world], toPorts: [{ports: [{port: '53', protocol: UDP}], rules: {dns: [{matchPattern: '*'}]}}]}"
	n.writePolicy(s.client, "egress: ["+withLookups+", {toFQDNs: [{matchName: rare.example.com}]}]")
	e := connect(s.client, 0)
	require.True(t, e.NeedsLookup && e.Outcome == "forwarded", "%+v", e)
	for _, host := range []string{"example.com", outsideAddrs[0].String(), "[" + outsideAddrs[1].String() + "]"} {
		require.Contains(t, n.why(0, "x/client", host+":8081"), "counts as example.com after a lookup through the DNS proxy")
	}
	n.why(1, "x/client", "world:8081")

	out, code := n.runWeir("check", "enforcement")
	require.Regexp(t, `enforcement +reset +x/client +example.com .*had no lookup through the proxy`, out)
	require.NotRegexp(t, `enforcement +cut`, out)
	require.Zero(t, code)

	// A file takes away a rule that no recorded connection has used.
	draft := filepath.Join(t.TempDir(), "draft.yaml")
	require.NoError(t, os.WriteFile(draft, []byte("{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: client, namespace: x}, "+
		"spec: {endpointSelector: {matchLabels: {pod: client}}, egress: ["+withLookups+"]}}"), 0o600))
	for flag, want := range map[string]int{"--fail-on-removal=false": 0, "--fail-on-removal": 1} {
		out, code = n.runWeir("check", "enforcement", "-f", draft, flag)
		require.Contains(t, out, "no longer allowed: x/pod=client -> rare.example.com on all ports")
		require.Equal(t, want, code, out)
	}

	s.lookUp(outsideAddrs[0], "example.com.", dns.TypeA)
	n.restart("--chained-mode=enforce")
	n.requireDropped(defaultDeny, s.client, outsideAddrs, 8081)
	n.why(1, "x/client", outsideAddrs[0].String()+":8081")

	n.writePolicy(s.client, "egress: ["+byName+", {toEntities: [world], toPorts: [{ports: [{port: '53', protocol: UDP}]}]}]")
	for family, kind := range []dns.Type{dns.TypeA, dns.TypeAAAA} {
		since := time.Now()
		s.lookUp(outsideAddrs[family], "example.com.", kind)
		n.requireDropped(defaultDeny, s.client, outsideAddrs[family:family+1], 8081)
		denial := n.awaitFlow("the denial", since, func(e gen.Event) bool { return e.Type == gen.EventDrop && e.Destination.Port == 8081 })
		require.Equal(t, []string{"example.com"}, denial.Destination.Names)
	}
	n.requireLookupAdvice("x/client", "example.com:8081")
}

// why checks the exit code of "weir why", and returns its output.
func (n *node) why(want int, args ...string) string {
	n.t.Helper()
	out, code := n.runWeir(append([]string{"why"}, args...)...)
	require.Equal(n.t, want, code, out)
	return out
}

// requireLookupAdvice checks that "weir why" denies for lack of a lookup, and proposes no further rule.
func (n *node) requireLookupAdvice(args ...string) {
	n.t.Helper()
	out := n.why(1, args...)
	require.Contains(n.t, out, "a rule allows the name, but the address is not open for this pod")
	require.NotContains(n.t, out, "would be allowed")
}

// An agent that is killed in the switch leaves pods that are still audited, but whose new flows Weir translates.
func TestAnInterruptedSwitchToEnforcementCutsNothing(t *testing.T) {
	n := startWithoutWeir(t, routed)
	n.start()
	idle, load := n.openAllowed(), n.startLoad()
	load.keepBusy(datagramFlows(t, n.client, n.serverIPs, 80, n.server, 8080))
	denied := n.beyond.open(n.server.Netns, n.outsideIPs, 80)
	flags, err := lxcmap.OpenConfig(bpf.Root{Path: n.Record.BPFRoot})
	require.NoError(t, err)
	defer func() { require.NoError(t, flags.Close()) }()
	id := n.linkOf(n.client).ID
	for _, mode := range []string{"audit", "enforce"} {
		n.stop()
		require.NoError(t, flags.SetBalanced(id, true))
		idle = append(idle, n.openAllowed()...)
		n.start("--chained-mode=" + mode)
		require.Equal(t, mode == "enforce", flags.Balanced(id))
		idle = append(idle, n.openAllowed()...)
	}
	exchangeAll(t, idle)
	load.stop()
	for _, s := range denied {
		require.ErrorIs(t, passByte(s.client, s.server, 50*time.Millisecond), os.ErrDeadlineExceeded, s.String())
	}
}

func TestAnEnforcedPodWithASecondInterfaceRaisesAWarning(t *testing.T) {
	n := startNode(t, ptp, "--chained-enforce-namespaces=x")
	enforced, audited, vpn := n.add("x", "six", ""), n.add("y", "six", ""), n.add("x", "vpn", "")
	box.Sh(t, vpn.Netns, "ip tuntap add tun0 mode tun; ip address add 10.8.0.2/24 dev tun0")
	for i, p := range []*pod{audited, enforced} {
		n.sh("ip link add second%d up type veth peer name v4if0 netns %s", i, p.Netns)
		box.Sh(t, p.Netns, "ip address add 169.254.98.2/24 dev v4if0; ip link set v4if0 up")
	}
	n.Eventually("the warning", func() bool { return strings.Contains(n.warningAbout("interface-unwatched", enforced), "v4if0") })
	require.Empty(t, n.warningAbout("interface-unwatched", audited)+n.warningAbout("interface-unwatched", vpn))
}
