package services

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

const (
	sweptNodes   = 64 // in a round; as many again may be asked because their state is about to change
	returnRounds = 5  // more than lostRounds, so that a node that loses many packets stays silent
)

// sweep finds the single silent nodes of a peer. It asks all nodes in turn.
type sweep struct {
	next  int // the index of the node whose turn it is
	asked []meshapi.NodeSpec

	// Both are by the nodes' names in the peer.
	silent   map[string]bool
	contrary map[string]int // results in a row that contradict silent
}

func newSweep(silent []string) sweep {
	s := sweep{silent: map[string]bool{}, contrary: map[string]int{}}
	for _, name := range silent {
		s.silent[name] = true
	}
	return s
}

// choose returns the addresses of the next round, and forgets the nodes that are gone.
func (s *sweep) choose(nodes []*meshapi.WeirPeerNode) (hosts []netip.Addr) {
	s.asked = nil
	present := map[string]bool{}
	for i := range nodes {
		node := nodes[(s.next+i)%len(nodes)].Spec
		present[node.Node] = true
		if i < sweptNodes || (s.contrary[node.Node] > 0 && len(s.asked) < 2*sweptNodes) {
			s.asked = append(s.asked, node)
			hosts = append(hosts, firstGateways(node)...)
		}
	}
	s.next = (s.next + sweptNodes) % max(len(nodes), 1)

	maps.DeleteFunc(s.silent, func(name string, _ bool) bool { return !present[name] })
	maps.DeleteFunc(s.contrary, func(name string, _ int) bool { return !present[name] })
	return hosts
}

// firstGateways returns one gateway of each family that a node has.
func firstGateways(node meshapi.NodeSpec) []netip.Addr {
	all := gatewaysOf(node)
	slices.SortStableFunc(all, func(a, b netip.Addr) int { return familyOf(a) - familyOf(b) })
	return slices.CompactFunc(all, func(a, b netip.Addr) bool { return familyOf(a) == familyOf(b) })
}

// record takes the answers of a round. A family in which no node has answered says nothing about a single one.
func (s *sweep) record(answered []netip.Addr) {
	var works [2]bool
	for _, a := range answered {
		works[familyOf(a)] = true
	}

	for _, node := range s.asked {
		telling := slices.DeleteFunc(firstGateways(node), func(a netip.Addr) bool { return !works[familyOf(a)] })
		if len(telling) > 0 {
			s.note(node.Node, slices.ContainsFunc(telling, func(a netip.Addr) bool { return !slices.Contains(answered, a) }))
		}
	}
}

func (s *sweep) note(node string, lost bool) {
	s.contrary[node]++
	switch {
	case lost == s.silent[node]:
	case lost && s.contrary[node] >= lostRounds:
		s.silent[node] = true
	case !lost && s.contrary[node] >= returnRounds:
		delete(s.silent, node)
	default:
		return
	}
	delete(s.contrary, node)
}
