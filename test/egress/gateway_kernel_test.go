package egress

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/test/box"
)

// admitting is a host policy that opens the port of sources only to some peers.
func admitting(peers string) string {
	return fmt.Sprintf(`{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: nodes},
  spec: {nodeSelector: {matchLabels: {kubernetes.io/hostname: n2}}, ingress: [{%s, toPorts: [{ports: [{port: "%d", protocol: ANY}]}]}]}}`, peers, sourcePort)
}

// gatewayIsCalled calls the egressIP and a further address of n2. Its Node object has neither.
func (s *story) gatewayIsCalled(t *testing.T) {
	further := &host{ns: s.n2.Node(), addrs: fixed(2, 1), t: t}
	egressIP := &host{addrs: bankSource}
	further.tellSources()
	s.n2.Serve(s.n2.Node(), echoPorts...)

	// A server that listens on all addresses would answer UDP from another one.
	awaitTCP := func(to *host, want []netip.Addr) {
		t.Helper()
		for i, a := range to.addrs {
			box.Await(t, func() error {
				if got, err := source(s.remote.Netns, "tcp", a); got != want[i] {
					return fmt.Errorf("%s sees %s instead of %s: %v", a, got, want[i], err)
				}
				return nil
			})
		}
	}

	s.apply("all", policy{name: "all", app: "billing", destinations: allCIDRs}.as(bankSource))
	awaitSource(t, s.remote, s.other, bankSource...)
	awaitTCP(further, s.remote.Addresses)
	awaitTCP(egressIP, s.remote.Addresses)
	awaitOutput(t, s.n1, "by n2 as the pod itself", "why", "t/remote", bankSource[0].String()+":443")
	awaitOutput(t, s.n1, "if the gateway itself has this address", "why", "t/remote", further.addrs[0].String()+":443")
	answer, err := s.n2.Agent.Why(t.Context(), "t/on-gateway", further.addrs[0].String(), "443", "TCP", client.Request{})
	require.NoError(t, err)
	require.Zero(t, answer.Gateway)

	t.Log("a DNS cache on the pod's node is reached without the gateway")
	cache := netip.MustParseAddr("169.254.20.10")
	box.Sh(t, s.n1.Node(), "ip addr add %s/32 dev lo", cache)
	s.apply("cache", policy{name: "cache", app: "billing", destinations: []string{"169.254.20.0/24"}}.String())
	defer s.remove("cache")
	awaitOutput(t, s.n3, "unless the pod's node has", "policy", "explain", "-f", s.Record.SourceDir, "t/remote", cache.String(), "53")
	box.Await(t, func() error {
		e, err := s.n1.Agent.Why(t.Context(), "t/remote", cache.String(), "53", "UDP", client.Request{})
		if e.Gateway.Policy != "" {
			return fmt.Errorf("the answer names a gateway: %s", e.Text)
		}
		return err
	})
	box.Await(t, func() error {
		_, _ = source(s.remote.Netns, "tcp", cache) // only its flow counts
		flows := box.Sh(t, s.n1.Node(), "%s --socket %s observe --last 200 | grep -F '> %s' | tail -1", box.Binary(t, "weir"), s.n1.Socket(), cache)
		if !strings.Contains(flows, "(host)") || strings.Contains(flows, "(by n2") {
			return fmt.Errorf("the flow does not end at the node: %s", flows)
		}
		return nil
	})
	box.Sh(t, s.n1.Node(), "ip addr del %s/32 dev lo", cache)

	plaintext := 0
	stop := box.Capture(t, s.Node(), func(p box.Packet) { plaintext += strings.Count(string(p.Data), secret) })
	for _, a := range further.addrs {
		require.NoError(t, echo(dial(t, s.remote.Netns, "tcp", a, echoPort), 300_000, patience))
		echoDatagrams(t, s.remote, s.n2.Node(), a)
	}
	stop()
	require.Equal(t, s.mode == encrypted, plaintext == 0, "the link has carried the secret %d times", plaintext)

	t.Log("host policy sees the pod, and no node")
	pod := podObject(s.n1, "remote", "billing")
	status := fmt.Sprintf("status: {podIP: %q, podIPs: [{ip: %[1]q}, {ip: %q}]}, spec:", s.remote.Addresses[0], s.remote.Addresses[1])
	s.apply("pod-remote", strings.Replace(pod, "spec:", status, 1))
	onlyOthers := func() {
		s.apply("nodes", admitting("fromEntities: [host, remote-node, world]"))
		for _, a := range further.addrs {
			awaitRefusal(t, s.remote, a)
		}
	}
	onlyOthers()
	awaitOutput(t, s.n1, ": deny\n", "why", "t/remote", netip.AddrPortFrom(bankSource[0], sourcePort).String())
	s.apply("nodes", admitting("fromEndpoints: [{matchLabels: {app: billing}}]"))
	awaitTCP(further, s.remote.Addresses)
	onlyOthers() // now n2 surely knows the pod
	s.apply("pod-remote", pod)
	s.remove("nodes")
	awaitTCP(further, s.remote.Addresses)

	t.Log("a moving address stays closed, even if a device has it")
	moving := policy{name: "moving", app: "nobody", destinations: otherCIDRs, node: "n2", failover: "address"}
	s.apply("moving", moving.as(further.addrs))
	for _, a := range further.addrs {
		awaitRefusal(t, s.remote, a)
	}
	awaitTCP(egressIP, s.remote.Addresses)

	s.remove("moving")
	s.remove("all")
	awaitSource(t, s.remote, s.other, own(1)...)
}

// awaitRefusal waits until TCP to the sourcePort gets no answer.
func awaitRefusal(t *testing.T, pod *lab.AttachedPod, a netip.Addr) {
	t.Helper()
	box.Await(t, func() error {
		if got, err := source(pod.Netns, "tcp", a); err == nil {
			return fmt.Errorf("%s answers %s", a, got)
		}
		return nil
	})
}

// echoDatagrams has a server on one address answer a datagram that needs fragments.
func echoDatagrams(t *testing.T, pod *lab.AttachedPod, server lab.Netns, a netip.Addr) {
	t.Helper()
	const port = 7002
	var socket *net.UDPConn
	require.NoError(t, server.Do(func() (err error) {
		socket, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, port)))
		return err
	}))
	defer func() { _ = socket.Close() }()
	go func() {
		message := make([]byte, 4096)
		for n, from, err := socket.ReadFromUDP(message); err == nil; n, from, err = socket.ReadFromUDP(message) {
			_, _ = socket.WriteToUDP(message[:n], from) // the client notices a failure
		}
	}()

	flow := dial(t, pod.Netns, "udp", a, port)
	box.Await(t, func() error { return echo(flow, 2000, 300*time.Millisecond) })
}

// onePortIsBlocked closes the port of n3, while n2 goes on answering.
func (s *story) onePortIsBlocked(t *testing.T) {
	s.apply("other", policy{name: "other", app: "billing", destinations: otherCIDRs, node: "n3"}.as(fixed(3, 0)))
	awaitSource(t, s.remote, s.other, fixed(3, 0)...)
	startChatter(t, s.bank, s.remote)
	traffic := startChatter(t, s.other, s.remote)

	box.Sh(t, s.n3.Node(), "nft 'table inet fw { chain c { type filter hook input priority 0; udp dport 8473 drop; }; }'")
	s.n1.AwaitWarning(t, "the egress gateway n3, but no packet comes back")
	require.NotContains(t, s.n1.Warnings(t), "gateway n2")
	awaitOutput(t, s.n1, `(?s)bank-4 [^\n]* -\n.*other-4 [^\n]* n3 or the destinations`, "egress", "list")
	awaitOutput(t, s.n1, "(?s): unknown\n.*n3 or the destinations", "why", "t/remote", s.other.addrs[0].String()+":443")

	box.Sh(t, s.n3.Node(), "nft delete table inet fw")
	awaitNoWarning(t, s.n1, "no packet comes back")
	traffic.stop()
	s.remove("other")
	awaitSource(t, s.remote, s.other, own(1)...)
}

// sourceIsRouted gives n2 a second link that only a routing rule for its address uses, as clouds do.
func (s *story) sourceIsRouted(t *testing.T) {
	const warning = "only by a routing rule for the source "
	second, router := addresses("198.19.2.2", "fd00:198:2::2"), addresses("198.19.2.1", "fd00:198:2::1")
	box.Sh(t, s.Node(), `ip link add cloud up type veth peer eth2 netns %s
ip addr add %s/24 dev cloud; ip addr add %s/64 dev cloud nodad`, s.n2.Node(), router[0], router[1])
	box.Sh(t, s.n2.Node(), "ip link set eth2 up; ip addr add %s/24 dev eth2; ip addr add %s/64 dev eth2 nodad", second[0], second[1])
	s.apply("other", policy{name: "other", app: "billing", destinations: otherCIDRs}.as(second))

	box.Sh(t, s.Node(), `nft 'table inet cloud { chain c { type filter hook forward priority 0
iifname != cloud ip saddr %s drop; iifname != cloud ip6 saddr %s drop; }; }'`, second[0], second[1])
	defer box.Sh(t, s.Node(), "nft delete table inet cloud")

	for i, ip := range []string{"ip -4", "ip -6"} {
		box.Sh(t, s.n2.Node(), "%s route add default via %s table 100; %[1]s rule add from %[3]s table 100 pref 1000", ip, router[i], second[i])
	}
	awaitSource(t, s.remote, s.other, second...)
	awaitSource(t, s.onGateway, s.other, second...)
	s.awaitUsual(t)
	awaitNoWarning(t, s.n2, warning)

	t.Log("a rule that cannot be copied gets a warning")
	for i, ip := range []string{"ip -4", "ip -6"} {
		box.Sh(t, s.n2.Node(), "%s rule add from %s table main suppress_prefixlength 0 pref 999", ip, second[i])
		s.n2.AwaitWarning(t, "leads through eth2 "+warning+second[i].String())
		box.Sh(t, s.n2.Node(), "%s route add %s via %s", ip, otherCIDRs[i], router[i])
		awaitNoWarning(t, s.n2, warning)
	}
	awaitSource(t, s.remote, s.other, second...)
	awaitSource(t, s.onGateway, s.other, second...)

	require.NotContains(t, box.Sh(t, s.n2.Node(), "%s", inBothFamilies("rule show pref 1000")), "fwmark")
	box.Sh(t, s.n2.Node(), "%s; %s; ip link del eth2", inBothFamilies("rule del pref 1000"), inBothFamilies("rule del pref 999"))
	s.remove("other")
	awaitSource(t, s.remote, s.other, own(1)...)
}
