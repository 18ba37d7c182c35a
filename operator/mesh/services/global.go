package services

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/weirnet/weir/pkg/mesh/servicemark"
	"github.com/weirnet/weir/pkg/workload"
)

// Cilium's annotations, each with its former spelling.
var (
	globalAnnotation   = []string{"service.cilium.io/global", "io.cilium/global-service"}
	sharedAnnotation   = []string{"service.cilium.io/shared", "io.cilium/shared-service"}
	affinityAnnotation = []string{"service.cilium.io/affinity", "io.cilium/service-affinity"}
)

func annotation(s *corev1.Service, spellings []string, otherwise string) string {
	for _, key := range spellings {
		if value, ok := s.Annotations[key]; ok {
			return strings.ToLower(value)
		}
	}
	return otherwise
}

// isGlobal is never true of the API server's Service, whose backends get the API server's rights in policies.
func isGlobal(s *corev1.Service) bool {
	return annotation(s, globalAnnotation, "") == "true" &&
		s.Spec.Type != corev1.ServiceTypeExternalName &&
		KeyOf(s).String() != workload.APIServerService
}

func isShared(s *corev1.Service) bool {
	return isGlobal(s) && annotation(s, sharedAnnotation, "true") == "true"
}

// PlanGlobal plans the peers' backends for the Services that are global here.
func PlanGlobal(local Local, peers []Peer) Plan {
	offers := make([]map[Key][]*discoveryv1.EndpointSlice, len(peers))
	for i := range peers {
		offers[i] = peers[i].sharedSlices(local)
	}

	var plan Plan
	own := originals(local.Slices)
	peers = refusingOwnServers(peers, own)
	withheld := withheldHostnames(local.Slices)
	for _, service := range local.Services {
		if !isGlobal(service) {
			continue
		}

		key := KeyOf(service)
		affinity := annotation(service, affinityAnnotation, "")
		var shares []share
		for j := range peers {
			imported := plan.importShare(&peers[j], key, offers[j][key], globalTarget(service, affinity))
			imported.publishNotReady = service.Spec.PublishNotReadyAddresses
			shares = append(shares, imported)
		}

		ownShare := share{rank: rankOrdinary, slices: own[key]}
		if affinity == "local" {
			ownShare.rank = rankPreferred
		}
		withholdHostnames(ownShare, shares, withheld[key])
		plan.addShares(ownShare, shares)

		for j := range peers {
			if len(shares[j].slices) == 0 || isHeadless(service) {
				continue
			}
			for _, port := range lostPorts(service, offers[j][key], append(shares, ownShare)) {
				plan.refuse(&peers[j], "Service", key, fmt.Errorf(
					"its backends do not serve the port %q (%s) of the Service in this cluster; ports are matched by name and protocol", port.Name, port.Protocol))
			}
		}
	}
	return plan
}

// lostPorts returns the ports of a Service that a peer's slices lack by mistake. A port that another cluster serves
// may be meant for that one alone, unless the peer has a port left over, which is then probably the same one.
func lostPorts(service *corev1.Service, offered []*discoveryv1.EndpointSlice, all []share) (lost []corev1.ServicePort) {
	leftOver := hasPort(offered, func(p discoveryv1.EndpointPort) bool { return !usesPort(service, p) })
	for _, port := range service.Spec.Ports {
		same := func(p discoveryv1.EndpointPort) bool { return isPort(port, p) }
		served := slices.ContainsFunc(all, func(sh share) bool { return hasPort(sh.slices, same) })
		if !hasPort(offered, same) && (leftOver || !served) {
			lost = append(lost, port)
		}
	}
	return lost
}

// hasPort reports whether a backend has a matching port.
func hasPort(all []*discoveryv1.EndpointSlice, match func(discoveryv1.EndpointPort) bool) bool {
	return slices.ContainsFunc(all, func(s *discoveryv1.EndpointSlice) bool {
		return len(s.Endpoints) > 0 && slices.ContainsFunc(s.Ports, match)
	})
}

func isPort(own corev1.ServicePort, p discoveryv1.EndpointPort) bool {
	return own.Name == valueOf(p.Name) && own.Protocol == protocolOf(p)
}

func usesPort(service *corev1.Service, p discoveryv1.EndpointPort) bool {
	return slices.ContainsFunc(service.Spec.Ports, func(own corev1.ServicePort) bool { return isPort(own, p) })
}

// sharedSlices returns the slices of the Services that the peer shares.
func (p *Peer) sharedSlices(local Local) map[Key][]*discoveryv1.EndpointSlice {
	if !p.Listed {
		return copiesOf(p, local.Slices, servicemark.Global, discoveryv1.LabelServiceName)
	}

	all := originals(p.EndpointSlices)
	out := map[Key][]*discoveryv1.EndpointSlice{}
	for _, s := range p.Services {
		if isShared(s) {
			out[KeyOf(s)] = all[KeyOf(s)]
		}
	}
	return out
}

func globalTarget(service *corev1.Service, affinity string) target {
	labels := map[string]string{servicemark.Label: servicemark.Global}
	if affinity == "remote" {
		labels[servicemark.PreferredLabel] = "true"
	}

	return target{service: service, labels: labels, usesPort: func(p discoveryv1.EndpointPort) bool { return usesPort(service, p) }}
}
