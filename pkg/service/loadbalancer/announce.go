package loadbalancer

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/workload"
)

// Announcement says whether a Service wants routers to send one of its load balancer addresses to this node.
type Announcement struct {
	Addr     netip.Addr
	Withheld string // why it does not; empty: it does
	// Veto says that this node would drop clients that another node can serve. So the address is
	// withheld even if a Service that shares it wants it.
	Veto bool
	// Unwritten is set by the writer of the plan if a frontend on the address is out of date in the kernel.
	Unwritten bool
}

// announcement judges an address of a plan that has all its frontends.
func (p *planner) announcement(s *Service, a netip.Addr) Announcement {
	out := Announcement{Addr: a}
	switch {
	case p.nodeAt.has(a): // some load balancers list the nodes, whose own traffic would go astray
		out.Withheld = "it is the address of a node or an API server"
	case !slices.ContainsFunc(s.ClusterIPs, func(c netip.Addr) bool { return c.Is4() == a.Is4() }):
		out.Withheld = "Service " + s.Key() + " has no cluster IP of this family"
	case !s.serves(a):
		out.Withheld = "Service " + s.Key() + " is not served there: " + cmp.Or(s.Note, "see its problems")
	case s.Exposure.LocalOnly:
		var all candidates
		for _, port := range s.Ports {
			all = append(all, p.candidates(s, port, a.Is4())...)
		}

		// The last backends keep the address while they terminate, so that their open connections can end.
		usable := workload.Terminating
		if all.some(candidate.ready) {
			usable = workload.Ready
		}
		if !all.some(func(c candidate) bool { return c.Condition == usable && c.Node == p.Node }) {
			out.Withheld = "Service " + s.Key() + " has externalTrafficPolicy Local and no ready backend on this node"
			out.Veto = all.some(candidate.ready)
		}
	}
	return out
}

// serves reports whether kube-proxy or Weir serves a load balancer address.
func (s *Service) serves(a netip.Addr) bool {
	return slices.Contains(s.Routed, a) ||
		slices.ContainsFunc(s.Frontends, func(f Frontend) bool { return f.Kind == LoadBalancer && f.Addr.Addr() == a })
}
