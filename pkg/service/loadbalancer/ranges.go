package loadbalancer

import (
	"net/netip"
	"strings"

	"go4.org/netipx"

	"github.com/weirnet/weir/pkg/workload"
)

// Clients returns the ranges of the clients that may connect to a load balancer. full is as in Cluster.
func Clients(e *workload.Exposure, full bool) []netip.Prefix {
	switch {
	case len(e.SourceRanges) == 0:
		return everybody
	case !full || hasPolicy(e, "") || hasPolicy(e, "allow"):
		return e.SourceRanges
	case hasPolicy(e, "deny"):
		return allBut(e.SourceRanges)
	}
	return nil // either reading would let in those whom the other keeps out
}

func hasPolicy(e *workload.Exposure, policy string) bool {
	return strings.EqualFold(e.SourceRangesPolicy, policy)
}

// noteSourceRanges sets s.SourceRanges, and refuses an annotation that cannot be obeyed.
func (p *planner) noteSourceRanges(s *Service) {
	const annotation = "the annotation " + workload.SourceRangesAnnotation

	e := s.Exposure
	if len(e.SourceRanges) == 0 {
		return
	}

	s.SourceRanges = Clients(e, p.Full)
	switch {
	case hasPolicy(e, "") || hasPolicy(e, "allow"):
	case !p.Full:
		s.refusef("%s has no effect beside kube-proxy, which admits only the clients in loadBalancerSourceRanges; "+
			"list the allowed clients there and remove the annotation", annotation)
	case !hasPolicy(e, "deny"):
		s.refusef("no client may connect, because %s is %q, which is neither allow nor deny", annotation, e.SourceRangesPolicy)
	}
}

func allBut(ranges []netip.Prefix) []netip.Prefix {
	var builder netipx.IPSetBuilder
	for _, p := range ranges {
		builder.AddPrefix(p)
	}
	builder.Complement()

	set, _ := builder.IPSet() // the prefixes were checked when they were read
	return set.Prefixes()
}
