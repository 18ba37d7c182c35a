package services

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
)

// rank orders the clusters of a Service. Ready backends put those of a later rank on standby.
type rank int

const (
	rankPreferred rank = iota
	rankOrdinary
	rankStale   // its backends probably work, but the list may be outdated
	rankDoubted // see Doubt
	rankSilent
)

func (p *Peer) rank() rank {
	switch {
	case p.Probe != meshapi.Answering:
		return rankSilent
	case p.Peer.Status.KnownAs == "":
		// It has not joined back, so it has no route to the pods here. With native routing it still answers probes.
		return rankSilent
	case p.Stale:
		return rankStale
	}
	return rankOrdinary
}

// share is what one cluster adds to a Service.
type share struct {
	rank   rank
	peer   *Peer // nil for this cluster
	slices []*discoveryv1.EndpointSlice

	publishNotReady bool // its members have DNS names in any state
}

func (sh share) rankOf(s *discoveryv1.EndpointSlice, e discoveryv1.Endpoint) rank {
	if sh.peer == nil {
		return sh.rank
	}

	switch addr := copiedAddress(e); {
	case sh.peer.addresses().silent.Contains(addr):
		return rankSilent
	case sh.peer.doubtOf(s, addr) != "":
		return max(sh.rank, rankDoubted)
	}
	return sh.rank
}

// frontend is what a slice serves: a port in a family.
type frontend struct {
	family   discoveryv1.AddressType
	port     string
	protocol corev1.Protocol
}

func frontendsOf(s *discoveryv1.EndpointSlice) (out []frontend) {
	if _, headless := s.Labels[corev1.IsHeadlessService]; headless { // DNS gives addresses without ports
		return []frontend{{family: s.AddressType}}
	}
	for _, p := range s.Ports {
		out = append(out, frontend{s.AddressType, valueOf(p.Name), protocolOf(p)})
	}
	return out
}

func protocolOf(p discoveryv1.EndpointPort) corev1.Protocol {
	return cmp.Or(valueOf(p.Protocol), corev1.ProtocolTCP)
}

// addShares adds the slices of the peers. It puts a backend on standby if each of its frontends has a ready backend
// of an earlier rank. own must have the first rank, and is not changed.
func (p *Plan) addShares(own share, peers []share) {
	best := map[frontend]rank{}
	for _, sh := range append([]share{own}, peers...) {
		for _, s := range sh.slices {
			frontends := frontendsOf(s)
			for _, e := range s.Endpoints {
				if !isReady(e.Conditions) {
					continue
				}
				r := sh.rankOf(s, e)
				for _, f := range frontends {
					if known, ok := best[f]; !ok || r < known {
						best[f] = r
					}
				}
			}
		}
	}

	hints := own.hintKinds()
	for _, sh := range peers {
		for _, s := range sh.slices {
			hints.addTo(s)
			sh.peer.annotateDoubts(s)
			sh.putOnStandby(s, best)
			p.Slices = append(p.Slices, s)
		}
	}
}

// putOnStandby hides the backends of a slice that have better ones from all readers but Weir's agents.
func (sh share) putOnStandby(s *discoveryv1.EndpointSlice, best map[frontend]rank) {
	frontends := frontendsOf(s)
	isNeeded := func(r rank) bool {
		return slices.ContainsFunc(frontends, func(f frontend) bool {
			first, anyReady := best[f]
			return !anyReady || r <= first
		})
	}

	var waiting []string
	for i, e := range s.Endpoints {
		if isNeeded(sh.rankOf(s, e)) {
			continue
		}

		// Traefik uses each backend that serves, also one that terminates.
		conditions := &s.Endpoints[i].Conditions
		conditions.Serving = new(false)
		if isReady(e.Conditions) && !sh.keepsName(s, e, best) {
			conditions.Ready = new(false)
			waiting = append(waiting, e.Addresses[0])
		}
	}
	annotate(s, servicemark.StandbyAnnotation, waiting)
}

// keepsName reports whether a backend must stay ready for DNS, because no other one can stand in for a member of a
// StatefulSet. As in one cluster, a member that does not work has a name only if its Service asks for that.
func (sh share) keepsName(s *discoveryv1.EndpointSlice, e discoveryv1.Endpoint, best map[frontend]rank) bool {
	if _, headless := s.Labels[corev1.IsHeadlessService]; !headless || e.Hostname == nil {
		return false
	}
	hasAffinity := best[frontend{family: s.AddressType}] == rankPreferred
	return sh.publishNotReady || (sh.rankOf(s, e) != rankSilent && !hasAffinity)
}

func annotate(s *discoveryv1.EndpointSlice, key string, items []string) {
	if len(items) > 0 {
		metav1.SetMetaDataAnnotation(&s.ObjectMeta, key, strings.Join(items, ","))
	}
}
