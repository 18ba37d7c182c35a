package lint

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

// clusterNames finds the names of toFQDNs that lead to pods, which no name matches.
func (l *linter) clusterNames(p part) {
	for _, r := range p.rules {
		for i, peer := range r.Peers {
			if key := l.serviceMeantBy(peer.Name); key != "" {
				l.report(p, CIDROfPods, p.peerPath(r, i), "allow the Service with toServices, or its pods with toEndpoints",
					"%s stands for the pods of the Service %s, but toFQDNs matches only addresses outside the cluster", peer.Name, key)
			}
		}
	}
}

// serviceMeantBy returns the first Service with pods that a name or a pattern stands for, or "".
func (l *linter) serviceMeantBy(m types.NameMatch) string {
	if s := workload.ParseServiceName(string(m)).Among(l.world.Services); s.LeadsToPods() {
		return s.Key()
	}
	if !m.IsPattern() || !strings.HasSuffix(string(m), "."+workload.ClusterDomain) {
		return ""
	}

	for _, key := range slices.Sorted(maps.Keys(l.world.Services)) {
		s := l.world.Services[key]
		name := workload.ServiceName{Service: s.Name, Namespace: s.Namespace}.Full()

		// People expect *.svc.cluster.local to cover the names below it, although * matches no dot.
		coversName := m.Matches(name) || strings.HasSuffix(name, strings.TrimPrefix(string(m), "*"))
		if coversName && s.LeadsToPods() {
			return key
		}
	}
	return ""
}
