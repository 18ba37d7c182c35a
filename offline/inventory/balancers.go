package inventory

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/weirnet/weir/pkg/types"
)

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
				targets := inv.targetsOf(name, 0)
				if len(s.Spec.Selector) == 0 {
					targets = inv.targetsInSlices(s.Namespace, inv.slices[name])
				}
				calls = append(calls, Call{Service: name, targets: targets})
			}
		}
	}
	return calls
}

// targetsInSlices returns the ports of the pods that some slices name.
func (inv *Inventory) targetsInSlices(namespace string, all []discoveryv1.EndpointSlice) (targets []target) {
	for _, slice := range all {
		for _, m := range inv.members[namespace] {
			isMember := func(e discoveryv1.Endpoint) bool { return e.TargetRef != nil && e.TargetRef.Name == m.Name }
			if !slices.ContainsFunc(slice.Endpoints, isMember) {
				continue
			}

			for _, p := range slice.Ports {
				protocol, err := types.ParseProto(string(ptr.Deref(p.Protocol, corev1.ProtocolTCP)))
				if err == nil && p.Port != nil {
					targets = withTarget(targets, target{m, namespace, protocol, uint16(*p.Port)})
				}
			}
		}
	}
	return targets
}
