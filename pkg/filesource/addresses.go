package filesource

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/workload"
)

// Fields of addresses.
const (
	fieldPodIPs        = "status.podIPs"
	fieldNodeAddresses = "status.addresses"
	fieldEndpoints     = "endpoints"
)

// dropForeign removes addresses from objects that cannot own them, and reports each: from
// every object, addresses that do not belong to a single host; from a Node, those of an
// earlier Node; from a Pod, those of nodes and those that podPrefixes refuses; from a Pod that
// uses its node's network, all except its node's. Otherwise the author of one object could
// give its labels, or the rights of the node, to somebody else. An address that two Pods have
// is reported but stays with both, because one of them may be about to end.
func (s *Snapshot) dropForeign() (problems []source.Problem) {
	nodes, pods := map[netip.Addr]string{}, map[netip.Addr]string{}
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		n := s.Nodes[name]
		own := keep(n.Addresses, func(a netip.Addr) bool {
			why := workload.NoHostAddress(a)
			if first, ok := nodes[a]; ok && first != name {
				why = "is an address of node " + first
			}
			if why == "" {
				nodes[a] = name
				return true
			}
			problems = append(problems, foreign(s.nodePlaces[name], fieldNodeAddresses, a, why, "node", "Node "+name))
			return false
		})
		if len(own) < len(n.Addresses) {
			row := *n
			row.Addresses = own
			s.Nodes[name] = &row
		}
	}
	for _, hostNetwork := range []bool{false, true} { // first the pods with addresses of their own
		for _, key := range s.PodOrder {
			p := s.Pods[key]
			if p.HostNetwork != hostNetwork || p.Ended() {
				continue
			}
			own := keep(p.IPs, func(a netip.Addr) bool {
				why := workload.NoHostAddress(a)
				if why == "" && hostNetwork {
					why = s.notOfNode(p.Node, nodes[a], pods[a])
				} else if why == "" && nodes[a] != "" {
					why = "is an address of node " + nodes[a]
				}
				if why == "" && nodes[a] == "" {
					why = s.prefixes.refusal(p, a)
				}
				if why != "" {
					problems = append(problems, foreign(s.Places[key], fieldPodIPs, a, why, "pod", "Pod "+key))
					return false
				}
				if first, ok := pods[a]; ok && !hostNetwork {
					problems = append(problems, source.Problem{File: s.Places[key].File, Line: s.Places[key].Line, Field: fieldPodIPs, Warning: true,
						Text: fmt.Sprintf("%s is also an address of Pod %s; remove the object of the pod that no longer exists (Pod %s)", a, first, key)})
				} else if !hostNetwork {
					pods[a] = key
				}
				return true
			})
			if len(own) < len(p.IPs) {
				s.Pods[key] = withAddresses(p, own)
			}
		}
	}
	s.podAt, s.nodeAt = pods, nodes
	return problems
}

// notOfNode says why a pod that uses the network of node cannot have an address; empty:
// it can. Owner is the node with this address, pod the pod with it, if any.
func (s *Snapshot) notOfNode(node, owner, pod string) string {
	n := s.Nodes[node]
	switch {
	case owner != "" && owner != node && node != "":
		return fmt.Sprintf("is an address of node %s, and the pod uses the network of node %s,", owner, node)
	case pod != "":
		return "is an address of Pod " + pod
	case n != nil && len(n.Addresses) > 0 && owner == "":
		return "is not an address of node " + node + ", whose network the pod uses,"
	}
	return ""
}

// foreign reports an address that is ignored.
func foreign(at Place, field string, a netip.Addr, why, owner, object string) source.Problem {
	return source.Problem{File: at.File, Line: at.Line, Field: field, Warning: true, NotTaken: true,
		Text: fmt.Sprintf("%s %s and is ignored as an address of the %s; correct the field (%s)", a, why, owner, object)}
}

// dropServers returns the endpoints of the API server without the addresses of pods,
// because such a pod would get the rights of the API server.
func (s *Snapshot) dropServers(servers []netip.Addr, at Place) (own []netip.Addr, problems []source.Problem) {
	own = keep(servers, func(a netip.Addr) bool {
		if pod, ok := s.podAt[a]; ok {
			problems = append(problems, foreign(at, fieldEndpoints, a, "is an address of Pod "+pod, "API server", "EndpointSlice of Service "+apiServer))
			return false
		}
		return true
	})
	return own, problems
}

func keep(list []netip.Addr, ok func(netip.Addr) bool) []netip.Addr {
	var own []netip.Addr
	for _, a := range list {
		if ok(a) {
			own = append(own, a)
		}
	}
	return own
}

func withAddresses(p *workload.Pod, own []netip.Addr) *workload.Pod {
	q := *p
	q.IPs = own
	return &q
}
