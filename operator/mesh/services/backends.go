package services

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
)

// manager tells Kubernetes' own controller to leave a slice alone.
const manager = "mesh.weir.net"

// The most that one peer adds to one Service.
const (
	maxSlices   = 500
	maxBackends = 10_000
)

var (
	errNoAddress = errors.New("an endpoint has no address")
	errNoFit     = errors.New("no backend has both a port's name and protocol and an IP family of the Service in this cluster")
)

// target describes the slices that one cluster's backends become.
type target struct {
	service  *corev1.Service // the local one
	labels   map[string]string
	owners   []metav1.OwnerReference
	usesPort func(discoveryv1.EndpointPort) bool
}

// slice returns the copy of a slice without its endpoints. It is nil if the Service has no use for it.
func (t target) slice(cluster string, from *discoveryv1.EndpointSlice) *discoveryv1.EndpointSlice {
	if !slices.Contains(t.service.Spec.IPFamilies, corev1.IPFamily(from.AddressType)) {
		return nil
	}

	ports := from.Ports
	if !isHeadless(t.service) { // else clients choose the port
		ports = slices.DeleteFunc(slices.Clone(ports), func(p discoveryv1.EndpointPort) bool { return !t.usesPort(p) })
		if len(ports) == 0 {
			return nil
		}
	}

	name := nameWithHash(t.service.Name, cluster, from.Name, string(from.AddressType))
	if from.Labels[servicemark.Label] != "" { // it stands in for its original
		name = from.Name
	}

	labels := map[string]string{discoveryv1.LabelServiceName: t.service.Name, discoveryv1.LabelManagedBy: manager}
	maps.Copy(labels, t.labels)
	if isHeadless(t.service) {
		labels[corev1.IsHeadlessService] = ""
	}
	return &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Namespace: t.service.Namespace, Name: name, Labels: labels, OwnerReferences: t.owners},
		AddressType: from.AddressType,
		Ports:       ports,
	}
}

func isHeadless(s *corev1.Service) bool { return s.Spec.ClusterIP == corev1.ClusterIPNone }

// importShare copies a peer's slices of the Service with a key, and notes what it refuses.
func (p *Plan) importShare(peer *Peer, key Key, from []*discoveryv1.EndpointSlice, to target) share {
	to.labels[meshapi.PeerLabel] = peer.name()
	to.owners = peer.owners()

	out := share{rank: peer.rank(), peer: peer}
	var backends int
	var anyUnfit, anyFit bool
	for _, original := range from {
		if len(original.Endpoints) == 0 {
			continue
		}
		s := to.slice(peer.name(), original)
		if s == nil {
			anyUnfit = true
			continue
		}
		anyFit = true

		backends += len(original.Endpoints)
		if backends > maxBackends || len(out.slices) == maxSlices {
			p.refuse(peer, "Service", key, fmt.Errorf("only its first %d backends in %d EndpointSlices are used", maxBackends, maxSlices))
			break
		}

		if err := peer.copyEndpoints(s, original); err != nil {
			p.refuse(peer, "EndpointSlice", KeyOf(original), err)
		}
		if len(s.Endpoints) > 0 {
			out.slices = append(out.slices, s)
		}
	}

	if anyUnfit && !anyFit {
		p.refuse(peer, "Service", key, errNoFit)
	}
	return out
}

// copyEndpoints copies the endpoints whose address is the peer's. The error names the first other one.
func (p *Peer) copyEndpoints(to, from *discoveryv1.EndpointSlice) (first error) {
	isCopy := from.Labels[servicemark.Label] != ""
	standby := servicemark.Listed(from.Annotations, servicemark.StandbyAnnotation)

	for _, e := range from.Endpoints {
		addr, err := p.addressOf(e, from.AddressType)
		if err != nil {
			first = cmp.Or(first, err)
			continue
		}

		if isCopy && (standby[addr.String()] || wasStandby(e.Conditions)) {
			e.Conditions.Ready = new(true)
		}

		// The names of the node and the pod are left out, because a local one may have the same.
		// A targetRef of another kind would not do, because Linkerd skips such an endpoint.
		out := discoveryv1.Endpoint{
			Addresses:  []string{addr.String()},
			Conditions: conditionsOf(e.Conditions),
			Hostname:   e.Hostname,
			Zone:       e.Zone,
		}
		if zones := valueOf(e.Hints).ForZones; len(zones) > 0 {
			out.Hints = &discoveryv1.EndpointHints{ForZones: zones}
		}
		to.Endpoints = append(to.Endpoints, out)
	}
	return first
}

// addressOf returns the first address of an endpoint. The API gives the others no meaning.
func (p *Peer) addressOf(e discoveryv1.Endpoint, family discoveryv1.AddressType) (netip.Addr, error) {
	if len(e.Addresses) == 0 {
		return netip.Addr{}, errNoAddress
	}
	addr, err := netip.ParseAddr(e.Addresses[0])
	if err != nil || addr.Zone() != "" || addr.Is4In6() || addr.Is4() != (family == discoveryv1.AddressTypeIPv4) {
		return addr, fmt.Errorf("%.50q is not an %s address", e.Addresses[0], family)
	}
	return addr, p.CheckAddress(addr)
}

// wasStandby reports whether a copy has the conditions by which 0.5.0 marked a standby backend.
func wasStandby(c discoveryv1.EndpointConditions) bool {
	return valueOf(c.Serving) && !valueOf(c.Terminating)
}

// conditionsOf reduces conditions to ready, draining or neither.
func conditionsOf(c discoveryv1.EndpointConditions) discoveryv1.EndpointConditions {
	terminating := valueOf(c.Terminating)
	serving := c.Serving == nil || *c.Serving
	if isReady(c) {
		return discoveryv1.EndpointConditions{Ready: new(true), Serving: new(true), Terminating: new(false)}
	}
	return discoveryv1.EndpointConditions{Ready: new(false), Serving: new(serving && terminating), Terminating: &terminating}
}

func isReady(c discoveryv1.EndpointConditions) bool {
	if c.Ready == nil {
		return !valueOf(c.Terminating)
	}
	return *c.Ready
}
