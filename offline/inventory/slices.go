package inventory

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"
)

// exposedBySlices repeats each exposed Service without a selector, so that it selects the pods that its slices name.
// Each copy has the labels of such a pod as its selector, and the ports of the slice as its target ports.
func (inv *Inventory) exposedBySlices(namespace string) (copies []corev1.Service) {
	for _, s := range inv.services[namespace] {
		if len(s.Spec.Selector) > 0 || !isExposed(&s) {
			continue
		}

		for _, slice := range inv.slices[namespace+"/"+s.Name] {
			for _, selector := range inv.labelsOfBackends(namespace, slice) {
				selecting := s
				selecting.Spec.Selector = selector
				selecting.Spec.Ports = withTargetPorts(s.Spec.Ports, slice.Ports)
				copies = append(copies, selecting)
			}
		}
	}
	return copies
}

// labelsOfBackends returns the distinct labels of the pods that a slice names.
func (inv *Inventory) labelsOfBackends(namespace string, slice discoveryv1.EndpointSlice) (all []map[string]string) {
	for _, p := range inv.pods[namespace] {
		isPod := func(e discoveryv1.Endpoint) bool {
			return e.TargetRef != nil && e.TargetRef.Kind == "Pod" && e.TargetRef.Name == p.Name
		}
		isSame := func(other map[string]string) bool { return maps.Equal(other, p.Labels) }
		if slices.ContainsFunc(slice.Endpoints, isPod) && !slices.ContainsFunc(all, isSame) {
			all = append(all, p.Labels)
		}
	}
	return all
}

// withTargetPorts returns the ports of a Service that a slice has too, each with the number in the slice as its target.
func withTargetPorts(ofService []corev1.ServicePort, ofSlice []discoveryv1.EndpointPort) (ports []corev1.ServicePort) {
	for _, p := range ofService {
		for _, target := range ofSlice {
			if ptr.Deref(target.Name, "") == p.Name && target.Port != nil {
				p.TargetPort = intstr.FromInt32(*target.Port)
				ports = append(ports, p)
			}
		}
	}
	return ports
}
