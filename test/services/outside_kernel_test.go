package services

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/backupmap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

var tools = []testutils.Need{testutils.Tool("nft"), testutils.Tool("ip"), testutils.Tool("curl"), testutils.Tool("ethtool"), testutils.Tool("bpftool")}

// forwarded is the source that the pods of n2 see for the outside clients of n1.
var forwarded = addrs("10.77.1.0", "fd00:77:1::")

func TestOutsideClientsWithNativeRouting(t *testing.T) {
	startSite(t, testutils.Kernel(t, tools...), "native").check("")
}

func TestOutsideClientsWithTheTunnel(t *testing.T) {
	s := startSite(t, testutils.Kernel(t, tools...), "vxlan")
	t.Run("rules by address see forwarded clients", func(t *testing.T) {
		s.T = t
		s.service("", s.far)
		s.rulesByAddress(s.far)
		s.httpRulesByAddress(s.far, func(port int) { s.serviceWith("", port, backend{end: s.far}) })
	})
	s.T = t
	s.check("")
}

// check runs the checks whose names match a pattern.
func (s *site) check(pattern string) {
	parent := s.T
	for _, check := range []struct {
		name string
		run  func()
	}{
		{"backends on this node, on another node, and outside", s.backendsEverywhere},
		{"clients in the cluster", s.insideClients},
		{"T19 outside clients stay the world", s.policy},
		{"the traffic policy Local and its health check", s.localOnly},
		{"source ranges", s.sourceRanges},
		{"no backend, and a closed port", s.refusals},
		{"T25 both nodes choose the same backend", s.maglev},
		{"affinity", s.affinity},
		{"a pod's affinity at another node's port ends", s.affinityEnds},
		{"fragments, large transfers and checksums", s.largePackets},
		{"one client port, two frontends", s.onePort},
		{"forged addresses of pods", s.forgedPods},
		{"T11 UDP leaves a removed backend, and TCP stays", s.removedBackend},
		{"B43 a rolling update with restarts of both agents", s.rollingUpdate},
		{"T21 ports of the node's own flows, and a full range", s.ownPorts},
		{"flows that were pushed out of the table", s.eviction},
		{"a half-closed connection lasts an hour", s.halfClosed},
		{"HTTP rules and host policy", s.otherPolicies},
		{"drift", s.drift},
		{"back to kube-proxy", s.switchOff},
	} {
		if regexp.MustCompile(pattern).MatchString(check.name) {
			parent.Run(check.name, func(t *testing.T) { s.T = t; check.run() })
		}
	}
}

func (s *site) backendsEverywhere() {
	s.service("", s.near)
	s.reach(slices.Concat(s.allKinds(s.client), ways(s.client, s.n1.addrs, hostPort)), s.near, s.client.addrs)
	s.service("", s.far)
	s.reach(s.allKinds(s.client), s.far, forwarded)
	s.service("", s.stranger)
	s.reach(s.allKinds(s.client), s.stranger, s.n1.addrs)

	var objects string
	for _, n := range []end{s.n1, s.n2} {
		objects += fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: x}, spec: {hostNetwork: true, nodeName: %[1]s, containers: []}, status: {podIPs: [{ip: %q}, {ip: %q}]}}\n",
			n.name, n.addrs[0], n.addrs[1])
	}
	s.Boxes[0].Write("host-network.yaml", objects)
	s.InForce(0)
	s.service("", s.n1)
	s.reach(s.allKinds(s.client), s.n1, s.client.addrs)
	s.service("", s.n2)
	s.reach(s.allKinds(s.client), s.n2, s.n1.addrs)
}

func (s *site) insideClients() {
	s.service("", s.far)
	s.reach(s.allKinds(s.near), s.far, s.near.addrs)
	s.reach(s.allKinds(s.third), s.far, s.third.addrs)
	s.reach(slices.Concat(s.allKinds(s.n1), ways(s.n1, pair{netip.MustParseAddr("127.0.0.1")}, nodePort)), s.far, s.n1.addrs)
	s.reach(ways(s.n2, s.n1.addrs, nodePort), s.far, forwarded)
	s.reach(ways(s.far, s.n1.addrs, nodePort), s.far, pair{netip.MustParseAddr("169.254.42.1"), netip.MustParseAddr("fd57:6569:72::1")})
	for _, from := range []end{s.third, s.far, s.n2} {
		s.reach(ways(from, s.n1.addrs, hostPort), s.near, from.addrs)
	}
}

func (s *site) policy() {
	allow := func(entities string) {
		s.Boxes[0].Write("policy.yaml", "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p, namespace: x}, spec: {endpointSelector: {}, ingress: [{fromEntities: ["+entities+"]}]}}")
		s.InForce(1)
	}
	defer func() { s.Boxes[0].Remove("policy.yaml"); s.InForce(0) }()
	for _, c := range []struct {
		backend end
		seen    pair
	}{{s.near, s.client.addrs}, {s.far, forwarded}} {
		s.service("", c.backend)
		allow("cluster, host, remote-node")
		s.unanswered(append(s.allKinds(s.client), ways(s.client, s.n1.addrs, hostPort)...))
		s.toldOn(c.backend, "denied")
		allow("world")
		s.reach(s.allKinds(s.client), c.backend, c.seen)
	}
}

func (s *site) localOnly() {
	const spec = "externalTrafficPolicy: Local, healthCheckNodePort: 30081"
	health := func(n end, status, ready int) {
		for _, a := range n.addrs {
			out := box.Sh(s, s.client.ns, "curl --noproxy '*' -gsm20 -w '%%{http_code}' http://%s/healthz", netip.AddrPortFrom(a, 30081))
			require.Equal(s, fmt.Sprintf(`{"service":{"namespace":"x","name":"web"},"localEndpoints":%d,"serviceProxyHealthy":true}`+"\n%d", ready, status), out)
		}
	}
	s.service(spec, s.far)
	s.unanswered(s.allKinds(s.client))
	s.told("no-local-backend")
	s.reach(ways(s.client, s.n2.addrs, nodePort), s.far, s.client.addrs)
	s.reach(s.allKinds(s.near), s.far, s.near.addrs)
	health(s.n1, 503, 0)
	health(s.n2, 200, 1)
	assert.Contains(s, s.weir(0, "service get x/web"), "in use; from outside: it is not on this node, and externalTrafficPolicy is Local")
	s.Log("\n" + s.weir(0, "service list"))

	// A terminating backend serves until the load balancer has noticed.
	s.serviceWith(spec, targetPort, backend{s.near, terminating}, backend{end: s.far})
	s.reach(s.allKinds(s.client), s.near, s.client.addrs)
	health(s.n1, 503, 0)
}

const terminating = "conditions: {ready: false, serving: true, terminating: true}"

func (s *site) sourceRanges() {
	s.service(`loadBalancerSourceRanges: [0.0.0.0/0, "::/0"]`, s.near)
	s.reach(s.allKinds(s.stranger), s.near, s.stranger.addrs)
	open := s.open(s.allKinds(s.stranger))
	s.service(`loadBalancerSourceRanges: [" 203.0.113.1/25", "2001:db8:1::/48"]`, s.near)
	s.reach(s.allKinds(s.client), s.near, s.client.addrs)
	s.unanswered(s.allKinds(s.stranger))
	s.told("outside-source-ranges")
	var cutting sync.WaitGroup
	for _, c := range open {
		cutting.Go(func() {
			assert.Eventually(s, func() bool { _, err := exchange(c, "hello", time.Second); return err != nil }, patience, silence, "an open connection is cut")
		})
	}
	cutting.Wait()
	s.service(`loadBalancerSourceRanges: [203.0.113.0/24]`, s.near)
	s.unanswered(ways(s.client, balancer, servicePort)[2:]) // no range has IPv6
}

// open returns a connection for each way, after its first exchange.
func (s *site) open(all []way) (out []net.Conn) {
	for _, w := range all {
		c, err := w.dial(patience)
		require.NoError(s, err, "%s", w)
		s.Cleanup(func() { c.Close() })
		_, err = exchange(c, "hello", patience)
		require.NoError(s, err, "%s", w)
		out = append(out, c)
	}
	return out
}

func (s *site) refusals() {
	s.service("")
	s.fail(slices.Concat(s.allKinds(s.client), ways(s.far, s.n1.addrs, nodePort)), syscall.ECONNREFUSED, patience)
	for _, e := range []end{s.near, s.far} { // the backend's ICMP error is translated too
		s.serviceWith("", targetPort+5, backend{end: e})
		s.fail(ways(s.client, balancer, servicePort), syscall.ECONNREFUSED, patience)
	}
}

func (s *site) maglev() {
	choices := func(n end, first uint16) (names []string) {
		for _, w := range ways(s.client, n.addrs, nodePort) {
			for w.port = first; w.port < first+40 && w.network == "udp"; w.port++ {
				names = append(names, s.ask(w).name)
			}
		}
		return names
	}
	// A backend sees the client itself only by way of its own node, so the flows do not collide.
	s.service("", s.near, s.far, s.third)
	first := choices(s.n1, 20000)
	require.Equal(s, first, choices(s.n2, 20000))
	require.Equal(s, []string{"far", "near", "third"}, slices.Compact(slices.Sorted(slices.Values(first))))

	// n2 has not seen these ports, so it chooses by its table alone.
	before := choices(s.n1, 21000)
	s.service("", s.near, s.third)
	moved := 0
	for i, name := range choices(s.n2, 21000) {
		if before[i] != "far" && before[i] != name {
			moved++
		}
	}
	require.LessOrEqual(s, moved, 2, "flows of the remaining backends have moved")
}

func (s *site) affinity() {
	s.service("sessionAffinity: ClientIP", s.near, s.far, s.third)
	for _, w := range ways(s.client, balancer, servicePort) {
		first := s.ask(w)
		for range 12 {
			require.Equal(s, first, s.ask(w), "%s", w)
		}
	}
}

func (s *site) affinityEnds() {
	s.service("sessionAffinity: ClientIP, sessionAffinityConfig: {clientIP: {timeoutSeconds: 1}}", s.near, s.third)
	sticky := ways(s.far, s.n1.addrs, nodePort)
	first := map[string]string{}
	for _, w := range sticky {
		first[w.String()] = s.ask(w).name
	}

	// Each round chooses between two backends, so thirty fail by chance once in a billion times.
	for round := 0; round < 30 && len(sticky) > 0; round++ {
		time.Sleep(2 * time.Second)
		sticky = slices.DeleteFunc(sticky, func(w way) bool { return s.ask(w).name != first[w.String()] })
	}
	require.Empty(s, sticky, "these have kept their backend")
}

func (s *site) largePackets() {
	offloads := func(state string) {
		for _, n := range []end{s.n1, s.n2, s.client} {
			box.Sh(s, n.ns, "ethtool -K eth0 tx %s rx %[1]s", state)
		}
	}
	for _, state := range []string{"off", "on"} {
		offloads(state)
		for _, e := range []end{s.near, s.far} {
			s.service("", e)
			for _, w := range ways(s.client, balancer, servicePort) {
				text := strings.Repeat("x", map[string]int{"tcp": 4 << 20, "udp": 5000}[w.network])
				_, err := w.ask(text, time.Second)
				for tries := 0; err != nil && tries < 3; tries++ { // client and backend may first have to learn the MTU of the path
					_, err = w.ask(text, patience/4)
				}
				require.NoError(s, err, "%s, to %s, offloads %s", w, e.name, state)
			}
		}
	}
	for _, e := range []end{s.client, s.near, s.far} {
		require.Empty(s, box.Sh(s, e.ns, "nstat -as | grep CsumErrors || true"), e.name)
	}
}

func (s *site) onePort() {
	s.service("", s.near)
	for family := range 2 {
		for _, network := range []string{"tcp", "udp"} {
			w := way{s.client, network, family, netip.AddrPortFrom(balancer[family], servicePort), 22000}
			for _, w.to = range []netip.AddrPort{w.to, netip.AddrPortFrom(external[family], servicePort), netip.AddrPortFrom(s.near.addrs[family], targetPort), w.to} {
				s.reach([]way{w}, s.near, s.client.addrs)
			}
		}
	}
	// Two open connections to the only backend both work.
	direct, through := ways(s.client, s.near.addrs, targetPort)[0], ways(s.client, balancer, servicePort)[0]
	for i, both := range [][]way{{direct, through}, {through, direct}, {through, ways(s.client, external, servicePort)[0]}} {
		both[0].port, both[1].port = 22001+uint16(i), 22001+uint16(i)
		first := s.open(both[:1])[0]
		s.reach(both[1:], s.near, s.client.addrs)
		_, err := exchange(first, "again", patience)
		require.NoError(s, err)
	}
}

func (s *site) forgedPods() {
	s.service("", s.near)
	for _, victim := range []end{s.far, s.near} {
		direct := ways(s.far, s.near.addrs, targetPort)[1]
		direct.port = 23000
		c := s.open([]way{direct})[0]
		box.Sh(s, s.Node(), "ip address add %s dev lo", victim.addrs[0])
		require.NoError(s, s.Node().Do(func() error {
			forger, err := net.DialUDP("udp", &net.UDPAddr{IP: victim.addrs[0].AsSlice(), Port: 23000}, &net.UDPAddr{IP: s.n1.addrs[0].AsSlice(), Port: nodePort})
			if err == nil {
				_, err = forger.Write([]byte("forged\n"))
				forger.Close()
			}
			return err
		}))
		box.Sh(s, s.Node(), "ip address del %s/32 dev lo", victim.addrs[0])
		s.Boxes[0].Eventually("the forged packet is told", func() bool {
			return strings.Contains(s.weir(0, "observe --verdict dropped --last 1 --ip "+victim.addrs[0].String()), "pod-address-forged")
		})
		_, err := exchange(c, "again", patience)
		require.NoError(s, err)
		c.Close()
	}
}

func (s *site) removedBackend() {
	s.service("", s.far)
	all := ways(s.client, s.n1.addrs, nodePort)
	open := s.open(all)
	s.service("", s.near)
	for i, c := range open {
		r, err := exchange(c, "again", patience)
		require.NoError(s, err)
		require.Equal(s, map[string]string{"tcp": "far", "udp": "near"}[all[i].network], r.name)
	}
	s.Boxes[0].Remove("web.yaml")
	s.awaitService(func(_ gen.Service, err error) bool { return err != nil })
	for i, c := range open {
		tcp := all[i].network == "tcp"
		_, err := exchange(c, "last", map[bool]time.Duration{true: patience, false: silence}[tcp])
		require.Equal(s, tcp, err == nil, "%s: %v", all[i], err)
	}
}

func (s *site) rollingUpdate() {
	s.service("", s.near, s.far)
	all := slices.Concat(ways(s.client, s.n1.addrs, nodePort), ways(s.client, s.n2.addrs, nodePort))
	long, idle := s.open(all), s.open(all[:1])[0]
	var requests atomic.Int64
	var stop atomic.Bool
	var load sync.WaitGroup
	defer func() { stop.Store(true); load.Wait(); s.Logf("%d requests", requests.Load()) }()
	for i, w := range all {
		load.Go(func() {
			for ; !stop.Load(); time.Sleep(5 * time.Millisecond) {
				_, short := w.ask("hello", patience)
				_, again := exchange(long[i], "again", patience)
				if requests.Add(2); !assert.NoError(s, short, "%s", w) || !assert.NoError(s, again, "%s, open", w) {
					return
				}
			}
		})
	}
	pods := []end{s.near, s.far, s.third}
	end := time.Now()
	if testmode.Long() {
		end = end.Add(5 * time.Minute)
	}
	for round := 0; round < 3 || time.Now().Before(end); round++ {
		old, kept, next := pods[round%3], pods[(round+1)%3], pods[(round+2)%3]
		s.serviceWith("", targetPort, backend{old, terminating}, backend{end: kept}, backend{end: next})
		b := s.Boxes[round%2]
		require.NoError(s, b.KillAgent())
		require.NoError(s, b.StartReady(box.WaitReady))
		s.service("", kept, next)
	}
	_, err := exchange(idle, "awake", patience)
	require.NoError(s, err)
}

func (s *site) ownPorts() {
	s.evictAll() // an earlier flow to this backend may have the port 61000
	s.service("", s.stranger)
	// The node talks to the backend too: from the node port, and from a port that is given to clients.
	own := ways(s.n1, s.stranger.addrs, targetPort)
	for _, port := range []uint16{nodePort, 550, 61000} {
		for i := range own {
			own[i].port = port
		}
		s.reach(own, s.stranger, s.n1.addrs)
	}
	kept := s.open(own[1:2])[0]

	// The host port of near is among these ports, and near must get no answer that is sent to it.
	received := func() string { return box.Sh(s, s.near.ns, "nstat -asz UdpInDatagrams | awk '{print $2}'") }
	before := received()
	// Each answer repeats the client's port, and exchange compares it.
	w, answered := ways(s.client, balancer, servicePort)[1], 0
	var flows sync.WaitGroup
	counts := make([]int, 32)
	for worker := range counts {
		flows.Go(func() {
			w := w
			for w.port = uint16(10000 + worker); w.port < 14700; w.port += uint16(len(counts)) {
				if _, err := w.ask(fmt.Sprint(w.port), 3*silence); err == nil {
					counts[worker]++
				} else {
					assert.ErrorContains(s, err, "timeout")
				}
			}
		})
	}
	flows.Wait()
	for _, count := range counts {
		answered += count
	}
	s.Logf("%d of 4700 flows got one of the 4536 ports", answered)
	require.InDelta(s, 3535, answered, 1000, "the node has one port itself")
	require.Equal(s, before, received())
	s.reach(ways(s.client, s.n1.addrs, hostPort), s.near, s.client.addrs)
	s.told("snat-exhausted")
	_, err := exchange(kept, "mine", patience)
	require.NoError(s, err)

	box.Sh(s, s.n1.ns, "echo 32768 65535 >/proc/sys/net/ipv4/ip_local_port_range")
	s.Boxes[0].Eventually("the agent warns", func() bool { return strings.Contains(s.weir(0, "status"), "ip_local_port_range") })
	box.Sh(s, s.n1.ns, "echo 32768 60999 >/proc/sys/net/ipv4/ip_local_port_range")
}

// evictAll evicts the flows of n1 as if they had no backups.
func (s *site) evictAll() {
	backups, err := backupmap.Open(bpf.Root{Path: s.Boxes[0].Record.BPFRoot})
	require.NoError(s, err)
	require.NoError(s, errors.Join(backups.Purge(s.client.addrs[0]), backups.Purge(s.client.addrs[1]), backups.Close()))
	table, err := ebpf.LoadPinnedMap(filepath.Join(s.Boxes[0].Record.BPFRoot, "outside/maps/weir_nat"), nil)
	require.NoError(s, err)
	defer table.Close()
	var keys [][44]byte
	require.NoError(s, bpf.Each(table, func(k [44]byte, _ [92]byte) { keys = append(keys, k) }))
	require.NoError(s, bpf.Delete(table, keys))
}

func (s *site) eviction() {
	s.evictAll() // an earlier flow from the same client port would keep its backend
	s.service("", s.far, s.third)
	open := s.open(s.allKinds(s.client))
	var before []reply
	for _, c := range open {
		r, err := exchange(c, "hello", patience)
		require.NoError(s, err)
		before = append(before, r)
	}
	s.evictAll()
	for i, c := range open {
		r, err := exchange(c, "again", patience)
		require.NoError(s, err)
		require.Equal(s, before[i], r)
	}
}

func (s *site) otherPolicies() {
	s.Boxes[0].Write("policy.yaml", `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p, namespace: x},
  spec: {endpointSelector: {}, ingress: [{fromEntities: [world], toPorts: [{ports: [{port: "8090", protocol: TCP}], rules: {http: [{path: /open}]}}]}]}}
---
{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: host}, spec: {nodeSelector: {}, ingress: [{fromEntities: [cluster]}]}}`)
	defer func() { s.Boxes[0].Remove("policy.yaml"); s.InForce(0) }()
	s.InForce(2)
	for _, e := range []end{s.near, s.far} {
		var l net.Listener
		require.NoError(s, e.ns.Do(func() (err error) { l, err = net.Listen("tcp", ":8090"); return err }))
		server := httptest.NewUnstartedServer(http.NotFoundHandler())
		server.Listener.Close()
		server.Listener = l
		server.Start()
		defer server.Close()
		s.serviceWith("", 8090, backend{end: e})
		for _, a := range s.n1.addrs {
			out := box.Sh(s, s.client.ns, "for path in open shut; do curl --noproxy '*' -gsm20 -o /dev/null -w '%%{http_code} ' http://%s/$path; done", netip.AddrPortFrom(a, nodePort))
			require.Equal(s, "404 403 ", out, "%s by %s", e.name, a)
		}
	}
	s.service("", s.n1) // the host policy judges a backend on the node
	s.unanswered(s.allKinds(s.client))
	s.toldOn(s.n1, "denied")
	s.reach(ways(s.far, s.n1.addrs, nodePort), s.n1, s.far.addrs)

	s.service("", s.n2) // a privileged port does not give a forwarded client the rights of n1
	s.unanswered(fromPort(700, ways(s.client, s.n1.addrs, nodePort)))
	s.reach(fromPort(700, ways(s.n1, s.n2.addrs, targetPort)), s.n2, s.n1.addrs)
}

func fromPort(port uint16, all []way) []way {
	for i := range all {
		all[i].port = port
	}
	return all
}

func (s *site) drift() {
	s.service(`loadBalancerSourceRanges: [203.0.113.0/25, "2001:db8:1::/48"]`, s.near)
	b := s.Boxes[0]
	pins := filepath.Join(b.Record.BPFRoot, "outside")
	for _, damage := range []string{
		"for link in %s/links/*/*; do bpftool link detach pinned $link; done",
		"rm -r %s/links",
		"map=%s/maps/weir_clients; bpftool map delete pinned $map key $(bpftool -j map getnext pinned $map | grep -o '0x..')",
	} {
		status := s.repairs()
		box.Sh(s, s.n1.ns, damage, pins)
		b.Eventually("the repair is counted", func() bool { return s.repairs() != status })
		for _, w := range s.allKinds(s.client) {
			b.Eventually(w.String(), func() bool { _, err := w.ask("hello", silence); return err == nil })
		}
	}
	s.unanswered(s.allKinds(s.stranger))
}

func (s *site) repairs() (text string) {
	status, err := s.Boxes[0].Agent.Status(s.Context())
	require.NoError(s, err)
	for _, c := range status.Components {
		if c.Name == "put-back" {
			text += c.Message
		}
	}
	return text
}

func (s *site) switchOff() {
	s.service("", s.near)
	b := s.Boxes[0]
	restart := func(mode string) {
		require.NoError(s, b.KillAgent())
		b.Record.AgentArgs = append(b.Record.AgentArgs, "--kube-proxy-replacement="+mode)
		require.NoError(s, b.StartAgent())
	}
	restart("pods")
	b.Eventually("the agent warns", func() bool { return strings.Contains(s.weir(0, "status"), "need kube-proxy") })
	require.NoDirExists(s, filepath.Join(b.Record.BPFRoot, "outside"))
	s.fail(ways(s.client, s.n1.addrs, nodePort)[:1], syscall.ECONNREFUSED, patience)

	box.Sh(s, s.n1.ns, "nft 'table ip kube-proxy { chain services {}; }'")
	restart("full")
	b.Eventually("the agent refuses to start", func() bool { return strings.Contains(b.LogTail(5), "kube-proxy --cleanup") })
	box.Sh(s, s.n1.ns, "nft delete table ip kube-proxy")
	require.NoError(s, b.KillAgent())
	require.NoError(s, b.StartReady(box.WaitReady))
	s.reach(s.allKinds(s.client), s.near, s.client.addrs)
}
