package objects

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/workload"
)

// maxAffinity is the limit of the Kubernetes API, in seconds.
const maxAffinity = 86400

// balancingOf reads the fields of a Service that only the load balancer needs.
func balancingOf(d k8s.Document, v *corev1.Service) (b workload.Balancing, err error) {
	spec := &v.Spec
	b.PublishNotReady, b.Unsupported = spec.PublishNotReadyAddresses, unsupportedOf(v)
	if b.ClusterIPs, err = clusterIPs(d, spec); err != nil {
		return b, err
	}

	switch spec.SessionAffinity {
	case "", corev1.ServiceAffinityNone:
	case corev1.ServiceAffinityClientIP:
		config := ptr.Deref(spec.SessionAffinityConfig, corev1.SessionAffinityConfig{})
		clientIP := ptr.Deref(config.ClientIP, corev1.ClientIPConfig{})
		seconds := ptr.Deref(clientIP.TimeoutSeconds, corev1.DefaultClientIPServiceAffinitySeconds)
		if seconds < 1 || seconds > maxAffinity {
			const field = "spec.sessionAffinityConfig.clientIP.timeoutSeconds"
			return b, Mistake(d, field, fmt.Sprintf("%d is out of range", seconds), fmt.Sprintf("give 1 to %d", maxAffinity))
		}
		b.AffinitySeconds = uint32(seconds)
	default:
		return b, Mistake(d, "spec.sessionAffinity", fmt.Sprintf("%q is not known", spec.SessionAffinity), "give ClientIP or None")
	}

	switch policy := ptr.Deref(spec.InternalTrafficPolicy, ""); policy {
	case "", corev1.ServiceInternalTrafficPolicyCluster:
	case corev1.ServiceInternalTrafficPolicyLocal:
		b.LocalOnly = true
	default:
		return b, Mistake(d, "spec.internalTrafficPolicy", fmt.Sprintf("%q is not known", policy), "give Cluster or Local")
	}

	switch prefer := ptr.Deref(spec.TrafficDistribution, ""); prefer {
	case "":
	case "PreferClose", corev1.ServiceTrafficDistributionPreferSameZone:
		b.PreferZone = true
	case corev1.ServiceTrafficDistributionPreferSameNode:
		b.PreferZone, b.PreferNode = true, true
	default:
		b.Unsupported = append(b.Unsupported, fmt.Sprintf("spec.trafficDistribution %q", prefer))
	}

	if len(b.ClusterIPs) == 1 && (len(spec.IPFamilies) > 1 || ptr.Deref(spec.IPFamilyPolicy, "") == corev1.IPFamilyPolicyRequireDualStack) {
		b.Unsupported = append(b.Unsupported, "a second family in spec.ipFamilies or spec.ipFamilyPolicy without its address in spec.clusterIPs")
	}
	b.Exposure, err = exposureOf(d, v)
	return b, err
}

func clusterIPs(d k8s.Document, spec *corev1.ServiceSpec) (out []netip.Addr, err error) {
	field, texts := "spec.clusterIPs", spec.ClusterIPs
	if len(texts) == 0 {
		field, texts = "spec.clusterIP", []string{spec.ClusterIP}
	} else if spec.ClusterIP != "" && spec.ClusterIP != texts[0] {
		return nil, Mistake(d, field, "does not begin with spec.clusterIP", "make them equal, or give only one of the two")
	}
	for _, text := range texts {
		if text == "" || text == corev1.ClusterIPNone {
			continue
		}
		a, ok := plainAddr(text)
		if !ok {
			return nil, Mistake(d, field, fmt.Sprintf("%q is not an IP address", text), "give one, or None")
		}
		if slices.ContainsFunc(out, func(b netip.Addr) bool { return a.Is4() == b.Is4() }) {
			return nil, Mistake(d, field, "has two addresses of one family", "remove one")
		}
		out = append(out, a)
	}
	return out, nil
}

// unsupportedOf names the fields that ask for more than the load balancer does.
func unsupportedOf(v *corev1.Service) (out []string) {
	note := func(set bool, field string) {
		if set {
			out = append(out, field)
		}
	}
	s := &v.Spec
	note(s.Type != "" && s.Type != corev1.ServiceTypeClusterIP && s.Type != corev1.ServiceTypeExternalName && !hasNodePorts(s), fmt.Sprintf("spec.type %q", s.Type))
	for i, p := range s.Ports {
		note(p.NodePort != 0 && !hasNodePorts(s), fmt.Sprintf("spec.ports[%d].nodePort without the type NodePort or LoadBalancer", i))
	}
	note(v.Annotations[corev1.AnnotationTopologyMode] != "", "the annotation "+corev1.AnnotationTopologyMode)
	return out
}

// endpointOf reads an endpoint of a slice in a namespace. a is its first address; the API
// gives the others no meaning.
func endpointOf(e discoveryv1.Endpoint, namespace string, a netip.Addr) workload.ServiceEndpoint {
	out := workload.ServiceEndpoint{Addr: a, Node: ptr.Deref(e.NodeName, ""), Condition: workload.NotReady}
	if c := e.Conditions; ptr.Deref(c.Ready, !ptr.Deref(c.Terminating, false)) {
		out.Condition = workload.Ready
	} else if ptr.Deref(c.Terminating, false) && ptr.Deref(c.Serving, true) {
		out.Condition = workload.Terminating
	}
	if ref := ptr.Deref(e.TargetRef, corev1.ObjectReference{}); ref.Kind == "Pod" {
		out.Pod = workload.PodKey(cmp.Or(ref.Namespace, namespace), ref.Name)
	}
	hints := ptr.Deref(e.Hints, discoveryv1.EndpointHints{})
	for _, z := range hints.ForZones {
		out.ForZones = append(out.ForZones, z.Name)
	}
	for _, n := range hints.ForNodes {
		out.ForNodes = append(out.ForNodes, n.Name)
	}
	return out
}
