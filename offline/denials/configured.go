package denials

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/types"
)

// PlanConfigured is Plan for the calls in the configuration of the workload, and in the routes that it serves. Tenants write that themselves, so only firm
// calls within its namespace get rules unasked. to names further destinations: Services as NAMESPACE/NAME, and outside hosts.
// With its port, a destination may also be that of a route or a monitor whose client is not known.
func (q Request) PlanConfigured(to []string) (Plan, error) {
	known := q.deployedWorkloads()
	client, err := known.find(q.For)
	if err != nil {
		return Plan{}, fmt.Errorf("--for: %w", err)
	}

	own := q.Cluster.CallsOf(client, q.Cluster.Connections(q.Record), to)
	for _, destination := range to {
		if !slices.ContainsFunc(own, func(c inventory.Call) bool { return c.IsNamed(destination) }) {
			return Plan{}, fmt.Errorf("--to: the configuration of %s does not name %q; leave out --to for a list of its denied calls", client, destination)
		}
	}

	var connections []*traffic.Connection
	calls := map[history.Key]inventory.Call{}
	examples := q.Cluster.NewExamples(q.Policies.Cluster)
	for _, call := range own {
		for _, c := range examples.Of(call) {
			if _, isRepeated := calls[c.Key]; !isRepeated {
				calls[c.Key] = call
				c.Outcomes[types.Egress] = history.Denied
				connections = append(connections, c)
			}
		}
	}

	// A rule for a name needs one for its lookup, and the workload may never have made any.
	var lookups []*traffic.Connection
	if len(own) > 0 {
		lookups = examples.LookupsFor(own[0])
	}

	p, err := q.newPlanner(known, slices.Concat(connections, lookups)...)
	if err != nil {
		return Plan{}, err
	}
	p.configured = calls

	judged, err := p.judge(connections, p.Policies)
	if err != nil {
		return Plan{}, err
	}
	return p.completeWithoutLeftovers(slices.DeleteFunc(judged, func(d denial) bool { return !p.mayAllow(d, to) }), nil)
}

func (q Request) deployedWorkloads() directory {
	known := newDirectory(&history.Record{}, cmp.Or(q.Options.Namespace, "default"))
	known.addMembers(q.Cluster)
	return known
}

// NamesConfiguredCalls reports whether To has destinations, and each is that of a call which PlanConfigured knows.
func (q Request) NamesConfiguredCalls() bool {
	client, err := q.deployedWorkloads().find(q.For)
	if err != nil || len(q.To) == 0 {
		return false
	}

	own := q.Cluster.CallsOf(client, q.Cluster.Connections(q.Record), q.To)
	return !slices.ContainsFunc(q.To, func(destination string) bool {
		return !slices.ContainsFunc(own, func(c inventory.Call) bool { return c.IsNamed(destination) })
	})
}

// mayAllow warns of a denied call that gets no rule.
func (p *planner) mayAllow(d denial, to []string) bool {
	call := p.configured[d.Key]
	isLocal := strings.HasPrefix(call.Service, p.workload.Namespace+"/")
	isNamed := slices.ContainsFunc(to, call.IsNamed)

	switch {
	case p.Dismiss:
		return isNamed
	case !p.lacksRule(d) && !d.verdict.NeedsName:
		return true
	case call.Host != "" && call.Port == 0:
		p.warn("%s gets no rule, because its port is not known; write the rule by hand", call.From(p.name(call.Client)))
	case isNamed, isLocal && !call.IsWeak:
		return true
	case !d.verdict.NeedsName && !p.passes(d):
		p.warn("%s gets no rule unless you give --to %s", call.From(p.name(call.Client)), call.Destination())
	}
	return false
}
