package router

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/egress/kernel"
	"github.com/weirnet/weir/pkg/egress/plan"
	"github.com/weirnet/weir/pkg/health"
)

const (
	code      = "egress-gateway"
	codeSweep = "egress-connections"
	manual    = "https://weirnet.github.io/weir/egress/#failures"

	sourceManual = "https://weirnet.github.io/weir/egress/#the-default-source-address"
)

// Status returns what this node has put in force.
func (r *Router) Status() (s egress.Status) {
	o := r.current.Load()
	if o == nil {
		return s
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range o.exits {
		s.Exits = append(s.Exits, egress.ExitStatus{
			ID:        e.ID(),
			Gateway:   e.gateway,
			Addresses: e.sources,
			Problem:   cmp.Or(o.problem(), e.pathProblem, e.sourceProblem, r.traffic.problem(e, time.Now())),
			Pods:      e.pods,
		})
	}
	s.Drops = r.writer.Traffic(context.Background()).Drops
	if dropped := r.withoutPort.Load(); dropped > 0 {
		s.Drops[kernel.DropNoPort] = dropped
	}
	return s
}

// ExitOf returns the exit of the packets from a local pod, or nil if they leave as without a policy. The
// gateway is empty if there is none. It takes no lock.
func (r *Router) ExitOf(pod, destination netip.Addr) (_ *plan.Exit, gateway string) {
	o := r.current.Load()
	if o == nil {
		return nil, ""
	}
	route := o.groups[pod].Lookup(destination)
	if route == nil || o.byID[route.Exit] == nil || o.network.Inside.Contains(destination) {
		return nil, ""
	}
	e := o.byID[route.Exit]
	return e.Exit, e.gateway
}

func (o *outcome) warnings() (all []health.Warning) {
	warn := func(subject, next, format string, args ...any) {
		all = append(all, health.Warning{Code: code, Subject: subject, Breaks: health.BreaksPods, Text: fmt.Sprintf(format, args...), Next: next})
	}

	if o.err != nil {
		warn("kernel", "remove the cause; the agent tries again by itself",
			"the egress gateway policies are not in force, so new pods that they select do not start: %v", o.err)
	}

	for _, e := range o.exits {
		all = append(all, e.gaps()...)
		name := e.Resource.Name
		switch {
		case e.sourceProblem != "":
			warn(e.ID(), "correct the node or the policy; see "+manual,
				"this node is a gateway of the egress policy %s, but drops its packets, because %s", name, e.sourceProblem)
		case e.missedRule != "":
			warn(e.ID(), "add such a route to the main table; see "+manual,
				"this node is a gateway of the egress policy %s, but its packets may get no answer: %s, which they do not follow", name, e.missedRule)
		case e.pods == 0:
		case e.pathProblem != "":
			warn(e.ID(), "run weir egress list, and see "+manual,
				"the pods of the egress policy %s cannot reach its destinations, because %s", name, e.pathProblem)
		case o.network.silent[e.gateway]:
			warn(e.ID(), "repair that node, or take its label away",
				"the pods of the egress policy %s send to the gateway %s, whose kubelet does not answer", name, e.gateway)
		}
	}
	return all
}

// gaps returns the warnings about packets that pass, but perhaps not as the author of the policy thinks.
func (e *exit) gaps() (all []health.Warning) {
	warn := func(subject, next, format string, args ...any) {
		all = append(all, health.Warning{Code: code, Subject: e.ID() + " " + subject, Text: fmt.Sprintf(format, args...), Next: next})
	}

	name := e.Resource.Name
	if e.openFamily != "" {
		warn(e.openFamily, "give destinationCIDRs both 0.0.0.0/0 and ::/0, or write a second policy",
			"the egress policy %s takes all destinations of one family, but its pods also have %s, in which they leave as without it", name, e.openFamily)
	}

	if e.Owner != "" {
		warn("unmovable", "give the policy an address that no device has, or use the failover node",
			"the egress policy %s has no failover, because %s belongs to the node %s, and cannot move", name, e.Address, e.Owner)
	}
	if e.detour != "" {
		warn("detour", "add such a route on each gateway, unless the network accepts the address on the other device",
			"this node is a gateway of the egress policy %s, but %s, which has the network of its address", name, e.detour)
	}

	if c := e.choice; c.first.Addr != c.ofNode.Addr {
		warn("source", "set egressIP to the address that the destinations admit; see "+sourceManual,
			"the egress policy %s has no egressIP of IPv4 and leaves with %s, but Weir's releases differ in that choice: the first address of %s is %s, and that of the Node object is %s",
			name, e.sources[0], c.first.Device.Name, c.first.Addr, c.ofNode.Addr)
	}

	switch e.borrower {
	case everybody:
		warn("shared", "give the policy a further address of the device, or leave egressIP out if the address need not be exclusive",
			"the address %s of the egress policy %s is this node's own, so its other pods may leave with it too", e.Address, name)
	case hostOnly:
		warn("shared", "add an IPv6 address with preferred_lft 0, and an IPv4 address after the node's own",
			"the kernel prefers the address %s of the egress policy %s, so this node's processes and hostNetwork pods leave with it too", e.Address, name)
	}
	return all
}

func (r *Router) warnOfSweep(err error) {
	if err == nil {
		r.cfg.Warnings.Replace(codeSweep)
		return
	}
	r.cfg.Warnings.Set(health.Warning{
		Code:   codeSweep,
		Breaks: health.BreaksPods,
		Text:   "connections whose egress policy has changed hang instead of ending: " + err.Error(),
		Next:   "remove the cause; the agent tries again by itself",
	})
}
