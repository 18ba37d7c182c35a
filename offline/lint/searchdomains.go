package lint

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// searchDomains notes the DNS rules for the cluster's resolver, if they allow no name of the cluster.
func (all effects) searchDomains(sp *policy.SelectorPolicy, lookups []types.NameMatch) {
	if slices.ContainsFunc(lookups, mayNameService) {
		return
	}
	for i := range sp.Egress.Rules {
		if r := &sp.Egress.Rules[i]; isDNS(r) && (r.Peers == nil || slices.ContainsFunc(r.Peers, selectsClusterDNS)) {
			all.of(r.Ref).noServices = true
		}
	}
}

// mayNameService is generous, because the cluster's domain is not known.
func mayNameService(m types.NameMatch) bool {
	parts := strings.Split(string(m), ".")
	last := parts[len(parts)-1]
	return last == "*" || last == "local" || slices.Contains(parts, "svc") || slices.Contains(parts, "cluster")
}

// selectsClusterDNS reports whether a peer selects the pods of a usual CoreDNS, in a cluster of any name.
func selectsClusterDNS(p types.Peer) bool {
	if p.Labels == nil {
		return policy.IsWildcard(p)
	}

	pod := labels.NewLabelArray(
		labels.New(labels.SourceK8s, "k8s-app", "kube-dns"),
		labels.New(labels.SourceK8s, labels.KeyPodNamespace, "kube-system"),
		labels.New(labels.SourceK8s, labels.KeyNamespaceName, "kube-system"),
	)
	return !slices.ContainsFunc(p.Labels.Requirements(), func(r labels.Requirement) bool {
		return r.Key != labels.KeyCluster && !labels.NewSelector(r).Matches(pod)
	})
}

func (l *linter) reportSearchDomains(p part, r *types.Rule, e *effect) {
	if e.noServices {
		l.report(p, SearchDomains, p.l7Path(r), `add matchPattern: "**.cluster.local"`,
			"the DNS rules refuse every name in the search domains of Kubernetes, so the pods resolve no Service, "+
				"and a lookup of a short outside name begins with denied queries")
	}
}
