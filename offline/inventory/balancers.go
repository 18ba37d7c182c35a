package inventory

import corev1 "k8s.io/api/core/v1"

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
