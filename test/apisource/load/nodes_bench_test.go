package load

import (
	"fmt"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/test/box"
)

// BenchmarkNodes measures an agent with the tunnel among many Nodes, which are behind a router and have no pods.
func BenchmarkNodes(b *testing.B) {
	c := startCluster(b)
	present := 0
	for _, count := range []int{100, 1000, 5000} {
		b.Run(fmt.Sprint("nodes=", count), func(b *testing.B) {
			var g errgroup.Group
			g.SetLimit(4)
			for ; present < count; present++ {
				object := routedNode(present)
				g.Go(func() error { return c.do(http.MethodPost, nodes, object) })
			}
			require.NoError(b, g.Wait())

			c.startNode(b, "", "--routing=vxlan", "--masquerade=nftables").measureNodes(b, count)
		})
	}
}

func routedNode(node int) string {
	address := nodeAddress(node).As4()
	address[1]++
	return nodeObject(fmt.Sprint("node-", node), netip.AddrFrom4(address), netip.PrefixFrom(podAddress(node*podsOfNode), 24).Masked())
}

// measureNodes reports the CPU time of an idle minute, and what a change adds to that. spare is the number of no Node.
func (n *node) measureNodes(b *testing.B, spare int) {
	const (
		changes = 6
		gap     = 10 * time.Second // so that the checks which a change causes have ended
	)
	box.Sh(b, n.Node(), "ip route add 172.21.0.0/16 via 172.20.0.254")
	pid := n.Record.AgentPID
	time.Sleep(gap)
	awaitIdle(b, pid)

	cpuOf := func(change func()) time.Duration {
		before := cpuTime(b, pid)
		for range changes {
			change()
			time.Sleep(gap)
		}
		return (cpuTime(b, pid) - before) / changes
	}
	idle := cpuOf(func() {})
	b.ReportMetric(100*float64(idle)/float64(gap), "idle-%")

	b.ReportMetric(milliseconds(cpuOf(func() {
		n.cluster.must(b, http.MethodPost, nodes, routedNode(spare))
		spare++
	})-idle), "join-cpu-ms")
	for range changes {
		spare--
		n.cluster.must(b, http.MethodDelete, fmt.Sprint(nodes, "/node-", spare), "")
	}
}
