package services

import (
	"maps"
	"slices"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/weirnet/weir/pkg/mesh/servicemark"
)

// maxWithheld keeps the annotation far below the limit of the API server.
const maxWithheld = 1000

// withheldHostnames returns the names that earlier plans have withheld, by Service.
func withheldHostnames(all []*discoveryv1.EndpointSlice) map[Key][]string {
	out := map[Key][]string{}
	for _, s := range all {
		if s.Labels[servicemark.Label] == servicemark.Global {
			key := Key{Namespace: s.Namespace, Name: s.Labels[discoveryv1.LabelServiceName]}
			out[key] = slices.AppendSeq(out[key], maps.Keys(servicemark.Listed(s.Annotations, servicemark.WithheldAnnotation)))
		}
	}
	return out
}

// withholdHostnames takes the names that two clusters have from the peers' backends, so db-0.db.shop.svc stays the
// local pod. The copies remember these names: while that pod restarts, its clients must not reach another database.
func withholdHostnames(own share, peers []share, earlier []string) {
	withheld := slices.Clone(earlier)
	firstCluster := map[string]int{}
	for cluster, sh := range append([]share{own}, peers...) {
		for _, name := range sh.hostnames() {
			if first, taken := firstCluster[name]; !taken {
				firstCluster[name] = cluster
			} else if first != cluster {
				withheld = append(withheld, name)
			}
		}
	}
	slices.Sort(withheld)
	withheld = slices.Compact(withheld)

	for _, sh := range peers {
		for _, s := range sh.slices {
			annotate(s, servicemark.WithheldAnnotation, withheld[:min(len(withheld), maxWithheld)])
			for i, e := range s.Endpoints {
				if _, found := slices.BinarySearch(withheld, valueOf(e.Hostname)); found {
					s.Endpoints[i].Hostname = nil
				}
			}
		}
	}
}

func (sh share) hostnames() (names []string) {
	for _, s := range sh.slices {
		for _, e := range s.Endpoints {
			if e.Hostname != nil {
				names = append(names, *e.Hostname)
			}
		}
	}
	return names
}
