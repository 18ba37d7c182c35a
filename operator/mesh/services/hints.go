package services

import (
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// elsewhere is a hint that fits no node and no zone of this cluster.
const elsewhere = "peer.mesh.weir.net"

// hintKinds says which hints a cluster's backends have.
type hintKinds struct{ nodes, zones bool }

func (sh share) hintKinds() (kinds hintKinds) {
	for _, s := range sh.slices {
		for _, e := range s.Endpoints {
			hints := valueOf(e.Hints)
			kinds.nodes = kinds.nodes || len(hints.ForNodes) > 0
			kinds.zones = kinds.zones || len(hints.ForZones) > 0
		}
	}
	return kinds
}

// addTo gives these kinds to all backends of a copy. Load balancers ignore a kind that one ready backend lacks.
func (kinds hintKinds) addTo(s *discoveryv1.EndpointSlice) {
	if !kinds.nodes && !kinds.zones {
		return
	}

	for i, e := range s.Endpoints {
		hints := valueOf(e.Hints)
		if kinds.nodes {
			hints.ForNodes = []discoveryv1.ForNode{{Name: elsewhere}}
		}
		if kinds.zones && len(hints.ForZones) == 0 {
			hints.ForZones = []discoveryv1.ForZone{{Name: zoneOf(e)}}
		}
		s.Endpoints[i].Hints = &hints
	}
}

func zoneOf(e discoveryv1.Endpoint) string {
	if zone := valueOf(e.Zone); zone != "" && validation.IsValidLabelValue(zone) == nil {
		return zone
	}
	return elsewhere
}
