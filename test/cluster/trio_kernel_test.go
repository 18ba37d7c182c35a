package cluster

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// trio is three nodes with the pods client and near on n1, far on n2 and third on n3. Only n1
// has socket hooks.
type trio struct {
	*box.Cluster
	t                        *testing.T
	n1                       *box.Box
	client, near, far, third *lab.AttachedPod
	host                     lab.Netns // outside
	services                 int
	lastPort                 uint16
}

func TestServicesOnThreeNodes(t *testing.T) {
	env := testutils.Kernel(t, append(slices.Clone(tools), testutils.Tool("ethtool"), testutils.Tool("nstat"), testutils.Tool("iptables"))...)
	var pods []lab.Pod
	var objects string
	for _, p := range [][2]string{{"client", "n1"}, {"near", "n1"}, {"far", "n2"}, {"third", "n3"}} {
		pods = append(pods, lab.Pod{Namespace: "t", Name: p[0], Node: p[1], Ports: []lab.Port{tcp80, udp53}})
		objects += box.PodYAML("t", p[0], "all=pods", "http=80")
	}
	for node, zone := range map[string]string{"n1": "west", "n2": "east", "n3": "west"} {
		objects += fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: %s, labels: {topology.kubernetes.io/zone: %s}}}\n---\n", node, zone)
	}
	c := box.StartCluster(t, box.Options{
		BPFRoot: env.BPFRoot, Hosts: []lab.Host{outside}, Files: map[string]string{"pods.yaml": objects},
		AgentFlags: []string{"--node-check=200ms", "--masquerade=nftables", "--service-cidrs=10.96.0.0/16,fd00:96::/112"},
	}, lab.NodeSpecs(3), pods...)
	pod := func(name string) *lab.AttachedPod {
		p, err := c.Pod(name)
		require.NoError(t, err)
		return p
	}
	x := &trio{Cluster: c, t: t, n1: c.Boxes[0], client: pod("client"), near: pod("near"), far: pod("far"), third: pod("third"), host: c.Record.Hosts[0].Netns}
	x.n1.Restart(t, "--socket-lb")
	for _, ends := range [][2]*lab.AttachedPod{{x.client, x.far}, {x.client, x.third}, {x.far, x.third}} {
		pair{n1: x.n1}.awaitTraffic(ends[0], ends[1])
	}
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"the node is a client", x.theNodeIsAClient},
		{"T11 sockets of the node follow their backends", x.socketsFollowTheirBackends},
		{"T13 hooks outlive the agent and follow the cgroup", x.hooksOutliveTheAgentAndFollowTheCgroup},
		{"T23 G26 fields choose the backends", x.fieldsChooseTheBackends},
		{"T11 one-way UDP leaves removed backends", x.udpLeavesRemovedBackends},
		{"T10 flows outlive slices that come late", x.flowsOutliveLateSlices},
		{"T25 an old flow reaches no other Service", x.oldFlowsReachNoOtherService},
		{"B07 B08 B09 B23 policies judge the backend", x.policiesJudgeTheBackend},
		{"T19 node ports of others work", x.nodePortsOfOthersWork},
		{"B31 checksums are right", x.checksumsAreRight},
		{"B28 the path MTU is found", x.thePathMTUIsFound},
	} {
		if !t.Run(step.name, func(t *testing.T) { x.t = t; step.run() }) {
			return // each step builds on the last
		}
	}
}

// until waits for a condition, long enough for an overloaded machine.
func (x *trio) until(what string, ok func() bool) {
	x.t.Helper()
	if !box.Soon(time.Minute, 20*time.Millisecond, ok) {
		x.t.Fatalf("%s; warnings: %s", what, warnings(x.t, x.n1))
	}
}

// service adds a Service and returns its cluster IPs. Its port 8000 leads to the echo servers
// of TCP and UDP, and its UDP port 70 to 7000.
func (x *trio) service(spec string, backends int) []netip.Addr {
	x.services++
	return x.changeService(spec, backends)
}

// changeService rewrites the newest Service, and waits until it has that many backends on all nodes.
func (x *trio) changeService(spec string, backends int) []netip.Addr {
	name := fmt.Sprint("s", x.services)
	ips := []netip.Addr{netip.MustParseAddr(fmt.Sprint("10.96.0.", x.services)), netip.MustParseAddr(fmt.Sprint("fd00:96::", x.services))}
	x.n1.Write(name+".yaml", fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {name: %s, namespace: t}, spec: {clusterIPs: [%q, %q], %s, ports: [
  {name: a, port: 8000, targetPort: http}, {name: b, port: 8000, targetPort: 53, protocol: UDP}, {name: c, port: 70, targetPort: 7000, protocol: UDP}]}}`, name, ips[0], ips[1], spec))
	for _, b := range x.Boxes {
		x.until(name+" is written", func() bool {
			s, err := b.Agent.Service(x.t.Context(), "t", name)
			return err == nil && len(s.Frontends) == 6 && !slices.ContainsFunc(s.Frontends, func(f gen.ServiceFrontend) bool { return len(f.Backends) != backends })
		})
	}
	return ips
}

func (x *trio) enforce(policies string) {
	x.n1.Write("policy.yaml", policies)
	x.InForce(strings.Count(policies, "---"))
}

// expect probes a port of each address, with TCP and UDP.
func (x *trio) expect(passes bool, from lab.Netns, to []netip.Addr, port uint16) {
	x.t.Helper()
	var probes []lab.Result
	for _, a := range to {
		for _, p := range []lab.Port{tcp80, udp53} {
			probes = append(probes, lab.Result{From: lab.Source{Netns: from}, Flow: lab.Flow{Proto: p.Proto, Dst: netip.AddrPortFrom(a, port)}})
		}
	}
	for i := range probes { // a port that is used once meets no state of an earlier probe
		x.lastPort++
		probes[i].Flow.Src = netip.AddrPortFrom(netip.Addr{}, 10000+x.lastPort)
	}
	wait := map[bool]time.Duration{true: time.Minute, false: 100 * time.Millisecond}[passes]
	require.NoError(x.t, lab.SendProbes(x.t.Context(), probes, lab.ProbeOptions{Timeout: wait}))
	for _, p := range probes {
		require.Equal(x.t, passes, p.Passed, "%s to %s %s: %v", from, p.Flow.Dst, p.Flow.Proto, p.Err)
	}
}

func (x *trio) dial(from lab.Netns, network string, to netip.Addr, port uint16) (net.Conn, error) {
	c, err := connect(from, network, netip.AddrPortFrom(to, port), time.Minute)
	if err == nil {
		x.t.Cleanup(func() { c.Close() })
	}
	return c, err
}

// transfer sends 200 kB to each address by TCP and compares the echo.
func (x *trio) transfer(from lab.Netns, to []netip.Addr, port uint16) {
	x.t.Helper()
	for _, a := range to {
		sent, got := make([]byte, 200_000), make([]byte, 200_000)
		rand.Read(sent)
		c, err := x.dial(from, "tcp", a, port)
		require.NoError(x.t, err)
		go c.Write(sent)
		_, err = io.ReadFull(c, got)
		c.Close() // an open connection could collide with a later one through a Service
		require.NoError(x.t, err)
		require.True(x.t, bytes.Equal(sent, got), "the echo of %s differs", a)
	}
}

func (x *trio) policiesJudgeTheBackend() {
	near, far, third := x.service("selector: {pod: near}", 1), x.service("selector: {pod: far}", 1), x.service("selector: {pod: third}", 1)
	all := slices.Concat(near, far, third)
	for _, from := range x.Record.Pods {
		x.expect(true, from.Netns, all, 8000)
	}
	x.enforce(policyOf("client", `egress: [{toEndpoints: [{}], toPorts: [{ports: [{port: "8000"}]}]}, {toCIDR: [10.96.0.0/16, "fd00:96::/112"]}]`) +
		policyOf("far", `egress: [{toEndpoints: [{}], toPorts: [{ports: [{port: "80"}, {port: "53"}]}]}]`) +
		policyOf("near", "egress: [{toEntities: [all]}], egressDeny: [{toEndpoints: [{matchLabels: {pod: far}}, {matchLabels: {pod: near}}]}]") + `---
{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: not-itself}, spec: {tier: Admin, priority: 1,
  subject: &third {pods: {namespaceSelector: {}, podSelector: {matchLabels: {pod: third}}}}, ingress: [{action: Deny, from: [*third]}]}}
`)
	x.expect(false, x.client.Netns, all, 8000) // B07: the frontend's port and address allow nothing
	x.expect(true, x.far.Netns, all, 8000)     // B08: those of the backend do
	x.expect(false, x.near.Netns, far, 8000)   // B09: a deny holds through a Service
	require.Regexp(x.t, `(?s): deny.*egressDeny\[0\]`, weir(x.t, "--socket", x.n1.Socket(), "why", "t/near", fmt.Sprintf("svc:t/s%d:8000", x.services-1)))
	x.expect(true, x.near.Netns, third, 8000)
	x.expect(true, x.near.Netns, near, 8000) // B23: only a ClusterNetworkPolicy stops a hairpin
	x.expect(false, x.third.Netns, third, 8000)
	require.Regexp(x.t, "(?s): deny.*not-itself", weir(x.t, "--socket", x.Boxes[2].Socket(), "why", "t/third", fmt.Sprintf("svc:t/s%d:8000", x.services)))

	require.Contains(x.t, weir(x.t, "--socket", x.n1.Socket(), "policy", "status"), "4 policies in force, 0 problems")
	x.n1.Write("policy.yaml", policyOf("far", "ingres: []"))
	var status string
	x.until("policy status names the mistake", func() bool {
		status = weir(x.t, "--socket", x.n1.Socket(), "policy", "status")
		return strings.Contains(status, "did you mean ingress?")
	})
	require.Regexp(x.t, `(?s)policy.yaml: the version of \S+ is in force.*4 policies in force, 1 problem`, status)
	x.enforce(policyOf("nobody", "ingress: [{}]"))
}

// Ports of n1 that nftables translates, as kube-proxy does for node ports, and one that the
// portmap plugin translates.
const toNear, toNearMasqueraded, toFarMasqueraded, toNearByPortmap = 30001, 30002, 30003, 30004

func (x *trio) nodePortsOfOthersWork() {
	node := lab.NodeSpecs(1)[0].Uplink
	var dnat string
	for port, pod := range map[int]*lab.AttachedPod{toNear: x.near, toNearMasqueraded: x.near, toFarMasqueraded: x.far} {
		for i, ip := range []string{"ip", "ip6"} {
			for proto, target := range map[string]uint16{"tcp": 80, "udp": 53} {
				dnat += fmt.Sprintf("%s daddr %s %s dport %d ct mark set %[4]d dnat %[1]s to %[5]s;", ip, node[i], proto, port, netip.AddrPortFrom(pod.Addresses[i], target))
			}
		}
	}
	box.Sh(x.t, x.n1.Node(), `nft 'table inet other {
  chain pre { type nat hook prerouting priority -100; %s }
  chain out { type nat hook output priority -100; %[1]s }
  chain post { type nat hook postrouting priority 100; ct mark { %d, %d } masquerade; }
}'`, dnat, toNearMasqueraded, toFarMasqueraded)
	box.Sh(x.t, x.n1.Node(), `echo '{"cniVersion": "1.0.0", "name": "weir", "type": "portmap",
  "runtimeConfig": {"portMappings": [{"hostPort": %d, "containerPort": 80, "protocol": "tcp"}, {"hostPort": %[1]d, "containerPort": 53, "protocol": "udp"}]},
  "prevResult": {"cniVersion": "1.0.0", "ips": [{"address": "%s/32"}, {"address": "%s/128"}]}}' |
  CNI_COMMAND=ADD CNI_CONTAINERID=near CNI_NETNS=%s CNI_IFNAME=eth0 CNI_PATH=/usr/lib/cni /usr/lib/cni/portmap`, toNearByPortmap, x.near.Addresses[0], x.near.Addresses[1], x.near.Netns)
	others := []lab.Netns{x.client.Netns, x.third.Netns, x.host}
	for _, from := range append(others, x.n1.Node()) {
		for _, port := range []uint16{toNear, toNearMasqueraded, toFarMasqueraded, toNearByPortmap} {
			x.expect(true, from, node, port)
		}
	}
	// T19: the node's address as the source does not make a client the node.
	x.enforce(policyOf("near", "ingress: [{}]"))
	for _, port := range []uint16{toNear, toNearMasqueraded, toNearByPortmap} {
		for _, from := range others {
			x.expect(false, from, node, port)
		}
		x.expect(true, x.n1.Node(), node, port)
	}
	x.enforce(policyOf("nobody", "ingress: [{}]"))
}

// B31. In the second round the uplinks complete the checksums of rewritten packets; in the
// third, the pods compute them before.
func (x *trio) checksumsAreRight() {
	services := slices.Concat(x.service("selector: {pod: client}", 1), x.service("selector: {pod: near}", 1), x.service("selector: {pod: far}", 1))
	pods, node := []lab.Netns{x.client.Netns, x.near.Netns, x.far.Netns}, lab.NodeSpecs(1)[0].Uplink
	round := func(device string, withoutOffloads ...lab.Netns) {
		for _, ns := range withoutOffloads {
			box.Sh(x.t, ns, "ethtool -K %s tx off rx off", device)
		}
		x.expect(true, x.client.Netns, services, 8000)
		x.transfer(x.client.Netns, services, 8000)
		x.transfer(x.client.Netns, node, toFarMasqueraded)
		x.transfer(x.client.Netns, outside.Addresses, 80)
		x.transfer(x.host, node, toNear)
		for _, a := range services { // nobody listens, so the answer is an ICMP error
			c, err := x.dial(x.client.Netns, "udp", a, 70)
			require.NoError(x.t, err)
			require.ErrorContains(x.t, ask(c), "refused")
		}
	}
	for _, ns := range pods {
		box.Sh(x.t, ns, "sysctl net.ipv4.icmp_ratemask=0 net.ipv6.icmp.ratelimit=0")
	}
	round("")
	round(lab.Uplink, x.n1.Node(), x.Boxes[1].Node())
	round("eth0", pods...)
	for _, ns := range append(pods, x.host) {
		counters := box.Sh(x.t, ns, "nstat -asz")
		require.Regexp(x.t, `TcpInCsumErrors +0 `, counters)
		require.NotRegexp(x.t, `CsumErrors +[1-9]`, counters)
	}
}

// B28: the router to the outside host has a smaller MTU than both ends.
func (x *trio) thePathMTUIsFound() {
	var endpoints string
	for i, family := range []string{"IPv4", "IPv6"} {
		endpoints += fmt.Sprintf(`---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: outside-%d, namespace: t, labels: {kubernetes.io/service-name: s%d}},
  addressType: %s, endpoints: [{addresses: [%q]}], ports: [{name: a, port: 80}, {name: b, port: 53, protocol: UDP}, {name: c, port: 7000, protocol: UDP}]}
`, i, x.services+1, family, outside.Addresses[i])
		box.Sh(x.t, x.Node(), "ip route replace $(ip -%c route show %s) mtu lock 1400", family[3], outside.Addresses[i])
	}
	x.n1.Write("slices.yaml", endpoints)
	service := x.service("type: ClusterIP", 1)
	x.transfer(x.client.Netns, service, 8000)              // translated and masqueraded
	x.transfer(x.far.Netns, outside.Addresses, 80)         // masqueraded
	x.transfer(x.host, lab.NodeSpecs(1)[0].Uplink, toNear) // the replies behind a DNAT
	for ns, peers := range map[lab.Netns][]netip.Addr{x.client.Netns: service, x.far.Netns: outside.Addresses, x.near.Netns: outside.Addresses} {
		for _, a := range peers {
			require.Contains(x.t, box.Sh(x.t, ns, "ip route get %s", a), "mtu 1400")
		}
	}
}

// ask sends a byte and waits for an answer.
func ask(c net.Conn) error {
	if _, err := c.Write([]byte("?")); err != nil {
		return err
	}
	_, err := c.Read(make([]byte, 1))
	return err
}
