package upkeep

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/datapath/filter"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/health"
)

// Forward warns of chains in the node's packet filter that drop forwarded packets of
// pods. With accept it inserts rules there that accept these packets; without it, it
// removes such rules of an earlier start.
func Forward(pools []Pool, accept bool) Step { return ForwardWith(pools, accept, Transit{}) }

// Transit is what a node forwards beside the packets of its own pods.
type Transit struct {
	EgressDevice string // empty: the egress gateway is off
	// RemotePods returns the prefixes of other nodes, to which it forwards the clients of node ports; nil: it forwards none.
	RemotePods func() []netip.Prefix
	// OtherPods is the same for any node; nil: there are no other nodes.
	OtherPods func() []netip.Prefix
}

func (t Transit) otherPods() []netip.Prefix {
	switch {
	case t.RemotePods != nil:
		return t.RemotePods()
	case t.OtherPods != nil:
		return t.OtherPods()
	}
	return nil
}

// ForwardWith is like Forward, and also covers the transit.
func ForwardWith(pools []Pool, accept bool, transit Transit) Step {
	const code = "packet-filter"
	look := func(ctx context.Context) (filter.State, error) {
		s, err := filter.Look(ctx, prefixes(pools), link.HostPrefix)
		if transit.RemotePods != nil {
			s = s.WithNodePorts()
		}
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
			if err != nil {
				// A packet filter that cannot be read must not stop the agent.
				r.Warnings = append(r.Warnings, health.Warning{Code: code, Text: "cannot find out whether the node's packet filter drops forwarded packets: " + err.Error(), Next: "nft list chains; iptables -S FORWARD"})
				return r, nil
			}
			if s.Unseen != "" {
				r.Warnings = append(r.Warnings, health.Warning{Code: code, Text: "cannot find out whether the node's packet filter drops forwarded packets: " + s.Unseen, Next: "on the host: iptables-legacy -S FORWARD"})
			}
			if accept {
				made, err := filter.Keep(ctx, s)
				for _, m := range made {
					whose := cmp.Or(m.Device, m.Prefix.String())
					if m.NodePorts {
						whose = "node ports"
					}
					r.Note(FilterRules, "%s had no rule that accepts forwarded packets of %s", m.Chain, whose)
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
			}
			if err := filter.Withdraw(ctx, s); err != nil {
				return r, err
			}
			r.Warnings = append(r.Warnings, transit.dropping(code, s, s.Missing, "")...)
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
				out = append(out, "rule of "+r.Chain.String()+", made by: "+r.Command())
			}
			return out, err
		}}
}

// dropping is a warning for each chain, with the commands that help.
func (t Transit) dropping(code string, s filter.State, missing []filter.Rule, more string) []health.Warning {
	var out []health.Warning
	commands := map[filter.Chain][]string{}
	var order []filter.Chain
	for _, r := range missing {
		if commands[r.Chain] == nil {
			order = append(order, r.Chain)
		}
		commands[r.Chain] = append(commands[r.Chain], r.Command())
	}
	for _, c := range order {
		effect, breaks := t.effect(s, c, missing)
		text := fmt.Sprintf("%s drops forwarded packets (by its %s), so %s", c, c.Drops, effect)
		if more != "" {
			text += "; " + more
		}
		next := strings.Join(commands[c], "; ")
		if c.Writable() {
			next += " (or start the agent with --accept-forward, which keeps these rules)"
		} else {
			next += " (on the host, whose firewall must also keep them across boots; --accept-forward cannot set these rules, because the agent has no " + c.Tool + ")"
		}
		out = append(out, health.Warning{Code: code, Subject: c.String(), Breaks: breaks, Text: text, Next: next})
	}
	return out
}

// effect says what fails because a chain lacks its rules.
func (t Transit) effect(s filter.State, c filter.Chain, missing []filter.Rule) (string, health.Breaks) {
	var effects []string
	breaks := health.BreaksNothing
	for _, r := range missing {
		switch {
		case r.Chain != c:
		case r.Prefix.IsValid() && s.PassesCallsFrom(c, append(t.otherPods(), r.Prefix)):
			effects = append(effects, "hosts outside the cluster cannot open connections to the addresses of pods")
		case r.Prefix.IsValid():
			return "pods and hosts outside the node cannot reach each other", health.BreaksPods
		case r.Device != "":
			effects = append(effects, "the node cannot be an egress gateway for the pods of other nodes")
		case slices.ContainsFunc(missing, func(m filter.Rule) bool { return m.Chain == c && m.Prefix.IsValid() }):
			return "clients of node ports and load balancers cannot reach their backends", health.BreaksPods
		case slices.ContainsFunc(t.RemotePods(), func(p netip.Prefix) bool { return s.Drops(c, p) }):
			effects = append(effects, "clients of node ports and load balancers cannot reach backends on other nodes")
			breaks = health.BreaksPods
		default:
			effects = append(effects, "clients of node ports and load balancers cannot reach backends that are other nodes or outside hosts")
		}
	}
	return strings.Join(slices.Compact(effects), ", and "), breaks
}
