package lint

import (
	"github.com/weirnet/weir/pkg/policy/target"
)

// clusterNames finds the names of toFQDNs that lead to pods, which no name matches.
func (l *linter) clusterNames(p part) {
	catalog := target.Catalog{Services: l.world.Services}
	for _, r := range p.rules {
		for i, peer := range r.Peers {
			if s := catalog.ServiceWithPods(string(peer.Name)); s != nil {
				l.report(p, CIDROfPods, p.peerPath(r, i), "allow the Service with toServices, or its pods with toEndpoints",
					"%s leads to the pods of the Service %s, but toFQDNs matches only addresses outside the cluster", peer.Name, s.Key())
			}
		}
	}
}
