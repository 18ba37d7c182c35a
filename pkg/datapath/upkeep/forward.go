package upkeep

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/datapath/filter"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/health"
)

// Transit is what a node forwards beside the packets of its own pods.
type Transit struct {
	EgressDevice string         // empty: the egress gateway is off
	Clients      filter.Clients // the outside clients that it forwards to the backends of Services
	// OtherPods returns the prefixes of other nodes; nil: there are none.
	OtherPods func() []netip.Prefix
}

func (t Transit) otherPods() []netip.Prefix {
	if t.OtherPods == nil {
		return nil
	}
	return t.OtherPods()
}

// Forward keeps rules that accept the packets of pods before each default of the node's packet
// filter that drops them, and warns where it cannot. Without accept, the filter is left to its
// administrator: the step only removes the rules of an earlier start.
// The rules also cover the transit.
func Forward(pools []Pool, accept bool, transit Transit) Step {
	const code = "packet-filter"
	look := func(ctx context.Context) (filter.State, error) {
		s, err := filter.Look(ctx, prefixes(pools), link.HostPrefix)
		s = s.With(transit.Clients)
		if transit.EgressDevice != "" {
			s = s.Through(transit.EgressDevice)
		}
		return s, err
	}

	var judged []netip.Prefix // the other pods of the last look
	return Step{Name: "Packet filter", Topic: TopicFilter, Codes: []string{code},
		Due: func() bool { return !slices.Equal(judged, transit.otherPods()) },
		Ensure: func(ctx context.Context) (r Result, err error) {
			judged = transit.otherPods()
			s, err := look(ctx)
			if !accept {
				return r, filter.Withdraw(ctx, s)
			}
			if err != nil {
				// A packet filter that cannot be read must not stop the agent.
				r.Warnings = append(r.Warnings, health.Warning{Code: code, Text: "cannot find out whether the node's packet filter drops forwarded packets: " + err.Error(), Next: "nft list chains; iptables -S FORWARD"})
				return r, nil
			}
			if s.Unseen != "" {
				r.Warnings = append(r.Warnings, health.Warning{Code: code, Text: "cannot find out whether the node's packet filter drops forwarded packets: " + s.Unseen, Next: "on the host: iptables-legacy -S FORWARD"})
			}

			made, err := filter.Keep(ctx, s)
			for _, m := range made {
				r.Note(FilterRules, "%s had no rule that accepts forwarded packets %s", m.Chain, m.Subject())
			}

			var failure string
			if err != nil {
				failure = "the rules of --accept-forward could not be set: " + err.Error()
			}
			lacking := slices.DeleteFunc(s.Lacking(), func(l filter.Rule) bool { return slices.Contains(made, l) })
			r.Warnings = append(r.Warnings, transit.dropping(code, s, lacking, failure)...)
			if err != nil && len(lacking) == 0 { // a rule could not be moved or removed
				r.Warnings = append(r.Warnings, health.Warning{Code: code, Text: failure, Next: "remove the cause; the agent tries again by itself"})
			}
			return r, nil
		},
		Undo: func(ctx context.Context) error {
			s, err := look(ctx)
			if err != nil {
				return err
			}
			return filter.Withdraw(ctx, s)
		},
		List: func(ctx context.Context) (out []string, err error) {
			s, err := look(ctx)
			for _, r := range s.Ours {
				out = append(out, "rule of "+r.Chain.String()+" that accepts packets "+r.Subject())
			}
			return out, err
		}}
}

// dropping is a warning for each chain that lacks rules.
func (t Transit) dropping(code string, s filter.State, lacking []filter.Rule, failure string) (out []health.Warning) {
	for _, rules := range filter.ByChain(lacking) {
		c := rules[0].Chain
		cause := failure
		if !c.Writable() {
			cause = "Weir cannot add rules there, because " + c.Obstacle()
		}

		effect, breaks := t.effect(s, c, rules)
		text := fmt.Sprintf("%s drops forwarded packets (by its %s), so %s; %s", c, c.Drops, effect, cause)
		out = append(out, health.Warning{Code: code, Subject: c.String(), Breaks: breaks, Text: text, Next: filter.Remedy(rules)})
	}
	return out
}

// effect says what fails because a chain lacks its rules.
func (t Transit) effect(s filter.State, c filter.Chain, missing []filter.Rule) (string, health.Breaks) {
	var effects []string
	breaks := health.BreaksNothing
	for _, r := range missing {
		switch {
		case r.Prefix.IsValid() && s.PassesCallsFrom(c, append(t.otherPods(), r.Prefix)):
			effects = append(effects, "hosts outside the cluster cannot open connections to the addresses of pods")
		case r.Prefix.IsValid():
			return "pods and hosts outside the node cannot reach each other", health.BreaksPods
		case r.Device != "":
			effects = append(effects, "the node cannot be an egress gateway for the pods of other nodes")
		case slices.ContainsFunc(missing, func(m filter.Rule) bool { return m.Prefix.IsValid() }):
			return "clients of node ports and load balancers cannot reach their backends", health.BreaksPods
		case slices.ContainsFunc(t.otherPods(), func(p netip.Prefix) bool { return s.Drops(c, p) }):
			effects = append(effects, "clients of node ports and load balancers cannot reach backends on other nodes")
			breaks = health.BreaksPods
		default:
			effects = append(effects, "clients of node ports and load balancers cannot reach backends that are other nodes or outside hosts")
		}
	}
	return strings.Join(slices.Compact(effects), ", and "), breaks
}
