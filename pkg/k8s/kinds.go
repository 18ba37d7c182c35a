package k8s

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/workload"
)

// kind says where the server has the objects of a kind, and which of their fields count.
type kind struct {
	name, group, resource string
	versions              []string // the first one that the server has is read
	// trim returns the fields that Weir reads, apart from the metadata. It is nil for policies
	// and CIDR groups: they keep all fields, so that an unknown one is refused.
	trim func(object []byte) (fields, error)
}

type fields = map[string]any

const policyGroup = "policy.networking.k8s.io"

var kinds = []kind{
	{"Namespace", "", "namespaces", []string{"v1"}, func([]byte) (fields, error) { return fields{}, nil }},
	{"Node", "", "nodes", []string{"v1"}, typed(trimNode)},
	{"Pod", "", "pods", []string{"v1"}, typed(trimPod)},
	{"Service", "", "services", []string{"v1"}, typed(trimService)},
	{"EndpointSlice", "discovery.k8s.io", "endpointslices", []string{"v1"}, typed(trimSlice)},
	{"NetworkPolicy", "networking.k8s.io", "networkpolicies", []string{"v1"}, nil},
	{"CiliumNetworkPolicy", "cilium.io", "ciliumnetworkpolicies", []string{"v2"}, nil},
	{"CiliumClusterwideNetworkPolicy", "cilium.io", "ciliumclusterwidenetworkpolicies", []string{"v2"}, nil},
	{"CiliumCIDRGroup", "cilium.io", "ciliumcidrgroups", []string{"v2", "v2alpha1"}, nil},
	{"ClusterNetworkPolicy", policyGroup, "clusternetworkpolicies", []string{"v1beta1", "v1alpha2"}, nil},
	{"AdminNetworkPolicy", policyGroup, "adminnetworkpolicies", []string{"v1alpha1"}, nil},
	{"BaselineAdminNetworkPolicy", policyGroup, "baselineadminnetworkpolicies", []string{"v1alpha1"}, nil},
}

// isPolicy is true for the kinds of policies and for CIDR groups.
func (k kind) isPolicy() bool { return k.trim == nil }

func (k kind) path(version string) string {
	if k.group == "" {
		return path.Join("/api", version, k.resource)
	}
	return path.Join("/apis", k.group, version, k.resource)
}

// qualified returns the name for kubectl: "networkpolicies.networking.k8s.io".
func (k kind) qualified() string { return strings.TrimSuffix(k.resource+"."+k.group, ".") }

// metadata is the part of an object's metadata that Weir reads.
type metadata struct {
	Namespace       string                  `json:"namespace,omitempty"`
	Name            string                  `json:"name"`
	UID             string                  `json:"uid,omitempty"`
	ResourceVersion string                  `json:"resourceVersion,omitempty"`
	Deleted         string                  `json:"deletionTimestamp,omitempty"`
	Labels          map[string]string       `json:"labels,omitempty"`
	Annotations     map[string]string       `json:"annotations,omitempty"`
	Owners          []metav1.OwnerReference `json:"ownerReferences,omitempty"`
}

func (m metadata) key() string { return strings.TrimPrefix(m.Namespace+"/"+m.Name, "/") }

// metadataOf does not decode the object into a struct, whose field would also match a key such
// as "Metadata". The author of a custom resource could then pose as another namespace.
func metadataOf(object []byte) (m metadata, all map[string]json.RawMessage, err error) {
	if err = json.Unmarshal(object, &all); err == nil {
		err = json.Unmarshal(all["metadata"], &m)
	}
	return m, all, err
}

// read returns the metadata of an object and its trimmed text. The text stays the same while
// only other fields change, such as the heartbeat of a Node or the status of a policy.
func (k kind) read(version string, object []byte) (metadata, string, error) {
	m, all, err := metadataOf(object)
	out := fields{}
	if k.isPolicy() {
		for name, value := range all {
			out[name] = value
		}
		delete(out, "status")
	} else if err == nil {
		out, err = k.trim(object)
	}
	if err != nil {
		return m, "", fmt.Errorf("decoding %s %s: %w", k.name, m.key(), err)
	}
	kept := m
	kept.ResourceVersion = ""
	// The kubelet gives CNI the UID of a static pod, not that of its mirror in the API server.
	kept.UID = cmp.Or(m.Annotations[corev1.MirrorPodAnnotationKey], m.UID)
	// Only the controller is read. Very many other owners would make the object too large.
	kept.Owners = slices.DeleteFunc(kept.Owners, func(o metav1.OwnerReference) bool { return o.Controller == nil || !*o.Controller })
	maps.DeleteFunc(kept.Annotations, func(key, _ string) bool { return !readsAnnotation(key) })
	out["apiVersion"], out["kind"], out["metadata"] = path.Join(k.group, version), k.name, kept
	text, err := json.Marshal(out)
	return m, string(text), err
}

func readsAnnotation(key string) bool {
	return strings.HasPrefix(key, "weir.dev/") || key == "kubernetes.io/ingress-bandwidth" || key == "kubernetes.io/egress-bandwidth"
}

// typed decodes an object into a struct that has only the fields that Weir reads. The full type
// would fail on values that the server accepts from any user, such as a time in the year 10000.
func typed[T any](trim func(*T) fields) func([]byte) (fields, error) {
	return func(object []byte) (fields, error) {
		var v T
		if err := json.Unmarshal(object, &v); err != nil {
			return nil, err
		}
		return trim(&v), nil
	}
}

type node struct {
	Spec struct {
		PodCIDR  string
		PodCIDRs []string
		Taints   []struct{ Key string }
	}
	Status struct{ Addresses []corev1.NodeAddress }
}

func trimNode(n *node) fields {
	spec := corev1.NodeSpec{PodCIDR: n.Spec.PodCIDR, PodCIDRs: n.Spec.PodCIDRs}
	for _, t := range n.Spec.Taints {
		if t.Key == workload.ScaleDownTaint {
			spec.Taints = []corev1.Taint{{Key: t.Key}}
		}
	}
	return fields{"spec": spec, "status": fields{"addresses": n.Status.Addresses}}
}

type pod struct {
	Spec struct {
		NodeName, ServiceAccountName string
		HostNetwork                  bool
		InitContainers, Containers   []container
	}
	Status struct {
		Phase      string
		PodIPs     []corev1.PodIP
		Conditions []condition
	}
}

type container struct {
	Ports         []corev1.ContainerPort
	RestartPolicy *corev1.ContainerRestartPolicy
}

type condition struct {
	Type   corev1.PodConditionType
	Status corev1.ConditionStatus
}

func trimPod(p *pod) fields {
	ready := corev1.ConditionFalse
	if i := slices.IndexFunc(p.Status.Conditions, func(c condition) bool { return c.Type == corev1.PodReady }); i >= 0 {
		ready = p.Status.Conditions[i].Status
	}
	return fields{
		"spec": corev1.PodSpec{
			NodeName: p.Spec.NodeName, HostNetwork: p.Spec.HostNetwork, ServiceAccountName: p.Spec.ServiceAccountName,
			InitContainers: onlyPorts(p.Spec.InitContainers), Containers: onlyPorts(p.Spec.Containers),
		},
		"status": fields{"phase": p.Status.Phase, "podIPs": p.Status.PodIPs, "conditions": []fields{{"type": corev1.PodReady, "status": ready}}},
	}
}

func onlyPorts(containers []container) (out []corev1.Container) {
	for _, c := range containers {
		if len(c.Ports) > 0 {
			out = append(out, corev1.Container{Ports: c.Ports, RestartPolicy: c.RestartPolicy})
		}
	}
	return out
}

type service struct {
	Spec   corev1.ServiceSpec
	Status struct{ LoadBalancer corev1.LoadBalancerStatus }
}

func trimService(s *service) fields {
	return fields{"spec": s.Spec, "status": corev1.ServiceStatus{LoadBalancer: s.Status.LoadBalancer}}
}

type endpointSlice struct {
	AddressType string
	Endpoints   []discoveryv1.Endpoint
	Ports       []discoveryv1.EndpointPort
}

func trimSlice(s *endpointSlice) fields {
	return fields{"addressType": s.AddressType, "endpoints": s.Endpoints, "ports": s.Ports}
}
