package amend

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

// UnknownNamespace is the namespace to give to objects that name none. Nothing in it is gone, and its pods may be in any namespace.
const UnknownNamespace = "namespace-not-given"

// Census has all known pods of a cluster.
type Census struct {
	cluster    string
	namespaces map[string]bool                // that exist
	pods       map[string][]labels.LabelArray // by namespace
}

// NewCensus takes the namespaces and pods of a sketch, the members of a cluster, and the pods of a record.
func NewCensus(s simulate.Sketch, cluster *inventory.Inventory, recorded []labels.LabelArray) *Census {
	c := &Census{cluster: s.Cluster, namespaces: map[string]bool{}, pods: map[string][]labels.LabelArray{}}
	add := func(namespace string, podLabels map[string]string) {
		c.namespaces[namespace] = true
		c.pods[namespace] = append(c.pods[namespace], labels.PodLabels(labels.Pod{Labels: podLabels}))
	}

	for namespace := range s.Namespaces {
		c.namespaces[namespace] = true
	}
	for _, p := range s.Pods {
		add(p.Namespace, p.Labels)
	}
	for _, p := range s.HostPods {
		add(p.Namespace, p.Labels)
	}
	for _, namespace := range cluster.Namespaces() {
		for _, m := range cluster.Members(namespace) {
			add(namespace, m.Labels)
		}
	}

	for _, pod := range recorded {
		namespace, _ := pod.Get(labels.SourceK8s, labels.KeyPodNamespace)
		c.pods[namespace] = append(c.pods[namespace], pod)
	}
	return c
}

// With returns a census that also has the pods that some files deploy.
func (c *Census) With(pods []*workload.Pod) *Census {
	more := &Census{cluster: c.cluster, namespaces: maps.Clone(c.namespaces), pods: maps.Clone(c.pods)}
	for _, p := range pods {
		own := map[string]string{}
		for _, l := range p.Labels {
			own[l.Key] = l.Value
		}

		more.namespaces[p.Namespace] = true
		more.pods[p.Namespace] = append(slices.Clip(more.pods[p.Namespace]), labels.PodLabels(labels.Pod{Labels: own}))
	}
	return more
}

// HasNamespace reports whether a namespace exists.
func (c *Census) HasNamespace(namespace string) bool { return c.namespaces[namespace] }

// IsObsolete reports whether the pods that a policy was written for are gone. A clusterwide policy may be meant for pods
// that come later, so it always stays. So does a user's policy that denies or only isolates, unless its namespace is
// deleted.
func (c *Census) IsObsolete(p *types.Policy) bool {
	denies := slices.ContainsFunc(p.Rules, func(r types.Rule) bool { return r.Verdict != types.Allow })
	onlyRestricts := denies || !slices.ContainsFunc(clauses.Of(p), clauses.Clause.Allows)
	if p.Resource.Namespace == "" || p.Resource.Namespace == UnknownNamespace {
		return false
	}
	if onlyRestricts && !isSuggested(p) && c.namespaces[p.Resource.Namespace] {
		return false
	}

	// No policy can be applied in a deleted namespace.
	isOrphan := !c.namespaces[p.Resource.Namespace] && p.Order == nil
	return isOrphan || c.isGone(p.Subject, p)
}

// IsGone reports whether a peer of a policy is a workload that is gone. The cluster's name servers never are.
func (c *Census) IsGone(peer types.Peer, p *types.Policy) bool {
	return peer.Labels != nil && !namesDNS(*peer.Labels) && c.isGone(*peer.Labels, p)
}

func namesDNS(s labels.Selector) bool {
	return slices.ContainsFunc(s.Requirements(), func(r labels.Requirement) bool {
		return r.Key == "k8s-app" && (slices.Contains(r.Values, "kube-dns") || slices.Contains(r.Values, "node-local-dns"))
	})
}

func isSuggested(p *types.Policy) bool { return strings.HasPrefix(p.Resource.Name, proposal.Prefix) }

func (c *Census) isGone(s labels.Selector, p *types.Policy) bool {
	namespace := clauses.Namespace(s)
	if namespace == "" || namespace == UnknownNamespace || p.Order != nil {
		return false
	}

	var plain, naming []labels.Requirement
	for r := range s.All() {
		if r.Key == labels.KeyCluster && (r.Operator != labels.In || !slices.Equal(r.Values, []string{c.cluster})) {
			return false
		}
		if isPlain(r) {
			plain = append(plain, r)
		}
		if isPlain(r) && inventory.IsNamingKey(r.Key) {
			naming = append(naming, r)
		}
	}

	if !c.namespaces[namespace] { // whatever the record has of its pods, a new namespace of that name must not get their rights
		return true
	}
	if naming == nil && isSuggested(p) { // its selectors are those of workloads, whatever their labels are called
		naming = plain
	}
	matches := labels.NewSelector(naming...).Matches
	return naming != nil && !slices.ContainsFunc(c.pods[namespace], matches) && !slices.ContainsFunc(c.pods[UnknownNamespace], matches)
}

// isPlain reports whether a requirement asks for a label that templates, pods and records all have.
func isPlain(r labels.Requirement) bool {
	return r.Operator == labels.In && !history.IsDerivedKey(r.Key) && !history.IsReleaseKey(r.Key) && !history.IsJobKey(r.Key)
}

// Gone names the workloads that are gone, and that some policies still select or allow.
func (c *Census) Gone(policies []*types.Policy) (names []string) {
	for _, p := range policies {
		if c.IsObsolete(p) {
			names = append(names, clauses.Describe(p.Subject))
		}
		for _, clause := range clauses.Of(p) {
			if clause.Allows() && clause.Peer != nil && c.IsGone(*clause.Peer, p) {
				names = append(names, clauses.Describe(*clause.Peer.Labels))
			}
		}
	}

	slices.Sort(names)
	return slices.Compact(names)
}
