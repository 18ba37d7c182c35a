package lbconfig

import (
	"cmp"
	"iter"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Cluster holds the objects that decide about load balancer addresses. Objects and Services are sorted by OldestFirst.
type Cluster struct {
	Objects  []Resolved
	Services []Service
	Nodes    []Node
	Slices   []EndpointSlice
}

// OldestFirst is an order on which all programs agree.
func OldestFirst(a, b *metav1.ObjectMeta) int {
	return cmp.Or(
		a.CreationTimestamp.Compare(b.CreationTimestamp.Time),
		cmp.Compare(a.Namespace, b.Namespace),
		cmp.Compare(a.Name, b.Name),
	)
}

// Each yields the objects of one kind that are in force.
func Each[S Spec](c Cluster) iter.Seq2[*Resolved, S] {
	return func(yield func(*Resolved, S) bool) {
		for i := range c.Objects {
			if spec, ok := c.Objects[i].InForce.(S); ok && !yield(&c.Objects[i], spec) {
				return
			}
		}
	}
}

// NodeAddresses returns the names of the nodes by their addresses.
func (c Cluster) NodeAddresses() map[netip.Addr]string {
	out := map[netip.Addr]string{}
	for _, n := range c.Nodes {
		for _, a := range n.Addresses() {
			out[a] = n.Name
		}
	}
	return out
}

// The values of loadBalancerClass that Weir serves, beside none.
const (
	ClassL2  = "io.cilium/l2-announcer"
	ClassBGP = "io.cilium/bgp-control-plane"
)

// ConditionAssigned is the condition of a Service that says whether it has the addresses that it asks for.
const ConditionAssigned = "weir.net/AddressAssigned"

// ConditionLabels is the condition of a Service that records the labels for which it has its addresses.
const ConditionLabels = "weir.net/AddressLabels"

// Service has the fields of a Service that matter here.
type Service struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Type                  corev1.ServiceType                  `json:"type"`
		Class                 string                              `json:"loadBalancerClass"`
		LoadBalancerIP        string                              `json:"loadBalancerIP"`
		ExternalIPs           []string                            `json:"externalIPs"`
		IPFamilies            []corev1.IPFamily                   `json:"ipFamilies"`
		IPFamilyPolicy        corev1.IPFamilyPolicy               `json:"ipFamilyPolicy"`
		ExternalTrafficPolicy corev1.ServiceExternalTrafficPolicy `json:"externalTrafficPolicy"`
		Selector              map[string]string                   `json:"selector"`
		Ports                 []struct {
			Protocol string `json:"protocol"`
			Port     int32  `json:"port"`
		} `json:"ports"`
	} `json:"spec"`
	Status corev1.ServiceStatus `json:"status"`
}

// Key returns NAMESPACE/NAME.
func (s *Service) Key() string { return s.Namespace + "/" + s.Name }

// IsLocal reports whether only nodes with a backend serve outside clients.
func (s *Service) IsLocal() bool {
	return s.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal
}

// SelectorLabels returns the labels with the two that stand for namespace and name, which no own label can override.
func (s *Service) SelectorLabels() map[string]string {
	out := map[string]string{}
	maps.Copy(out, s.Labels)
	out["io.kubernetes.service.namespace"] = s.Namespace
	out["io.kubernetes.service.name"] = s.Name
	return out
}

// Assigned returns the addresses in the status.
func (s *Service) Assigned() (out []netip.Addr) {
	for _, ingress := range s.Status.LoadBalancer.Ingress {
		out = appendAddr(out, ingress.IP)
	}
	return out
}

// External returns the externalIPs.
func (s *Service) External() (out []netip.Addr) {
	for _, text := range s.Spec.ExternalIPs {
		out = appendAddr(out, text)
	}
	return out
}

func appendAddr(list []netip.Addr, text string) []netip.Addr {
	if a, err := netip.ParseAddr(text); err == nil && !slices.Contains(list, a.Unmap()) {
		return append(list, a.Unmap())
	}
	return list
}

// FamilyOf returns the family of an address.
func FamilyOf(a netip.Addr) corev1.IPFamily {
	if a.Is4() {
		return corev1.IPv4Protocol
	}
	return corev1.IPv6Protocol
}

// Node has the fields of a Node that matter here.
type Node struct {
	metav1.ObjectMeta `json:"metadata"`
	Status            struct {
		Addresses []corev1.NodeAddress `json:"addresses"`
	} `json:"status"`
}

// Addresses returns the internal addresses, and then the external ones.
func (n *Node) Addresses() (out []netip.Addr) {
	for _, kind := range []corev1.NodeAddressType{corev1.NodeInternalIP, corev1.NodeExternalIP} {
		for _, a := range n.Status.Addresses {
			if a.Type == kind {
				out = appendAddr(out, a.Address)
			}
		}
	}
	return out
}

// EndpointSlice has the fields of an EndpointSlice that matter here.
type EndpointSlice struct {
	metav1.ObjectMeta `json:"metadata"`
	AddressType       corev1.IPFamily `json:"addressType"`
	Endpoints         []struct {
		NodeName   string                         `json:"nodeName"`
		Conditions discoveryv1.EndpointConditions `json:"conditions"`
	} `json:"endpoints"`
}
