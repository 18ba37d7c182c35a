package mesh

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

const (
	// NamesNamespace has the NamesAnnotation.
	NamesNamespace = "kube-system"
	// NamesAnnotation lists the further names of the cluster, with commas.
	NamesAnnotation = "weir.dev/cluster-names"
	// PeerAnnotation of a WeirPeer has the name under which this cluster has joined that peer.
	PeerAnnotation = "weir.net/known-as"
)

// ParseNames returns the names of an annotation, sorted and each once.
func ParseNames(list string) []string {
	names := strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' || r == ' ' })
	return slices.Compact(slices.Sorted(names))
}

func namesCluster(r labels.Requirement) bool {
	return r.Key == labels.KeyCluster && !r.Operator.ComparesPart()
}

// Names reports whether a selector of a policy has the name of a cluster for which match is true.
func Names(p *types.Policy, match func(cluster string) bool) bool {
	has := func(s labels.Selector) bool {
		for r := range s.All() {
			if namesCluster(r) && slices.ContainsFunc(r.Values, match) {
				return true
			}
		}
		return false
	}

	return has(p.Subject) || slices.ContainsFunc(p.Rules, func(r types.Rule) bool {
		return slices.ContainsFunc(r.Peers, func(peer types.Peer) bool { return peer.Labels != nil && has(*peer.Labels) })
	})
}

// ResolveNames returns the policies with the cluster's own name in place of its further ones. It changes none in place.
func ResolveNames(policies []*types.Policy, own string, further ...string) []*types.Policy {
	isFurther := func(name string) bool { return slices.Contains(further, name) }
	rename := func(name string) string {
		if isFurther(name) {
			return own
		}
		return name
	}

	out := slices.Clone(policies)
	for i, p := range out {
		if Names(p, isFurther) {
			out[i] = Rename(*p, rename)
		}
	}
	return out
}

// Rename returns a copy of a policy and its rules with other names for the clusters.
func Rename(p types.Policy, rename func(cluster string) string) *types.Policy {
	p.Subject = renameIn(p.Subject, rename)
	p.Rules = slices.Clone(p.Rules)
	for i := range p.Rules {
		r := &p.Rules[i]
		r.Peers = slices.Clone(r.Peers)
		for j, peer := range r.Peers {
			if peer.Labels != nil {
				r.Peers[j].Labels = new(renameIn(*peer.Labels, rename))
			}
		}
	}
	return &p
}

func renameIn(s labels.Selector, rename func(string) string) labels.Selector {
	all := s.Requirements()
	for i, r := range all {
		if !namesCluster(r) {
			continue
		}
		all[i].Values = slices.Clone(r.Values)
		for j, name := range r.Values {
			all[i].Values[j] = rename(name)
		}
	}
	return labels.NewSelector(all...)
}
