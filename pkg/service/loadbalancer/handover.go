package loadbalancer

import "cmp"

// planHandOver marks the wishes whose requests may go to the backend's node untranslated, and sets s.Forwarding.
// The programs decide for each backend, because only they know the link by which a request comes.
func (p *planner) planHandOver(s *Service, wishes []wish) {
	e := s.Exposure
	mode := cmp.Or(e.ForwardingMode, map[bool]string{true: "dsr", false: "snat"}[p.Permit.DirectForwarding])
	switch {
	case mode == "snat" || e.LocalOnly:
		return
	case mode != "dsr":
		s.Problemf("the annotation forwarding-mode has no effect, because %q is neither dsr nor snat", mode)
		return
	case p.Tunnel != 0:
		s.Forwarding = "clients are translated, because direct forwarding needs native routing without encryption"
		return
	}

	s.Forwarding = "clients are translated, because direct forwarding needs a load balancer address or external IP that no node has"
	for i := range wishes {
		if w := &wishes[i]; w.Kind != NodePort && !p.nodeAt.has(w.Addr.Addr()) {
			w.Outside = new(*w.Outside)
			w.Outside.Direct = true
			s.Forwarding = "direct to pods on the nodes of the request's link; " +
				"clients are translated for node ports, hostNetwork pods and nodes on other links"
		}
	}
}
