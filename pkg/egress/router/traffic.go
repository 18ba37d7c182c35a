package router

import (
	"cmp"
	"fmt"
	"time"

	"github.com/weirnet/weir/pkg/egress/kernel"
	"github.com/weirnet/weir/pkg/health"
)

// A streak counts once it has lasted longer than nodes need to agree on a change, and until its pause is long.
const (
	streakBegins = 5 * time.Second
	streakEnds   = time.Minute
)

// streak is a time in which a counter grows again and again.
type streak struct{ first, last time.Time }

func (s *streak) extend(now time.Time) {
	if now.Sub(s.last) > streakEnds {
		s.first = now
	}
	s.last = now
}

func (s streak) lasts(now time.Time) bool {
	return s.last.Sub(s.first) >= streakBegins && now.Sub(s.last) <= streakEnds
}

// trafficWatch finds the failures that only packets show.
type trafficWatch struct {
	last       *kernel.Traffic
	drops      map[string]streak      // by the keys of dropWarnings
	unanswered map[kernel.Link]streak // of SYNs to a gateway, while nothing comes back
}

func (w *trafficWatch) note(t kernel.Traffic, now time.Time) {
	last := cmp.Or(w.last, &t)
	w.last = &t

	drops := map[string]streak{}
	for reason := range dropWarnings {
		s := w.drops[reason]
		if t.Drops[reason] > last.Drops[reason] {
			s.extend(now)
		}
		drops[reason] = s
	}
	w.drops = drops

	unanswered := map[kernel.Link]streak{}
	for link, counted := range t.Links {
		before, known := last.Links[link]
		if !known || counted.Replies != before.Replies {
			continue
		}
		s := w.unanswered[link]
		if counted.SYNs > before.SYNs {
			s.extend(now)
		}
		unanswered[link] = s
	}
	w.unanswered = unanswered
}

// problem describes an exit that has long been silent in one of its families. It is empty for any other.
func (w *trafficWatch) problem(e *exit, now time.Time) string {
	for link, s := range w.unanswered {
		if link.Exit == e.ID() && link.Gateway == e.gateway && s.lasts(now) {
			return e.gateway + " or the destinations behind it do not answer"
		}
	}
	return ""
}

// dropWarnings has those for lasting drops, by their reason.
var dropWarnings = map[string]health.Warning{
	kernel.DropUnknownAddress: {
		Subject: "unknown address",
		Text:    "other nodes ask this gateway for an egress address that it does not have, so it drops their packets",
		Next:    "run weir egress list: the node lacks the address, or has another version of the policy",
	},
	kernel.DropWrongInterface: {
		Subject: "wrong interface",
		Text:    "this gateway drops packets whose route avoids the device of their egress address",
		Next:    "route these destinations through that device, or add them to excludedCIDRs",
	},
	kernel.DropUnselected: {
		Subject: "unselected pods",
		Text:    "pods of this gateway that no policy selects would reach a policy's destination with its egress address, so their packets are dropped",
		Next:    "select these pods too, or run them on another node",
	},
}

func (w *trafficWatch) warnings(port uint16, now time.Time) (all []health.Warning) {
	for reason, s := range w.drops {
		if s.lasts(now) {
			all = append(all, dropWarnings[reason])
		}
	}

	for link, s := range w.unanswered {
		if s.lasts(now) {
			all = append(all, silenceWarning(link, port))
		}
	}

	for i := range all {
		all[i].Code = code
		all[i].Breaks = health.BreaksPods
	}
	return all
}

// silenceWarning is the same for all exits of a gateway.
func silenceWarning(link kernel.Link, port uint16) health.Warning {
	next := "run weir egress list for the policy, and check that the network and the destination admit its egress address"
	if !link.Own {
		next += fmt.Sprintf("; then run weir status on the gateway, open the UDP port %d between the nodes, "+
			"and exempt %s from a reverse path filter there", port, kernel.Device)
	}

	family := map[bool]string{false: "IPv4", true: "IPv6"}[link.IPv6]
	return health.Warning{
		Subject: "no answer from " + link.Gateway + " in " + family,
		Text:    "pods of this node try to connect through the egress gateway " + link.Gateway + ", but no packet comes back in " + family,
		Next:    next,
	}
}
