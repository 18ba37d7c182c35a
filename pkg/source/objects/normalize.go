package objects

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/runtime"
	netutils "k8s.io/utils/net"
)

// Skipped is a value that Normalize has removed.
type Skipped struct{ Field, Cause string }

// Normalize changes an object of an API server so that the converters read it as Kubernetes does. The server
// accepts addresses with leading zeros, and does not check some fields at all. Controllers write these fields, so
// one odd value must not cost the whole object. Normalize removes such values, and returns them.
func Normalize(object runtime.Object) []Skipped {
	switch v := object.(type) {
	case *corev1.Node:
		return normalizeNode(v)
	case *discoveryv1.EndpointSlice:
		return normalizeSlice(v)
	case *corev1.Service:
		normalizeService(v)
	case *corev1.Pod:
		normalizeAddress(&v.Status.PodIP)
		for i := range v.Status.PodIPs {
			normalizeAddress(&v.Status.PodIPs[i].IP)
		}
	}
	return nil
}

// ParseServerAddress reads an address of an API server's object. A leading zero does not make a number octal.
func ParseServerAddress(text string) (netip.Addr, bool) {
	a, ok := netip.AddrFromSlice(netutils.ParseIPSloppy(text))
	return a.Unmap(), ok
}

// normalizeAddress gives an address its usual form. It reports whether the text is an address.
func normalizeAddress(text *string) bool {
	if _, isPlain := plainAddr(*text); isPlain {
		return true
	}

	a, ok := ParseServerAddress(*text)
	if ok {
		*text = a.String()
	}
	return ok
}

func normalizePrefix(text *string) {
	if _, network, err := netutils.ParseCIDRSloppy(strings.TrimSpace(*text)); err == nil {
		*text = network.String()
	}
}

func normalizeNode(n *corev1.Node) (skipped []Skipped) {
	var usable []corev1.NodeAddress
	for _, a := range n.Status.Addresses {
		isIP := a.Type == corev1.NodeInternalIP || a.Type == corev1.NodeExternalIP
		if isIP && !normalizeAddress(&a.Address) {
			skipped = append(skipped, Skipped{"status.addresses", fmt.Sprintf("the %s %.80q is not an IP address", a.Type, a.Address)})
			continue
		}
		usable = append(usable, a)
	}
	n.Status.Addresses = usable

	texts := podCIDRTexts(n.Spec)
	n.Spec.PodCIDR = ""
	n.Spec.PodCIDRs = nil
	for _, text := range texts {
		normalizePrefix(&text)
		if _, ok := parsePodCIDR(text); ok {
			n.Spec.PodCIDRs = append(n.Spec.PodCIDRs, text)
		} else {
			skipped = append(skipped, Skipped{"spec.podCIDRs", fmt.Sprintf("%q is not a prefix that pods can have", text)})
		}
	}
	return skipped
}

func normalizeSlice(s *discoveryv1.EndpointSlice) (skipped []Skipped) {
	for _, e := range s.Endpoints {
		for i := range e.Addresses {
			normalizeAddress(&e.Addresses[i])
		}
	}

	s.Ports = slices.DeleteFunc(s.Ports, func(p discoveryv1.EndpointPort) bool {
		isOdd := p.Port != nil && (*p.Port < 1 || *p.Port > 65535)
		if isOdd {
			skipped = append(skipped, Skipped{"ports", fmt.Sprintf("%d is not a port", *p.Port)})
		}
		return isOdd
	})
	return skipped
}

func normalizeService(s *corev1.Service) {
	normalizeAddress(&s.Spec.ClusterIP)
	for _, list := range [][]string{s.Spec.ClusterIPs, s.Spec.ExternalIPs} {
		for i := range list {
			normalizeAddress(&list[i])
		}
	}
	for i := range s.Status.LoadBalancer.Ingress {
		normalizeAddress(&s.Status.LoadBalancer.Ingress[i].IP)
	}
	for i := range s.Spec.LoadBalancerSourceRanges {
		normalizePrefix(&s.Spec.LoadBalancerSourceRanges[i])
	}
}
