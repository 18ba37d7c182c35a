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

// ForwardedCalls returns a call to each Service whose outside clients any node may masquerade. An empty namespace stands for all.
func (inv *Inventory) ForwardedCalls(namespace string) (calls []Call) {
	if inv == nil {
		return nil
	}

	for _, services := range inv.services {
		for i := range services {
			s := &services[i]
			isForwarded := isExposed(s) && s.Spec.ExternalTrafficPolicy != corev1.ServiceExternalTrafficPolicyLocal
			if isForwarded && (namespace == "" || namespace == s.Namespace) {
				name := s.Namespace + "/" + s.Name
				calls = append(calls, Call{Service: name, targets: inv.targetsOf(name, 0)})
			}
		}
	}
	return calls
}
