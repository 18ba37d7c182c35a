package lbipam

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

// sharingObstacle says why two Services cannot get one address; empty: they can.
func sharingObstacle(a, b *lbconfig.Service) string {
	if key := annotation(a, "sharing-key"); key == "" || key != annotation(b, "sharing-key") {
		return "the two have no common lbipam.cilium.io/sharing-key"
	}
	if !admitsNamespace(a, b.Namespace) || !admitsNamespace(b, a.Namespace) {
		return "the two do not name each other's namespace in lbipam.cilium.io/sharing-cross-namespace"
	}
	if port := commonPort(a, b); port != "" {
		return "both have the port " + port
	}

	switch {
	case a.IsLocal() != b.IsLocal():
		return "the two differ in externalTrafficPolicy"
	case a.IsLocal() && !selectSamePods(a, b) && (!permitsDifferentPods(a) || !permitsDifferentPods(b)):
		return "with externalTrafficPolicy Local, both must select the same pods, or set lbipam.cilium.io/sharing-permit-different-pods"
	}
	return ""
}

// mayStayTogether reports whether two Services keep an address that they already share. It asks less than
// sharingObstacle, because nobody can edit two Services at once. That is safe for any traffic policies,
// because a node announces an address only if it can serve all Services on it.
func mayStayTogether(a, b *lbconfig.Service) bool {
	return consents(a, b) && consents(b, a) && commonPort(a, b) == ""
}

// consents reports whether a Service has a key of the other one. MetalLB's key holds in all namespaces.
func consents(s, other *lbconfig.Service) bool {
	_, ownOfMetalLB := metalLBAnnotation(s, "allow-shared-ip")
	_, otherOfMetalLB := metalLBAnnotation(other, "allow-shared-ip")
	matches := func(key string) bool {
		return key != "" && (key == otherOfMetalLB || key == annotation(other, "sharing-key"))
	}
	return matches(ownOfMetalLB) || (matches(annotation(s, "sharing-key")) && admitsNamespace(s, other.Namespace))
}

func admitsNamespace(s *lbconfig.Service, namespace string) bool {
	others := splitList(annotation(s, "sharing-cross-namespace"))
	return s.Namespace == namespace || slices.Contains(others, namespace) || slices.Contains(others, "*")
}

func commonPort(a, b *lbconfig.Service) string {
	for _, p := range a.Spec.Ports {
		if slices.Contains(b.Spec.Ports, p) {
			return fmt.Sprintf("%d/%s", p.Port, p.Protocol)
		}
	}
	return ""
}

func selectSamePods(a, b *lbconfig.Service) bool {
	return a.Namespace == b.Namespace && len(a.Spec.Selector) > 0 && maps.Equal(a.Spec.Selector, b.Spec.Selector)
}

func permitsDifferentPods(s *lbconfig.Service) bool {
	return annotation(s, "sharing-permit-different-pods") == "true"
}
