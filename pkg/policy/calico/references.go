package calico

import (
	"maps"
	"net/netip"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// References holds what the translation of a policy needs besides Services. The zero value has only the built-in tiers.
type References struct {
	Input
	Namespaces map[string]map[string]string // their labels, which their sets inherit

	tiers map[string]*Tier
	sets  []*Set
}

// MaxTiers is the most Tier objects of one input. The precedence of a rule has seven bits for its tier.
const MaxTiers = 100

// builtInTiers exist in every cluster, and their objects do not count. Calico 3.29 to 3.31 has the longer names.
var builtInTiers = map[string]types.Order{
	types.DefaultOrder.Tier:      types.DefaultOrder,
	types.AdminOrder.Tier:        types.AdminOrder,
	types.BaselineOrder.Tier:     types.BaselineOrder,
	"adminnetworkpolicy":         types.AdminOrder,
	"baselineadminnetworkpolicy": types.BaselineOrder,
}

// Add takes a *Set or a *Tier, and ignores other objects. It reports false if there are too many tiers.
func (r *References) Add(object any) bool {
	switch v := object.(type) {
	case *Set:
		r.sets = append(r.sets, v)
	case *Tier:
		if len(r.tiers) == MaxTiers {
			return false
		}
		if r.tiers == nil {
			r.tiers = map[string]*Tier{}
		}
		r.tiers[v.Name] = v
	}
	return true
}

// OrderOf returns the place of a policy; false if its tier is not known.
func (r *References) OrderOf(s *PolicySpec) (types.Order, bool) {
	order, known := builtInTiers[s.Tier]
	switch tier := r.tiers[s.Tier]; {
	case s.Tier == "":
		order = types.DefaultOrder
	case known:
	case tier != nil:
		order = types.Order{Tier: tier.Name, TierOrder: orLast(tier.Spec.Order), EndPasses: tier.Spec.DefaultAction == Pass}
	default:
		return order, false
	}

	order.Policy = orLast(s.Order)
	return order, true
}

func orLast(order *float64) float64 {
	if order == nil {
		return types.NoOrder
	}
	return *order
}

// Blocks returns the addresses of the sets that a selector matches, and the number of these sets.
func (r *References) Blocks(s Selector) (blocks []netip.Prefix, sets int) {
	for _, set := range r.sets {
		if s.Matches(r.labelsOf(set)) {
			blocks = append(blocks, set.Blocks...)
			sets++
		}
	}
	return blocks, sets
}

func (r *References) labelsOf(set *Set) map[string]string {
	if set.Namespace == "" {
		return set.Labels
	}

	all := map[string]string{}
	for key, value := range r.Namespaces[set.Namespace] {
		all[namespacePrefix+key] = value
	}
	maps.Copy(all, set.Labels)
	for _, key := range []string{keyNamespace, namespacePrefix + keyName, namespacePrefix + labels.NamespaceName} {
		all[key] = set.Namespace
	}
	return all
}
