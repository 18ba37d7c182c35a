package staged

import (
	"net/netip"
	"path"
	"slices"

	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
)

// exposed names the namespaces and workloads that all pods may call, for a user who has begun to isolate namespaces.
func (q Check) exposed(workloads []clauses.Workload) (list warnings.List) {
	policies := q.Staged.Policies
	if !slices.ContainsFunc(policies, pernamespace.IsPolicy) {
		return nil
	}

	levels := pernamespace.LevelsOf(policies)
	addrs := q.addrsByNamespace()
	named := map[string]bool{}
	for _, w := range workloads {
		namespace, name := path.Dir(w.Name), path.Base(w.Name)
		e, isOpen := pernamespace.Namespaces(q.Staged.Namespaces).ExposureOf(name, w.Labels, addrs[namespace], policies, q.Staged.Mode)
		if !isOpen || e.OnPurpose || named[e.String()] {
			continue
		}

		isSameRule := func(o pernamespace.Opening) bool { return o.Rule == e.Rule }
		switch {
		case e.Rule == nil && e.IsLeftOut:
			list.Add(warnings.LeftOpen, e.Subject())
		case e.Rule == nil:
			list.Add(warnings.NotIsolated, e.Subject())
		case slices.ContainsFunc(levels.Openings(w.Labels, policies), isSameRule): // untightened names it
			continue
		default:
			list.Add(warnings.OpenToAll, e.String())
		}
		named[e.String()] = true
	}
	return list
}

// addrsByNamespace returns those of the cluster's pods.
func (q Check) addrsByNamespace() map[string][]netip.Addr {
	addrs := map[string][]netip.Addr{}
	for _, pod := range q.Staged.Pods {
		addrs[pod.Namespace] = append(addrs[pod.Namespace], pod.Addrs...)
	}
	return addrs
}
