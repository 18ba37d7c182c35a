package k8s

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

var clusterNamesUse = Use{Kind: "Namespace", Name: mesh.NamesNamespace}

// resolveClusterNames lets the joined names of the cluster select its own pods.
func (t *translator) resolveClusterNames(policies []*types.Policy) []*types.Policy {
	isOther := func(name string) bool { return name != t.cluster }
	namesOther := func(p *types.Policy) bool { return mesh.Names(p, isOther) }
	if t.cluster == "" || len(t.errs) > 0 || !slices.ContainsFunc(policies, namesOther) {
		return policies
	}

	t.uses[clusterNamesUse] = true
	return mesh.ResolveNames(policies, t.cluster, t.refs.ClusterNames...)
}

// RefuseHiddenPeerLabels finds the selectors for pods of other clusters that name a label which the
// filter leaves out. A policy makes such a label count in its own cluster, but a peer's pods arrive
// without it, so the selector cannot tell them apart.
//
// Each stays in force for the own cluster. For the others it allows no pod, and denies all that it might
// select. Missing gets a note. The policy as a whole is not refused, because it may be older than the mesh.
func (tr *Translation) RefuseHiddenPeerLabels(o *Object, cluster string, filter *labels.Filter) {
	if cluster == "" || filter == nil {
		return
	}

	for _, p := range tr.Policies {
		var denies []types.Rule
		for i := range p.Rules {
			r := &p.Rules[i]
			doubtful, keys := limitToCluster(r, cluster, filter)
			if len(keys) == 0 {
				continue
			}

			result := "allows none of them"
			if r.Verdict != types.Allow { // after a pass, a weaker rule could allow them
				deny := *r
				deny.Verdict, deny.Peers = types.Deny, doubtful
				denies = append(denies, deny)
				result = "denies them whatever that label is"
			}
			tr.Missing = append(tr.Missing, o.diagnosed(rulePath(r.Ref), diagnosis.Parts{
				Cause: fmt.Sprintf("selects pods of other clusters by the label %s, which identities leave out, so it %s", clip(keys[0]), result),
				Fix:   "add the label to the setting labels in all clusters",
			}))
		}
		p.Rules = append(p.Rules, denies...)
	}
}

// limitToCluster changes the selectors of a rule that need hidden keys in other clusters. It returns
// these keys, and selectors for the pods that the rule may have lost.
func limitToCluster(r *types.Rule, cluster string, filter *labels.Filter) (doubtful []types.Peer, keys []string) {
	own := labels.Requirement{Source: labels.SourceK8s, Key: labels.KeyCluster, Operator: labels.In, Values: []string{cluster}}
	others := own
	others.Operator = labels.NotIn

	for i, peer := range r.Peers {
		if peer.Labels == nil || !reachesOtherClusters(*peer.Labels, cluster) {
			continue
		}
		hidden := filter.Hidden(*peer.Labels)
		if len(hidden) == 0 {
			continue
		}

		visible := slices.DeleteFunc(peer.Labels.Requirements(), func(q labels.Requirement) bool { return slices.Contains(hidden, q.Key) })
		doubtful = append(doubtful, types.Peer{Labels: new(labels.NewSelector(visible...).With(others))})
		keys = append(keys, hidden...)

		r.Peers = slices.Clone(r.Peers) // the rules of one element share them
		r.Peers[i].Labels = new(peer.Labels.With(own))
	}
	return doubtful, keys
}

// reachesOtherClusters reports whether a selector may match a pod of a peer.
func reachesOtherClusters(s labels.Selector, cluster string) bool {
	for r := range s.All() {
		onlyOwn := r.Operator == labels.In && !slices.ContainsFunc(r.Values, func(name string) bool { return name != cluster })
		if (r.Key == labels.KeyCluster && onlyOwn) || (r.Source == labels.SourceReserved && demands(r)) {
			return false
		}
	}
	return true
}

// rulePath returns the path of a rule in its object, such as spec.ingress[0].
func rulePath(ref types.RuleRef) string {
	if strings.HasPrefix(ref.Section, "specs[") {
		return element(ref.Section, ref.Index)
	}
	return element("spec."+ref.Section, ref.Index)
}
