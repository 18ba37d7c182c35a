package suggest

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// calicoReferences returns the cluster's network sets and tiers.
func (m *maker) calicoReferences() *k8s.References {
	known := &calico.References{}
	for _, o := range m.inventory.Calico() {
		known.Add(o.Value)
	}
	return &k8s.References{Calico: known}
}

// calicoPolicies returns those of the cluster.
func (m *maker) calicoPolicies() []k8s.Object {
	return slices.DeleteFunc(slices.Clone(m.inventory.Calico()), func(o k8s.Object) bool {
		_, isPolicy := o.Value.(*calico.Policy)
		return !isPolicy
	})
}

// listCalico names Calico's policies for the workloads. A suggestion never relies on them, because an agent does not
// enforce them.
func (m *maker) listCalico() []string {
	names := map[string]bool{}
	for _, w := range m.groups {
		for _, p := range m.policiesOf(w) {
			if p.Order != nil && m.covers(w.namespace) {
				names[fmt.Sprintf("%s (tier %s, %s)", p.Resource, p.Order.Tier, p.Order.PolicyText())] = true
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{"what Calico allows before it asks the suggested policies, which have the order 1000 in its tier default; see " +
		some(slices.Sorted(maps.Keys(names)), 10)}
}
