package ingest

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/policy/budget"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

// inForce returns the rules of a policy as the repository gets them.
func (ps *policies) inForce(id string) []*policytypes.Policy {
	if closed, isClosed := ps.closed[id]; isClosed {
		return closed
	}
	if p := ps.translated[id]; p != nil {
		return p.Policies
	}
	return nil
}

// movesPodPrefixes reports whether a change of a row gives a Node other pod prefixes.
func movesPodPrefixes(old, now any) bool {
	prefixes := func(row any) []netip.Prefix {
		if n, _ := row.(*workload.Node); n != nil {
			return n.PodCIDRs
		}
		return nil
	}
	return !slices.Equal(prefixes(old), prefixes(now))
}

// closeExcess gives the policies that do not fit their closed form. before has the former rules of the policies that
// may have changed, and gets those that are closed or opened.
func (ps *policies) closeExcess(before map[string][]*policytypes.Policy) {
	all := make(budget.Objects, len(ps.translated))
	for id, p := range ps.translated {
		all[id] = p.Policies
	}
	ps.isFarBelowLimits = ps.limits.FitsAnywhere(all)
	podPrefixes := slices.Clone(ps.podPrefixes)
	for _, n := range ps.references.Nodes {
		podPrefixes = append(podPrefixes, n.PodCIDRs...)
	}

	closed := budget.Objects{}
	for _, id := range ps.limits.Excess(all, podPrefixes) {
		closed[id] = budget.Closed(all[id])
	}

	for _, id := range slices.Concat(slices.Collect(maps.Keys(ps.closed)), slices.Collect(maps.Keys(closed))) {
		if _, isListed := before[id]; !isListed {
			before[id] = ps.inForce(id)
		}
	}
	ps.problems.changed = ps.problems.changed || len(ps.closed)+len(closed) > 0
	ps.closed = closed
}

// ClosedPolicies returns the entries of a WeirNode's spec.policies for the policies that do not fit. It takes the lock.
func (p *Pipeline) ClosedPolicies() map[string]string {
	p.Lock()
	defer p.Unlock()
	if p.disk == nil {
		return nil
	}
	return budget.Report(p.policies.closed)
}

// BudgetWarnings names the policies that are closed, because they would fill the maps of other namespaces.
func (p *Pipeline) BudgetWarnings() (out []health.Warning) {
	byNamespace := map[string][]string{}
	for _, closed := range p.policies.closed {
		resource := closed[0].Resource
		byNamespace[resource.Namespace] = append(byNamespace[resource.Namespace], resource.String())
	}

	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		names := slices.Sorted(slices.Values(byNamespace[namespace]))
		out = append(out, health.Warning{
			Subject: "namespace " + namespace,
			Breaks:  health.BreaksPods,
			Text: fmt.Sprintf("the CIDRs and DNS names of %s would fill the maps of other namespaces, so none of them is allowed, and a deny of CIDRs denies all",
				FirstOf(names)),
			Next: "put the CIDRs into a few rules and replace names by patterns, or raise policy-entries and ipcache-entries",
		})
	}
	return out
}
