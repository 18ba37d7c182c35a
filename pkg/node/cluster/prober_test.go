package cluster

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
)

func TestALargeClusterIsSampledAndFaultsAreFollowed(t *testing.T) {
	var nodes []Node
	for i := range byte(200) {
		nodes = append(nodes, Node{
			Node:  &workload.Node{Name: fmt.Sprint("n", i), Addresses: []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, i})}},
			Paths: []Path{{Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, i, 0}), 24), State: Direct}},
		})
	}
	nodes[0].Paths[0].State = Local
	p := &Prober{Nodes: func() []Node { return nodes }, results: map[string][]Probe{"n7": {{Node: "n7", Result: Lost}}, "gone": {{Node: "gone", Result: Lost}}}}
	asked := map[string]bool{}
	for range 100 {
		chosen := p.choose()
		require.Len(t, chosen, 51)
		require.Equal(t, "10.0.7.1", chosen["n7"][1].Addr.String())
		for node := range chosen {
			asked[node] = true
		}
	}
	require.Len(t, asked, 199)
	require.Len(t, p.Probes(), 1)
}
