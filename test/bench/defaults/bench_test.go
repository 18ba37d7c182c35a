package defaults

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const chainedValues = "chained.enabled=true,chained.mode=enforce"

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

func medianRatio(values, baseline []float64) float64 {
	ratios := make([]float64, len(values))
	for i := range ratios {
		ratios[i] = values[i] / baseline[i]
	}
	return median(ratios)
}

// BenchmarkPods times CNI calls for pods whose identity is known. Each comparison has a cluster of its own,
// because all agents of a cluster work on each pod, and share this machine.
func BenchmarkPods(b *testing.B) {
	const large = "agent.settings.conntrack-entries=1048576"
	b.Run("to ptp", func(b *testing.B) {
		c := startCluster(b)
		c.comparePods(c.newNode("weir").withAgent(""), c.newNode("ptp").withPTP())
	})
	b.Run("chained to ptp", func(b *testing.B) {
		c := startCluster(b)
		c.comparePods(c.newNode("weir").withPTP().withAgent(chainedValues), c.newNode("ptp").withPTP())
	})
	b.Run("500000 flows to none", func(b *testing.B) {
		c := startCluster(b)
		c.comparePods(c.newNode("busy").withAgent(large).withFlows(500_000), c.newNode("idle").withAgent(large))
	})
	b.Run("chained 500000 flows to none", func(b *testing.B) {
		c, values := startCluster(b), large+","+chainedValues
		c.comparePods(c.newNode("busy").withPTP().withAgent(values).withFlows(500_000), c.newNode("idle").withPTP().withAgent(values))
	})
}

func (c *cluster) comparePods(nodes ...*node) {
	var add, del [2][]float64
	for _, n := range nodes {
		n.addPod("web")
	}
	for range 60 {
		for _, i := range rand.Perm(2) {
			p := nodes[i].addPod("web")
			add[i], del[i] = append(add[i], p.add.Seconds()), append(del[i], p.del().Seconds())
		}
	}
	c.ReportMetric(1000*median(add[0]), "ADD-ms")
	c.ReportMetric(medianRatio(add[0], add[1]), "ADD-ratio")
	c.ReportMetric(medianRatio(del[0], del[1]), "DEL-ratio")
}

// withFlows adds unanswered UDP flows that do not expire.
func (n *node) withFlows(count int) *node {
	table, err := ebpf.LoadPinnedMap(bpf.Root{Path: n.bpfRoot()}.Map(ctmap.Name4), nil)
	require.NoError(n, err)
	keys, entries := make([][16]byte, count), make([][56]byte, count)
	for i := range keys {
		keys[i] = [16]byte{4: 203, 12: unix.IPPROTO_UDP}
		binary.BigEndian.PutUint32(keys[i][:], uint32(100<<24+i))
		binary.NativeEndian.PutUint32(entries[i][16:], math.MaxUint32)
		entries[i][48] = 1 // its time of opening
	}
	require.NoError(n, bpf.Update(table, keys, entries))
	require.NoError(n, table.Close())
	return n
}

// way is a client's namespace and the address that it calls.
type way struct {
	from lab.Netns
	to   string
}

type ways struct{ nodePort, balancer, remoteBackend, masqueraded, local way }

// row is a way through Weir, and the same way without it.
type row struct {
	name           string
	weir, baseline way
}

// BenchmarkClusterIP measures the usual call: from a pod to a cluster IP, whose backend is on the same node.
// It has a cluster of its own, because with iptables each further Service slows the baseline's new connections.
func BenchmarkClusterIP(b *testing.B) {
	c := startCluster(b)
	iptables := c.newNode("iptables").withPTP().withKubeProxy().serveClusterIP()
	nftables := c.newNode("nftables").withPTP().withKubeProxyIn(apiserver.NFTables).serveClusterIP()
	plugin := c.newNode("plugin").withKubeProxy().withAgent("").serveClusterIP()
	chained := c.newNode("chained").withPTP().withKubeProxy().withAgent(chainedValues).serveClusterIP()
	audit := c.newNode("audit").withPTP().withKubeProxy().withAgent("chained.enabled=true").serveClusterIP()

	c.compareRows(b, []row{
		{"plugin", plugin, iptables},
		{"chained", chained, iptables},
		{"chained in audit", audit, iptables},
		{"kube-proxy with nftables", nftables, iptables},
	})
}

// BenchmarkPackets measures the ways between a pod and the outside, and between two pods.
func BenchmarkPackets(b *testing.B) {
	c := startCluster(b)
	linux := c.newNode("linux").withPTP().withRouting().withKubeProxy().serve()
	ptp := c.newNode("ptp").withPTP().serve()
	chained := c.newNode("chained").withPTP().withAgent(chainedValues).serve()

	rows := []row{{"chained to ptp", chained.local, ptp.local}}
	for _, mode := range []string{"stack", "shortcut"} {
		beside := c.newNode("beside-" + mode).withKubeProxy().withAgent("outsideTraffic=" + mode).serve()
		rows = append(rows,
			row{mode + "/node port beside kube-proxy", beside.nodePort, linux.nodePort},
			row{mode + "/remote backend beside kube-proxy", beside.remoteBackend, linux.remoteBackend},
			row{mode + "/masqueraded", beside.masqueraded, linux.masqueraded},
			row{mode + "/pods to ptp", beside.local, ptp.local})
	}
	for _, mode := range []string{"stack", "shortcut", "bypass"} {
		alone := c.newNode("alone-" + mode).withAgent("kubeProxy=false,apiServer.host=198.19.0.254,outsideTraffic=" + mode).serve()
		rows = append(rows,
			row{mode + "/node port", alone.nodePort, linux.nodePort},
			row{mode + "/load balancer", alone.balancer, linux.balancer},
			row{mode + "/remote backend", alone.remoteBackend, linux.remoteBackend})
	}
	c.compareRows(b, rows)
}

// compareRows runs the modes of test/bench/load/pp.c on each row.
func (c *cluster) compareRows(b *testing.B, rows []row) {
	time.Sleep(10 * time.Second) // the agents move the programs of new pods to TCX
	for _, row := range rows {
		b.Run(row.name, func(b *testing.B) { c.comparePackets(b, row.weir, row.baseline) })
	}
}

// BenchmarkForwardedClients has Weir also on the backend's node, where it enforces the policy. The baseline's has only ptp.
func BenchmarkForwardedClients(b *testing.B) {
	c := startCluster(b)
	linux := c.newNode("linux").withPTP().withRouting().withKubeProxy().serve()

	// No ipBlock matches a client that another node has forwarded.
	c.create("/apis/networking.k8s.io/v1/namespaces/default/networkpolicies",
		"{metadata: {name: forwarded}, spec: {podSelector: {}, ingress: [{ports: [{port: 6000, endPort: 6001}, {port: 6002, protocol: UDP}]}]}}")

	var rows []row
	for _, mode := range []string{"stack", "shortcut"} {
		values := "outsideTraffic=" + mode
		beside := c.newPair("beside-" + mode).withKubeProxy().withAgent(values)
		beside.neighbour.withAPILink().withAgent(values)
		rows = append(rows, row{mode + "/beside kube-proxy", beside.serve().remoteBackend, linux.remoteBackend})

		values += ",kubeProxy=false,apiServer.host=198.19.0.254"
		alone := c.newPair("alone-" + mode).withAgent(values)
		alone.neighbour.withAPILink().withAgent(values)
		rows = append(rows, row{mode + "/without kube-proxy", alone.serve().remoteBackend, linux.remoteBackend})
	}
	c.compareRows(b, rows)
}

func (c *cluster) pp(ctx context.Context, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "chrt", append([]string{"-f", "1", c.dir + "/pp"}, args...)...)
}

func (n *node) createSlice(service string, backend pod) {
	n.create("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", `{metadata: {name: %s, labels: {kubernetes.io/service-name: %s}},
  addressType: IPv4, ports: %s, endpoints: [{addresses: [%s], nodeName: %[1]s}]}`, n.name, service, ports, backend.addr)
}

func (n *node) startServer(ns lab.Netns) {
	cmd := n.pp(n.Context(), "server")
	_, err := cmd.StdinPipe() // it serves until this ends
	require.NoError(n, err)
	require.NoError(n, ns.Do(cmd.Start))
	n.Cleanup(func() { _ = cmd.Wait() })
}

// serveClusterIP starts a client and a server, and returns the way through a Service that has only this server.
func (n *node) serveClusterIP() way {
	return way{n.addPod("client").netns, n.expose(n.addPod("server"))}
}

// expose starts a server in a pod of the node, and returns the address of a Service that has only this backend.
func (n *node) expose(server pod) (clusterIP string) {
	n.startServer(server.netns)

	clusterIP = fmt.Sprint("10.96.1.", n.count)
	n.create("/api/v1/namespaces/default/services", "{metadata: {name: %s}, spec: {clusterIP: %s, ports: %s}}", n.name, clusterIP, ports)
	n.createSlice(n.name, server)
	return clusterIP
}

func (n *node) serve() ways {
	client, server := n.addPod("client"), n.addPod("server")
	n.createSlice("load", server)

	remote, remoteAddr := n.neighbour.addPod("server"), fmt.Sprint("198.18.1.", n.count)
	n.createBalancer(n.name, remoteAddr, "allocateLoadBalancerNodePorts: false, ports: "+ports)
	n.neighbour.createSlice(n.name, remote)

	for _, ns := range []lab.Netns{server.netns, remote.netns, n.outside} {
		n.startServer(ns)
	}

	return ways{
		nodePort:      way{n.outside, n.addr},
		balancer:      way{n.outside, balancerAddr},
		remoteBackend: way{n.outside, remoteAddr},
		masqueraded:   way{client.netns, outsideAddr},
		local:         way{client.netns, server.addr},
	}
}

func (c *cluster) comparePackets(b *testing.B, weir, baseline way) {
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	// A second round of fresh ports would use them again.
	for _, mode := range [][3]string{{"RR", "rr", "1"}, {"CRR", "fresh", "0.3"}, {"UDP", "udp", "1"}} {
		out, err := c.pp(ctx, mode[1], mode[2], string(weir.from), weir.to, string(baseline.from), baseline.to).CombinedOutput()
		require.NoError(b, err, "%s", out)
		var ns [2]float64
		_, err = fmt.Sscan(string(out), &ns[0], &ns[1])
		require.NoError(b, err)
		b.ReportMetric(ns[0]/ns[1], mode[0]+"-ratio")
	}
}
