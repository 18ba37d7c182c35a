package objects

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/workload"
)

func plainAddr(text string) (a netip.Addr, ok bool) {
	a, err := netip.ParseAddr(text)
	return a, err == nil && a.Zone() == "" && !a.Is4In6()
}

// ForwardingAnnotation overrides the setting lb-forwarding for one Service.
const ForwardingAnnotation = "service.cilium.io/forwarding-mode"

// exposureOf reads the fields for outside clients; nil: the Service has none.
func exposureOf(d k8s.Document, v *corev1.Service) (_ *workload.Exposure, err error) {
	spec, e := &v.Spec, &workload.Exposure{ForwardingMode: v.Annotations[ForwardingAnnotation]}
	e.SourceRangesPolicy = v.Annotations[workload.SourceRangesAnnotation]
	balanced := spec.Type == corev1.ServiceTypeLoadBalancer
	if !hasNodePorts(spec) && len(spec.ExternalIPs) == 0 {
		return nil, nil
	}
	e.NodePorts = make([]uint16, len(spec.Ports))
	for i, p := range spec.Ports {
		if p.NodePort == 0 || !hasNodePorts(spec) {
			continue
		}
		if e.NodePorts[i], err = PortNumber(d, fmt.Sprintf("spec.ports[%d].nodePort", i), p.NodePort); err != nil {
			return nil, err
		}
	}
	add := func(to *[]netip.Addr, field, text string) {
		if a, ok := plainAddr(text); !ok && err == nil {
			err = Mistake(d, field, fmt.Sprintf("%q is not an IP address", text), "give one, or remove it")
		} else if !slices.Contains(*to, a) {
			*to = append(*to, a)
		}
	}
	for i, text := range spec.ExternalIPs {
		add(&e.ExternalIPs, fmt.Sprintf("spec.externalIPs[%d]", i), text)
	}
	for i, in := range v.Status.LoadBalancer.Ingress {
		if balanced && in.IP != "" && ptr.Deref(in.IPMode, "") != corev1.LoadBalancerIPModeProxy {
			add(&e.LoadBalancers, fmt.Sprintf("status.loadBalancer.ingress[%d].ip", i), in.IP)
		} else if balanced {
			e.Proxied = true
			if a, ok := plainAddr(in.IP); ok {
				e.ProxyAddresses = append(e.ProxyAddresses, a)
			}
		}
	}
	for i, text := range spec.LoadBalancerSourceRanges {
		p, wrong := netip.ParsePrefix(strings.TrimSpace(text)) // the API allows spaces
		if wrong != nil {
			return nil, Mistake(d, fmt.Sprintf("spec.loadBalancerSourceRanges[%d]", i), fmt.Sprintf("%q is not a prefix", text), "give one like 192.0.2.0/24")
		}
		e.SourceRanges = append(e.SourceRanges, p.Masked())
	}
	switch policy := spec.ExternalTrafficPolicy; policy {
	case "", corev1.ServiceExternalTrafficPolicyCluster:
	case corev1.ServiceExternalTrafficPolicyLocal:
		e.LocalOnly = true
	default:
		return nil, Mistake(d, "spec.externalTrafficPolicy", fmt.Sprintf("%q is not known", policy), "give Cluster or Local")
	}
	if spec.HealthCheckNodePort != 0 && err == nil {
		e.HealthPort, err = PortNumber(d, "spec.healthCheckNodePort", spec.HealthCheckNodePort)
	}
	return e, err
}

func hasNodePorts(spec *corev1.ServiceSpec) bool {
	return spec.Type == corev1.ServiceTypeNodePort || spec.Type == corev1.ServiceTypeLoadBalancer
}
