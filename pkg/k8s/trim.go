package k8s

import (
	"cmp"
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// trim clears the fields of a workload that Weir does not read. So the object stays the same while
// only these change, such as the heartbeat of a Node.
func trim(object runtime.Object) {
	switch v := object.(type) {
	case *corev1.Namespace:
		*v = corev1.Namespace{ObjectMeta: trimMeta(&v.ObjectMeta)}

	case *corev1.Node:
		spec := corev1.NodeSpec{PodCIDR: v.Spec.PodCIDR, PodCIDRs: v.Spec.PodCIDRs, Unschedulable: objects.IsCordoned(v)}
		if slices.ContainsFunc(v.Spec.Taints, func(t corev1.Taint) bool { return t.Key == workload.ScaleDownTaint }) {
			spec.Taints = []corev1.Taint{{Key: workload.ScaleDownTaint}}
		}
		status := corev1.NodeStatus{Addresses: v.Status.Addresses, NodeInfo: corev1.NodeSystemInfo{BootID: v.Status.NodeInfo.BootID}}
		if objects.IsSilent(v) {
			status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}
		}
		meta := trimMeta(&v.ObjectMeta)
		meta.CreationTimestamp = v.CreationTimestamp
		*v = corev1.Node{ObjectMeta: meta, Spec: spec, Status: status}

	case *corev1.Pod:
		ready := corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionFalse}
		if i := slices.IndexFunc(v.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady }); i >= 0 {
			ready.Status = v.Status.Conditions[i].Status
		}
		*v = corev1.Pod{
			ObjectMeta: trimMeta(&v.ObjectMeta),
			Spec: corev1.PodSpec{
				NodeName:           v.Spec.NodeName,
				HostNetwork:        v.Spec.HostNetwork,
				ServiceAccountName: v.Spec.ServiceAccountName,
				InitContainers:     onlyPorts(v.Spec.InitContainers),
				Containers:         onlyPorts(v.Spec.Containers),
			},
			Status: corev1.PodStatus{Phase: v.Status.Phase, PodIPs: v.Status.PodIPs, Conditions: []corev1.PodCondition{ready}},
		}

	case *corev1.Service:
		v.ObjectMeta = trimMeta(&v.ObjectMeta)
		v.Status.Conditions = nil

	case *discoveryv1.EndpointSlice:
		v.ObjectMeta = trimMeta(&v.ObjectMeta)
	}
}

func trimMeta(m *metav1.ObjectMeta) metav1.ObjectMeta {
	out := metav1.ObjectMeta{Namespace: m.Namespace, Name: m.Name, Labels: m.Labels}
	if m.DeletionTimestamp != nil {
		out.DeletionTimestamp = new(metav1.Unix(1, 0)) // only its presence counts; the zero time would be encoded as null
	}
	out.UID, out.Annotations, out.OwnerReferences = trimmedFields(m.UID, m.Annotations, m.OwnerReferences)
	return out
}

// trimmedFields reduces the metadata of any kind. Its results share no memory with large arguments.
func trimmedFields[UID ~string](
	uid UID, annotations map[string]string, owners []metav1.OwnerReference,
) (_ UID, read map[string]string, controller []metav1.OwnerReference) {
	for key, value := range annotations {
		if readsAnnotation(key) {
			if read == nil {
				read = map[string]string{}
			}
			read[key] = value
		}
	}

	// Only the controller is read. Very many other owners would make the object too large.
	controller = slices.DeleteFunc(owners, func(o metav1.OwnerReference) bool { return o.Controller == nil || !*o.Controller })
	// The kubelet gives CNI the UID of a static pod, not that of its mirror in the API server.
	return cmp.Or(UID(annotations[corev1.MirrorPodAnnotationKey]), uid), read, controller
}

func onlyPorts(containers []corev1.Container) (out []corev1.Container) {
	for i := range containers {
		if c := &containers[i]; len(c.Ports) > 0 {
			out = append(out, corev1.Container{Ports: c.Ports, RestartPolicy: c.RestartPolicy})
		}
	}
	return out
}

// encode returns the JSON of a trimmed workload.
func (k kind) encode(object runtime.Object) string {
	object.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{Group: k.group, Version: k.versions[0], Kind: k.name})
	text, _ := json.Marshal(object) // all fields of these types can be encoded
	return string(text)
}
