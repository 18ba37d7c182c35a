package clauses

import (
	"cmp"
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// Set is some clauses that others are compared with.
type Set struct {
	Clauses []Clause
	// Pods may be nil. A selector also covers another if it matches all of these that the other does, and there is one.
	Pods []labels.LabelArray
}

// Uncovered returns the clauses of which no single one of the set says as much or more.
func (s Set) Uncovered(all []Clause) []Clause {
	reworded := Without(all, s.Clauses)
	if len(reworded) == 0 {
		return reworded
	}

	x := newIndex(s.Clauses)
	return slices.DeleteFunc(reworded, func(narrow Clause) bool {
		covers := func(wide Clause) bool { return s.covers(wide, narrow) }
		if x.has(x.WiderCandidates(narrow.Policy.Subject), covers) {
			return true
		}

		// A subject that covers the clause only by the known pods matches each of them, so also the first.
		first := slices.IndexFunc(s.Pods, narrow.Policy.Subject.Matches)
		return first >= 0 && x.has(x.Candidates(s.Pods[first]), covers)
	})
}

// CoversFor reports whether a clause of the set says as much for one pod, whichever other pods the two select.
func (s Set) CoversFor(pod labels.LabelArray, narrow Clause) bool {
	return slices.ContainsFunc(s.Clauses, func(wide Clause) bool {
		return coversTraffic(wide, narrow) && wide.Policy.Selects(pod) && s.coversPeer(wide.Peer, narrow.Peer)
	})
}

func (s Set) covers(wide, narrow Clause) bool {
	return coversTraffic(wide, narrow) && s.coversSelector(wide.Policy.Subject, narrow.Policy.Subject) && s.coversPeer(wide.Peer, narrow.Peer)
}

// coversTraffic compares all but the two ends.
func coversTraffic(wide, narrow Clause) bool {
	return wide.effect() == narrow.effect() && coversPort(wide.Port, narrow.Port) && coversRequest(wide, narrow)
}

func coversPort(wide, narrow *types.Port) bool {
	switch {
	case wide == nil || wide.Proto == wtypes.ProtoAny:
		return true
	case narrow == nil || narrow.Proto != wide.Proto:
		return false
	case *wide == types.Port{Proto: wide.Proto}:
		return true
	case wide.Name != "" || narrow.Name != "" || wide.ICMPType || narrow.ICMPType:
		return *wide == *narrow
	}
	return wide.Port <= narrow.Port && cmp.Or(narrow.End, narrow.Port) <= cmp.Or(wide.End, wide.Port)
}

func coversRequest(wide, narrow Clause) bool {
	parser := wide.parser()
	switch {
	case parser == types.ParserNone:
		return true
	case parser == types.ParserDNS && wide.Request == string(types.AnyName):
		return true
	case parser != narrow.parser():
		return false
	case wide.Request == narrow.Request:
		return true
	case parser == types.ParserHTTP:
		return wide.Request == types.HTTPMatch{}.String()
	}
	return types.NameMatch(wide.Request).Matches(types.NameMatch(narrow.Request).Example())
}

func (s Set) coversPeer(wide, narrow *types.Peer) bool {
	switch {
	case wide == nil || wide.Entity != "":
		return true
	case narrow == nil || narrow.Entity != "":
		return false
	case wide.CIDR != nil:
		return narrow.CIDR != nil && coversBlock(wide.CIDR, narrow.CIDR)
	case wide.Name != "":
		return narrow.Name != "" && wide.Name.Matches(narrow.Name.Example())
	case narrow.Name != "":
		return wide.Labels.Matches(outside(netip.IPv4Unspecified()))
	case narrow.CIDR != nil:
		return !narrow.CIDR.MatchesInside() && wide.Labels.Matches(outside(narrow.CIDR.Prefix.Addr()))
	}
	return s.coversSelector(*wide.Labels, *narrow.Labels)
}

// outside returns the labels that all outside addresses of a family have.
func outside(family netip.Addr) labels.LabelArray { return types.NameLabels(family, nil) }

func coversBlock(wide, narrow *types.CIDRPeer) bool {
	if !contains(wide.Prefix, narrow.Prefix) || (narrow.Pods && !wide.Pods) {
		return false
	}

	for _, hole := range wide.Except {
		sharesHole := slices.ContainsFunc(narrow.Except, func(own netip.Prefix) bool { return contains(own, hole) })
		if hole.Overlaps(narrow.Prefix) && !sharesHole {
			return false
		}
	}
	return true
}

func contains(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

func (s Set) coversSelector(wide, narrow labels.Selector) bool {
	if Implies(narrow, wide) {
		return true
	}

	found := false
	for _, pod := range s.Pods {
		if !narrow.Matches(pod) {
			continue
		}
		if !wide.Matches(pod) {
			return false
		}
		found = true
	}
	return found
}

// Implies reports whether the second selector matches whatever the first does.
func Implies(narrow, wide labels.Selector) bool {
	for wanted := range wide.All() {
		isMet := false
		for given := range narrow.All() {
			isMet = isMet || (sameLabel(given, wanted) && impliesRequirement(given, wanted))
		}
		if !isMet {
			return false
		}
	}
	return true
}

// sameLabel bridges the dialects: a NetworkPolicy names the source k8s, and the cilium.io kinds usually none.
func sameLabel(a, b labels.Requirement) bool {
	isOfPod := func(r labels.Requirement) bool { return r.Source == labels.SourceK8s || r.Source == labels.SourceAny }
	sameKey := a.Key == b.Key || (isNamespace(a) && isNamespace(b))
	return sameKey && (a.Source == b.Source || (isOfPod(a) && isOfPod(b)))
}

func impliesRequirement(given, wanted labels.Requirement) bool {
	switch given.Operator {
	case labels.In:
		return !slices.ContainsFunc(given.Values, func(value string) bool { return !wanted.Accepts(value, true) })
	case labels.DoesNotExist:
		return wanted.Accepts("", false)
	}
	return given.Operator == wanted.Operator && slices.Equal(given.Values, wanted.Values)
}

// Expression returns a requirement on a pod's labels as a policy has it.
func Expression(r labels.Requirement) metav1.LabelSelectorRequirement {
	operators := map[labels.Operator]metav1.LabelSelectorOperator{
		labels.In:           metav1.LabelSelectorOpIn,
		labels.NotIn:        metav1.LabelSelectorOpNotIn,
		labels.Exists:       metav1.LabelSelectorOpExists,
		labels.DoesNotExist: metav1.LabelSelectorOpDoesNotExist,
	}
	return metav1.LabelSelectorRequirement{Key: r.Key, Operator: operators[r.Operator], Values: r.Values}
}

// MayOverlap reports whether a pod may match both selectors. In doubt it is true.
func MayOverlap(a, b labels.Selector) bool {
	excludes := func(one, other labels.Requirement) bool {
		if one.Operator == labels.DoesNotExist {
			return !other.Accepts("", false)
		}
		return one.Operator == labels.In && !slices.ContainsFunc(one.Values, func(value string) bool { return other.Accepts(value, true) })
	}

	for first := range a.All() {
		for second := range b.All() {
			if sameLabel(first, second) && (excludes(first, second) || excludes(second, first)) {
				return false
			}
		}
	}
	return true
}
