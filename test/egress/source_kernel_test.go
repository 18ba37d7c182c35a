package egress

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

// The flags of a story.
var serviceFlags = []string{"--kube-proxy-replacement=full", "--service-cidrs=10.96.0.0/16,fd00:96::/112", "--host-policy=enforce", "--host-policy-grace=0"}

// The usual policy of a story, and its addresses.
var (
	bankPolicy = policy{name: "bank", app: "billing", destinations: bankCIDRs}
	bankSource = fixed(2, 0)
)

// story is a site with pods. Each step finds the bankPolicy in force, and leaves it so.
type story struct {
	*site
	remote, onGateway *lab.AttachedPod // of billing, on n1 and n2
	web               *lab.AttachedPod // on n3, without a policy
}

type step struct {
	name string
	run  func(*testing.T)
	long bool
}

func startStory(t *testing.T, env *testutils.Env, o options) *story {
	o.flags = append(o.flags, serviceFlags...)
	s := &story{site: startSite(t, env, o)}
	s.remote = s.run(s.n1, "remote", "billing")
	s.onGateway = s.run(s.n2, "on-gateway", "billing")
	s.web = s.run(s.n3, "web", "web")

	// The control: without a policy, the judge sees the nodes.
	awaitSource(t, s.remote, s.bank, own(1)...)
	awaitSource(t, s.onGateway, s.bank, own(2)...)
	require.ElementsMatch(t, slices.Concat(own(1), own(2)), s.bank.sources())

	s.apply("bank", bankPolicy.as(bankSource))
	s.awaitUsual(t)
	s.closeConnections(t)
	s.bank.sources()
	return s
}

func (s *story) awaitUsual(t *testing.T) {
	t.Helper()
	awaitSource(t, s.remote, s.bank, bankSource...)
	awaitSource(t, s.onGateway, s.bank, bankSource...)
}

// play runs steps. The bank must see only the bankSource, unless a step has taken the others away.
func (s *story) play(t *testing.T, steps ...step) {
	for _, one := range steps {
		if one.long && !testmode.Long() {
			continue
		}
		passed := t.Run(one.name, func(t *testing.T) {
			one.run(t)
			s.awaitUsual(t)
			s.bank.sawOnly(t, bankSource...)
		})
		if !passed {
			for _, n := range s.Boxes {
				t.Log(n.Record.NodeName, n.Warnings(t), box.Sh(t, n.Node(), "ip rule; nft list table inet weir_egress | grep 'packets [1-9]' || true"))
			}
			t.FailNow()
		}
	}
}

// sawAlso ends a step that has allowed further sources. It first closes all connections with the bank:
// a node would answer a late segment or a keepalive by a reset, from the address that the bank has called.
func (s *story) sawAlso(t *testing.T, further ...[]netip.Addr) {
	t.Helper()
	s.closeConnections(t)
	s.bank.sawOnly(t, append(slices.Concat(further...), bankSource...)...)
}

func (s *story) closeConnections(t *testing.T) {
	for _, ns := range []lab.Netns{s.remote.Netns, s.onGateway.Netns, s.web.Netns, s.bank.ns} {
		box.Sh(t, ns, "ss -Kt state connected")
	}
}

func TestTheOutsideNeverSeesAWrongAddress(t *testing.T) {
	env := testutils.Kernel(t, needs()...)
	for _, m := range []mode{native, tunnel, encrypted} {
		if m != native && !testmode.Long() {
			continue
		}
		t.Run(string(m), func(t *testing.T) {
			s := startStory(t, env, options{mode: m})
			s.play(t,
				step{"other pods and destinations stay as they are", s.othersStay, false},
				step{"large messages pass", s.largeMessagesPass, false},
				step{"new pods have the address from their first packet", s.burst, false},
				step{"a restart of the agents loses nothing", s.restartsLoseNothing, false},
				step{"the longest prefix wins among overlapping policies", s.overlaps, false},
				step{"a policy for all destinations spares the cluster", s.clusterIsSpared, false},
				step{"replies and outside backends of Services", s.services, false},
				step{"connections end when the labels change", s.relabel, false},
				step{"pods behind the proxy", s.proxied, true},
				step{"the default source and an interface", s.interfaces, true},
				step{"the gateway follows a routing rule for the source", s.sourceIsRouted, true},
				step{"a VPN carries only selected pods, and nothing goes around it", s.vpnCarriesOrDrops, false},
				step{"the address of a second uplink leaves by it", s.secondUplinkCarries, false},
				step{"other pods do not get an address that the kernel prefers", s.addressIsReserved, false},
				step{"an egressIP that becomes a device's first address is not the source of other policies", s.addressOrderIsIgnored, false},
				step{"without an egressIP, the first address of the uplink is the source", s.firstAddressIsTheSource, false},
				step{"link-local destinations take a gateway only if a policy names them", s.linkLocalStays, false},
				step{"an open IP family gets a warning", s.openFamilyIsNamed, false},
				step{"a reverse path filter passes the packets", s.reversePathFilterPasses, false},
				step{"exhausted ports get a warning", s.exhaustedPortsAreNamed, false},
				step{"host policy admits the tunnel", s.hostPolicy, true},
				step{"pods reach further addresses of their gateway", s.gatewayIsCalled, true},
				step{"only nodes can use a gateway", s.forgeries, true},
				step{"no node matches", s.noNodeMatches, false},
				step{"the gateway lacks the address", s.addressIsMissing, true},
				step{"the gateway has another version", s.versionsDiffer, true},
				step{"the gateway is cut off", s.gatewayIsCutOff, true},
				step{"one of two gateways has its port blocked", s.onePortIsBlocked, true},
				step{"a partner drops one of two addresses", s.oneAddressIsDropped, true},
				step{"the gateway's firewall drops forwarded packets", s.firewallDrops, true},
				step{"a policy is refused", s.refusals, true},
				step{"objects are deleted while no agent runs", s.damageWithoutAgent, true},
				step{"objects are deleted and repaired", s.damageIsRepaired, false},
				step{"another program has the port", s.portIsTaken, true},
				step{"the nodes boot", s.reboots, true},
				step{"a policy is lost", s.lostPolicy, true},
				step{"switching off removes everything", s.switchOff, true},
			)
		})
	}
}

// othersStay also shows that the nodes have no warning.
func (s *story) othersStay(t *testing.T) {
	awaitSource(t, s.remote, s.other, own(1)...)
	awaitSource(t, s.onGateway, s.other, own(2)...)
	awaitSource(t, s.web, s.bank, own(3)...)
	s.sawAlso(t, own(3))

	for _, n := range s.Boxes {
		require.NotRegexp(t, "egress-|put-back", n.Warnings(t))
	}
}

// largeMessagesPass needs the lower MSS, the ICMP errors of both nodes, and fragments.
func (s *story) largeMessagesPass(t *testing.T) {
	plaintext := 0
	stop := box.Capture(t, s.Node(), func(p box.Packet) {
		if slices.Contains(own(1), p.Source) || slices.Contains(own(1), p.Destination) {
			plaintext += strings.Count(string(p.Data), secret)
		}
	})

	for _, pod := range []*lab.AttachedPod{s.remote, s.onGateway} {
		for _, a := range s.bank.addrs {
			require.NoError(t, echo(dial(t, pod.Netns, "tcp", a, echoPort), 300_000, patience))
			for _, size := range []int{1400, 1452, 2000} {
				flow := dial(t, pod.Netns, "udp", a, echoPort)
				box.Await(t, func() error { return echo(flow, size, 300*time.Millisecond) })
			}
		}
	}

	stop()
	require.Equal(t, s.mode == encrypted, plaintext == 0, "the link of n1 has carried the secret %d times", plaintext)
}

// burst starts pods at once, a tenth of them on the gateway. Each sends from before it has a network.
func (s *story) burst(t *testing.T) {
	count := 10
	if testmode.Long() {
		count = 200
	}
	nodeOf := func(i int) *box.Box {
		if i%10 == 0 {
			return s.n2
		}
		return s.n1
	}

	var objects string
	var pods []*lab.AttachedPod
	for i := range count {
		name := fmt.Sprint("burst-", i)
		objects += podObject(nodeOf(i), name, "billing")
		pod, err := nodeOf(i).PreparePod(lab.Pod{Namespace: namespace, Name: name})
		require.NoError(t, err)
		pods = append(pods, pod)
	}
	s.apply("burst", objects)
	s.awaitObjects(s.n1)
	s.awaitObjects(s.n2)

	var all sync.WaitGroup
	failures := make([]error, 2*count)
	for i, pod := range pods {
		all.Go(func() { failures[2*i] = callUntilAnswered(pod, s.bank) })
		all.Go(func() { failures[2*i+1] = nodeOf(i).Attach(t.Context(), pod) })
	}
	all.Wait()
	require.NoError(t, errors.Join(failures...))

	for i, pod := range pods {
		awaitSource(t, pod, s.bank, bankSource...)
		require.NoError(t, nodeOf(i).DelPod(t.Context(), pod.Key()))
	}
	s.remove("burst")
	s.awaitRules(t, s.n1, 1)
	s.awaitRules(t, s.n2, 1)
}

// callUntilAnswered sends datagrams of both families. They fail inside the pod until it has its routes.
func callUntilAnswered(pod *lab.AttachedPod, to *host) error {
	var socket *net.UDPConn
	err := pod.Netns.Do(func() (err error) {
		socket, err = net.ListenUDP("udp", &net.UDPAddr{})
		return err
	})
	if err != nil {
		return err
	}
	defer func() { _ = socket.Close() }()

	for end := time.Now().Add(3 * patience); time.Now().Before(end); {
		for _, a := range to.addrs {
			_, _ = socket.WriteToUDPAddrPort([]byte{0}, netip.AddrPortFrom(a, echoPort))
		}
		_ = socket.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
		if _, err = socket.Read(make([]byte, 1)); err == nil {
			break
		}
	}
	return err
}

// awaitRules waits until so many pods of a node have their routing rules.
func (s *story) awaitRules(t *testing.T, n *box.Box, pods int) {
	t.Helper()
	box.Await(t, func() error {
		if rules := box.Sh(t, n.Node(), "ip -4 rule show pref 90; ip -6 rule show pref 90"); strings.Count(rules, "\n") != 2*pods {
			return fmt.Errorf("%s has the rules\n%s", n.Record.NodeName, rules)
		}
		return nil
	})
}

func (s *story) restartsLoseNothing(t *testing.T) {
	open := dial(t, s.remote.Netns, "tcp", s.bank.addrs[0], echoPort)
	traffic := startChatter(t, s.bank, s.remote, s.onGateway)
	for _, n := range []*box.Box{s.n1, s.n2} {
		require.NoError(t, n.KillAgent())
		traffic.goOn(5)
		require.NoError(t, n.StartReady(box.WaitReady))
		traffic.goOn(5)
	}
	traffic.lostNothing(t)
	require.NoError(t, echo(open, 1, patience))
}

// overlaps adds a wider policy through n3, and then excludes the bank from the narrow one.
func (s *story) overlaps(t *testing.T) {
	wide := policy{name: "all", app: "billing", destinations: allCIDRs, node: "n3"}
	traffic := startChatter(t, s.bank, s.remote, s.onGateway)
	s.apply("wide", wide.as(fixed(3, 0)))
	awaitSource(t, s.remote, s.other, fixed(3, 0)...)
	awaitSource(t, s.onGateway, s.other, fixed(3, 0)...)
	traffic.lostNothing(t)
	s.bank.sawOnly(t, bankSource...)

	traffic = startChatter(t, s.bank, s.remote, s.onGateway)
	narrow := bankPolicy
	narrow.excluded = []string{"203.0.113.8/29", "2001:db8:1::/112"}
	s.apply("bank", narrow.as(bankSource))
	awaitSource(t, s.remote, s.bank, fixed(3, 0)...)
	awaitSource(t, s.onGateway, s.bank, fixed(3, 0)...)

	// Among equal prefixes the first name wins. Both addresses are those of one gateway.
	flow := dial(t, s.remote.Netns, "udp", s.bank.addrs[0], sourcePort)
	s.apply("bank", bankPolicy.as(bankSource))
	awaitFlowSource(t, flow, bankSource[0])
	first := policy{name: "a", app: "billing", destinations: bankCIDRs}
	s.apply("first", first.as(fixed(2, 1)))
	awaitFlowSource(t, flow, fixed(2, 1)[0])
	awaitSource(t, s.onGateway, s.bank, fixed(2, 1)...)

	s.remove("first")
	s.remove("wide")
	s.awaitUsual(t)
	awaitSource(t, s.remote, s.other, own(1)...)
	awaitSource(t, s.onGateway, s.other, own(2)...)
	traffic.stop()
	s.sawAlso(t, fixed(2, 1), fixed(3, 0))
}

func (s *story) clusterIsSpared(t *testing.T) {
	all := policy{name: "all", app: "billing", destinations: allCIDRs, excluded: otherCIDRs}
	s.apply("all", all.as(bankSource))
	box.Await(t, func() error {
		if routes := box.Sh(t, s.n1.Node(), "ip -6 route show table all dev weir_egress"); !strings.Contains(routes, "8000::/1") {
			return errors.New(routes)
		}
		return nil
	})

	s.n3.Serve(s.n3.Node(), echoPorts...)
	s.n1.Serve(s.n1.Node(), echoPorts...)
	for _, to := range [][]netip.Addr{s.web.Addresses, s.onGateway.Addresses, addresses("10.77.1.1", "fd00:77:1::1"), own(3)} {
		awaitEcho(t, s.remote.Netns, to, echoPort)
	}
	awaitEcho(t, s.onGateway.Netns, s.web.Addresses, echoPort)
	awaitEcho(t, s.web.Netns, s.remote.Addresses, echoPort)
	awaitSource(t, s.remote, s.other, own(1)...)
	s.remove("all")
}

// serviceObjects has a load balancer for the pod remote, and a Service whose backend is the bank.
func (s *story) serviceObjects() string {
	const both = "ports: [{name: tcp, port: %d%s}, {name: udp, protocol: UDP, port: %[1]d%[2]s}]"
	objects := fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {name: in, namespace: t},
  spec: {type: LoadBalancer, clusterIPs: [10.96.0.1, "fd00:96::1"], %s}, status: {loadBalancer: {ingress: [{ip: 198.51.100.1}, {ip: "2001:db8:9::1"}]}}}
---
{apiVersion: v1, kind: Service, metadata: {name: out, namespace: t}, spec: {clusterIPs: [10.96.0.2, "fd00:96::2"], %s}}
`, fmt.Sprintf(both, echoPort, ", nodePort: 30001"), fmt.Sprintf(both, echoPort, ""))

	const slice = "---\n{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: %s-%d, namespace: t, labels: {kubernetes.io/service-name: %[1]s}}, addressType: IPv%[2]d, endpoints: [{addresses: [%q]%s}], %s}\n"
	for i, family := range []int{4, 6} {
		objects += fmt.Sprintf(slice, "in", family, s.remote.Addresses[i], ", nodeName: n1", fmt.Sprintf(both, echoPort, ""))
		objects += fmt.Sprintf(slice, "out", family, s.bank.addrs[i], "", fmt.Sprintf(both, echoPort, ""))
	}
	return objects
}

func (s *story) services(t *testing.T) {
	const nodePort = 30001
	balancer := addresses("198.51.100.1", "2001:db8:9::1")
	s.apply("services", s.serviceObjects())

	awaitEcho(t, s.remote.Netns, addresses("10.96.0.2", "fd00:96::2"), echoPort)
	awaitEcho(t, s.onGateway.Netns, addresses("10.96.0.2", "fd00:96::2"), echoPort)
	s.bank.sawOnly(t, bankSource...)

	// The bank calls the pods. Their replies must come from the address that it has called.
	box.Sh(t, s.Node(), "ip route replace %s via %s; ip route replace %s via %s", balancer[0], own(1)[0], balancer[1], own(1)[1])
	awaitEcho(t, s.bank.ns, balancer, echoPort)
	awaitEcho(t, s.bank.ns, own(1), nodePort)
	awaitEcho(t, s.bank.ns, own(2), nodePort)
	require.NoError(t, echo(dial(t, s.bank.ns, "tcp", own(1)[0], nodePort), 300_000, patience))
	s.bank.sawOnly(t, slices.Concat(balancer, own(1), own(2), bankSource)...)

	awaitEcho(t, s.bank.ns, s.remote.Addresses, echoPort)
	awaitEcho(t, s.bank.ns, s.onGateway.Addresses, echoPort)
	s.remove("services")
	s.sawAlso(t, s.remote.Addresses, s.onGateway.Addresses, balancer, own(1), own(2))
}

// relabel lets the policy cease and begin to select the pods. Their own addresses must never appear.
func (s *story) relabel(t *testing.T) {
	for i, pod := range []*lab.AttachedPod{s.remote, s.onGateway} {
		var flows []net.Conn
		for _, a := range s.bank.addrs {
			flows = append(flows, dial(t, pod.Netns, "udp", a, sourcePort))
		}

		traffic := startChatter(t, s.bank, pod)
		for _, phase := range []struct {
			app    string
			source []netip.Addr
		}{{"web", own(i + 1)}, {"billing", bankSource}} {
			var connections []net.Conn
			for _, a := range s.bank.addrs {
				c := dial(t, pod.Netns, "tcp", a, echoPort)
				require.NoError(t, echo(c, 1, patience))
				connections = append(connections, c)
			}

			s.apply("pod-"+pod.Name, podObject(s.Boxes[i], pod.Name, phase.app))
			for family := range flows {
				awaitFlowSource(t, flows[family], phase.source[family])
				awaitReset(t, connections[family])
			}
		}
		traffic.stop()
		s.sawAlso(t, own(i+1))
	}
}
