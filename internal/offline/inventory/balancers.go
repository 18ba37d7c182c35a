package inventory

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// IsLocalBalancer reports whether an address is a load balancer of a Service with externalTrafficPolicy: Local.
func (inv *Inventory) IsLocalBalancer(service string, addr netip.Addr) bool {
	if inv == nil {
		return false
	}

	s := inv.service(service)
	hasAddress := func(i corev1.LoadBalancerIngress) bool { return i.IP == addr.String() }
	return s.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal && slices.ContainsFunc(s.Status.LoadBalancer.Ingress, hasAddress)
}

// ForwardedServices returns the Services of a namespace whose outside clients any node may forward to another one.
func (inv *Inventory) ForwardedServices(namespace string) (names []string) {
	if inv == nil {
		return nil
	}

	for i := range inv.services[namespace] {
		s := &inv.services[namespace][i]
		if isExposed(s) && s.Spec.ExternalTrafficPolicy != corev1.ServiceExternalTrafficPolicyLocal {
			names = append(names, namespace+"/"+s.Name)
		}
	}
	return names
}
