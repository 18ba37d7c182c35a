package simulate

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// entityWorld is the peer that only the entity world has, beside one for each address family.
var entityWorld = labels.NewSelector(labels.Requirement{Source: labels.SourceReserved, Key: labels.NameWorld, Operator: labels.Exists})

// isWithin reports whether the peer b selects all that a selects, in any cluster. In doubt it says no.
func isWithin(a, b types.Peer) bool {
	switch {
	case policy.IsWildcard(b):
		return true
	case b.CIDR != nil:
		return a.CIDR != nil && isBlockWithin(a.CIDR, b.CIDR)
	case b.Labels == nil:
		return false
	case a.CIDR != nil:
		return b.Labels.Key() == entityWorld.Key() && !a.CIDR.MatchesInside()
	}
	return a.Labels != nil && isNarrower(*a.Labels, *b.Labels)
}

// isBlockWithin reports whether b has all addresses of a.
func isBlockWithin(a, b *types.CIDRPeer) bool {
	if !covers(b.Prefix, a.Prefix) || (a.MatchesInside() && !b.MatchesInside()) {
		return false
	}

	for _, hole := range b.Except {
		isLeftOut := slices.ContainsFunc(a.Except, func(own netip.Prefix) bool { return covers(own, hole) })
		if hole.Overlaps(a.Prefix) && !isLeftOut {
			return false
		}
	}
	return true
}

func covers(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// isNarrower reports whether each requirement of b follows from one of a.
func isNarrower(a, b labels.Selector) bool {
	own := a.Requirements()
	for wanted := range b.All() {
		if !slices.ContainsFunc(own, func(r labels.Requirement) bool { return implies(r, wanted) }) {
			return false
		}
	}
	return true
}

// implies reports whether labels that meet a also meet b.
func implies(a, b labels.Requirement) bool {
	a, b = byNamespaceKey(a), byNamespaceKey(b)
	switch {
	case a.Source != b.Source || a.Key != b.Key:
		return false
	case a.Operator != b.Operator:
		return a.Operator == labels.In && b.Operator == labels.Exists
	case a.Operator == labels.NotIn:
		return hasAll(a.Values, b.Values)
	case a.Operator == labels.In:
		return hasAll(b.Values, a.Values)
	}
	return slices.Equal(a.Values, b.Values)
}

// byNamespaceKey gives one form to all requirements on the name of the namespace, which every pod has in two labels.
func byNamespaceKey(r labels.Requirement) labels.Requirement {
	isName := r.Key == labels.KeyPodNamespace || r.Key == labels.KeyNamespaceName
	if isName && (r.Source == labels.SourceK8s || r.Source == labels.SourceAny) {
		r.Source, r.Key = labels.SourceK8s, labels.KeyPodNamespace
	}
	return r
}

func hasAll(values, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(v string) bool { return !slices.Contains(values, v) })
}
