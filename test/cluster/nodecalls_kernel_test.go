package cluster

import (
	"fmt"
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

const hostPort = 30002

// hostPortHolder tells the nodes of the host port of n2.
const hostPortHolder = `{apiVersion: v1, kind: Pod, metadata: {name: holder, namespace: t}, spec: {nodeName: n2, containers: [{name: c, image: i,
  ports: [{containerPort: 80, hostPort: 30002}, {containerPort: 53, hostPort: 30002, protocol: UDP}]}]}}`

// callingPair is a pair in which pod a calls the node n2. Its network carries no packet with a pod's address.
type callingPair struct {
	pair
	own, other []netip.Addr // of n1 and n2
}

func startCallingPair(t *testing.T, env *testutils.Env, flags ...string) callingPair {
	specs := lab.NodeSpecs(2)
	p := callingPair{startPair(t, env, append([]string{"--routing=vxlan", "--masquerade=nftables"}, flags...)...), specs[0].Uplink, specs[1].Uplink}
	box.Sh(t, p.Node(), "nft 'table bridge cloud { chain c { type filter hook forward priority 0; ip saddr 10.77.0.0/16 drop; ip6 saddr fd00:77::/32 drop; }; }'")
	p.n2.Serve(p.n2.Node(), tcp80, udp53)
	return p
}

func TestPodsCallOtherNodesAsTheirNodeDoes(t *testing.T) {
	p := startCallingPair(t, testutils.Kernel(t, tools...))
	for _, n := range p.Boxes {
		box.Sh(t, n.Node(), "sysctl net.ipv4.conf.all.rp_filter=1")
	}

	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"the node sees the other's address", p.nodeSeesNode},
		{"a rule of the network holds for pods", p.networkRulesHold},
		{"a host port keeps the pod's verdict", p.hostPortsKnowThePod},
		{"servers see pods if the settings need that", p.callsReturnToTheTunnel},
		{"a pod gains no right at a node with host policy", p.hostPolicyKnowsAPod},
		{"a node gives up its address without an agent", p.addressEndsWithTheUplinks},
		{"a node needs no agent", p.nodeNeedsNoAgent},
	} {
		if !t.Run(step.name, step.run) {
			t.FailNow() // each step builds on the last
		}
	}
}

// sourceAtOther returns the address from which n2 gets a new flow of pod a, and checks that the answer arrives.
func (p callingPair) sourceAtOther(t *testing.T, family int) netip.Addr {
	client, server := udp(t, p.a.Netns, p.a.Addresses[family], 0), udp(t, p.n2.Node(), p.other[family], 0)
	large := strings.Repeat("?", 5000)
	send(t, client, server, large)
	_, from := receive(t, server)

	_, err := server.WriteToUDPAddrPort([]byte(large), from)
	require.NoError(t, err)
	receive(t, client)
	return from.Addr()
}

// awaitCalls waits until pod a reaches an address by TCP and UDP, or by neither.
func (p callingPair) awaitCalls(family int, to netip.Addr, port uint16, passes bool) {
	for _, probe := range []lab.Port{tcp80, udp53} {
		if port != 0 {
			probe.Port = port
		}
		p.n1.Eventually(fmt.Sprintf("a reaches %s %v: %v", to, probe, passes), func() bool {
			return (p.n1.Try(p.a.Netns, p.a.Addresses[family], to, probe) == nil) == passes
		})
	}
}

func (p callingPair) nodeSeesNode(t *testing.T) {
	for i, other := range p.other {
		p.awaitCalls(i, other, 0, true)
		require.Equal(t, p.own[i], p.sourceAtOther(t, i))
		box.Sh(t, p.a.Netns, "ping -c1 -W10 %s", other)

		// The answers to the node's own calls keep the pod's address.
		require.NoError(t, p.n2.Try(p.n2.Node(), other, p.a.Addresses[i], tcp80))
		require.NoError(t, p.n2.Try(p.n2.Node(), other, p.a.Addresses[i], udp53))
	}
}

func (p callingPair) networkRulesHold(t *testing.T) {
	box.Sh(t, p.Node(), "nft 'table bridge group { chain c { type filter hook forward priority 0; meta l4proto { tcp, udp } th dport { 53, 80 } drop; }; }'")
	for i, other := range p.other {
		require.Error(t, p.n1.Try(p.a.Netns, p.a.Addresses[i], other, tcp80))
		require.Error(t, p.n1.Try(p.a.Netns, p.a.Addresses[i], other, udp53))
	}
	p.awaitTraffic(p.a, p.b)
	box.Sh(t, p.Node(), "nft delete table bridge group")
}

// n2 leads its host port to pod b, as portmap would. At first no object tells n1 of that port.
func (p callingPair) hostPortsKnowThePod(t *testing.T) {
	for i, b := range p.b.Addresses {
		box.Sh(t, p.n2.Node(), "nft 'table inet ports { chain pre { type nat hook prerouting priority -100; tcp dport %d dnat %s to %s; udp dport %[1]d dnat %[2]s to %[4]s; }; }'",
			hostPort, []string{"ip", "ip6"}[i], netip.AddrPortFrom(b, 80), netip.AddrPortFrom(b, 53))
	}
	const onlyA = "ingress: [{fromEndpoints: [{matchLabels: {pod: a}}]}]"
	expect := func(rules string, podPasses, nodePasses bool) {
		p.n1.Write("policy.yaml", policyOf("b", rules))
		p.n2.Settle()
		for i, other := range p.other {
			p.awaitCalls(i, other, hostPort, podPasses)
			require.Equal(t, nodePasses, p.n1.Try(p.n1.Node(), p.own[i], other, lab.Port{Proto: tcp80.Proto, Port: hostPort}) == nil, rules)
		}
	}
	expectDenials := func() {
		expect("ingress: [{fromEntities: [remote-node, world]}]", false, true)
		expect("ingress: [{fromEntities: [all]}], ingressDeny: [{fromEndpoints: [{matchLabels: {pod: a}}]}]", false, true)
	}

	expect("ingress: [{fromEntities: [cluster]}]", true, true)
	expectDenials()
	expect(onlyA, false, false)

	// These flows begin beside the tunnel, and keep sending.
	var early []net.Conn
	for _, other := range p.other {
		c, err := p.a.Netns.Dial(t.Context(), "udp", netip.AddrPortFrom(other, hostPort).String())
		require.NoError(t, err)
		defer func() { _ = c.Close() }()
		require.False(t, isAnswered(c))
		early = append(early, c)
	}

	p.n1.Write("holder.yaml", hostPortHolder)
	expect(onlyA, true, false)
	for _, c := range early {
		p.n1.Eventually("an earlier flow is judged by its pod", func() bool { return isAnswered(c) })
	}
	expectDenials()

	p.n1.Remove("policy.yaml")
	box.Sh(t, p.n2.Node(), "nft delete table inet ports")
}

func isAnswered(c net.Conn) bool {
	_ = c.SetDeadline(time.Now().Add(200 * time.Millisecond))
	_, _ = c.Write([]byte("?")) // the read fails too
	_, err := c.Read(make([]byte, 100))
	return err == nil
}

func (p callingPair) callsReturnToTheTunnel(t *testing.T) {
	for _, flag := range []string{
		"--host-policy=audit",
		"--masquerade=off",
		"--non-masquerade-cidrs=198.19.0.0/24,fd00:198:19::/64",
	} {
		var clients, servers []*net.UDPConn
		for i, a := range p.a.Addresses {
			clients, servers = append(clients, udp(t, p.a.Netns, a, 0)), append(servers, udp(t, p.n2.Node(), p.other[i], 0))
			send(t, clients[i], servers[i], "question")
			_, from := receive(t, servers[i])
			require.Equal(t, p.own[i], from.Addr())
		}

		usual := p.n1.Record.AgentArgs
		p.n1.Restart(t, flag)
		for i, a := range p.a.Addresses {
			require.Equal(t, a, p.sourceAtOther(t, i), flag)
			send(t, clients[i], servers[i], "question")
			_, from := receive(t, servers[i])
			require.Equal(t, a, from.Addr(), "an open flow with %s", flag)
		}

		p.n1.Record.AgentArgs = usual
		p.n1.Restart(t)
	}
}

// Only n2 has the setting, as during a rollout.
func (p callingPair) hostPolicyKnowsAPod(t *testing.T) {
	usual := p.n2.Record.AgentArgs
	p.n2.Restart(t, "--host-policy=enforce", "--host-policy-grace=0")
	for _, entity := range []string{"remote-node", "cluster"} {
		p.n1.Write("host.yaml", "{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: nodes}, spec: {nodeSelector: {}, ingress: [{fromEntities: ["+entity+"]}]}}")
		for i, other := range p.other {
			p.awaitCalls(i, other, 0, entity == "cluster")
			require.NoError(t, p.n1.Try(p.n1.Node(), p.own[i], other, tcp80))
		}
	}

	p.n1.Remove("host.yaml")
	p.n2.Record.AgentArgs = usual
	p.n2.Restart(t)
}

func (p callingPair) addressEndsWithTheUplinks(t *testing.T) {
	p.n2.Eventually("only the uplink has the node's addresses", func() bool {
		return !strings.Contains(box.Sh(t, p.n2.Node(), "ip route show table local dev weir_vxlan; ip -6 route show table local dev weir_vxlan"), "198")
	})
	require.NoError(t, p.n2.KillAgent())

	for i, other := range p.other {
		address := netip.PrefixFrom(other, []int{24, 64}[i])
		require.NoError(t, p.n2.Try(p.n2.Node(), netip.Addr{}, other, tcp80))
		box.Sh(t, p.n2.Node(), "ip addr del %s dev eth0", address)
		require.Error(t, p.n2.Try(p.n2.Node(), netip.Addr{}, other, tcp80))
		require.Error(t, p.n1.Try(p.n1.Node(), p.own[i], other, tcp80))

		// The routes into the tunnel outlast the gap.
		box.Sh(t, p.n2.Node(), "ip addr add %s dev eth0 %s", address, []string{"", "nodad"}[i])
		p.n1.Eventually("n2 reaches pod a", func() bool { return p.n2.Try(p.n2.Node(), netip.Addr{}, p.a.Addresses[i], udp53) == nil })
	}
}

// n2 is as after a boot.
func (p callingPair) nodeNeedsNoAgent(t *testing.T) {
	box.Sh(t, p.n2.Node(), "ip link del weir_vxlan; nft delete table inet weir")
	for i, other := range p.other {
		p.awaitCalls(i, other, 0, true)
	}
}
