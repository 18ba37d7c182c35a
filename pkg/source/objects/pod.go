package objects

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// Container has the fields of a container that say on which ports it listens.
type Container struct {
	k8s.Partial
	Ports         []corev1.ContainerPort         `json:"ports"`
	RestartPolicy *corev1.ContainerRestartPolicy `json:"restartPolicy"`
}

// Pod returns the row of a pod, and all its ports, also those without a name.
func Pod(d k8s.Document, p *corev1.Pod, o Options) (*workload.Pod, []workload.NamedPort, error) {
	if err := CheckName(d, &p.ObjectMeta); err != nil {
		return nil, nil, err
	}

	row := &workload.Pod{
		Namespace:      p.Namespace,
		Name:           p.Name,
		UID:            string(p.UID),
		Labels:         workload.LabelsOf(p.Labels),
		Annotations:    p.Annotations,
		Node:           p.Spec.NodeName,
		HostNetwork:    p.Spec.HostNetwork,
		Phase:          string(p.Status.Phase),
		ServiceAccount: p.Spec.ServiceAccountName,
		Bandwidth:      bandwidthOf(p.Annotations),
		Condition:      conditionOf(p),
		Workload:       controllerName(&p.ObjectMeta),
	}

	ports, err := PodPorts(d, "spec", containersOf(p.Spec.InitContainers), containersOf(p.Spec.Containers))
	if err != nil {
		return nil, nil, err
	}
	row.NamedPorts = WithNames(ports)
	if !p.Spec.HostNetwork {
		row.HostPorts = podHostPorts(&p.Spec)
	}

	ips := p.Status.PodIPs
	if len(ips) == 0 && p.Status.PodIP != "" {
		ips = []corev1.PodIP{{IP: p.Status.PodIP}}
	}
	for i, ip := range ips {
		a, err := netip.ParseAddr(ip.IP)
		if err != nil || a.Zone() != "" {
			field := "status.podIP"
			if len(p.Status.PodIPs) > 0 {
				field = fmt.Sprintf("status.podIPs[%d].ip", i)
			}
			return nil, nil, Mistake(d, field, fmt.Sprintf("%q is not an IP address", ip.IP), "give one like 10.0.0.1, or remove it")
		}
		row.IPs = append(row.IPs, a.Unmap())
	}
	return row, ports, nil
}

func containersOf(list []corev1.Container) (out []Container) {
	for i := range list {
		out = append(out, Container{Ports: list[i].Ports, RestartPolicy: list[i].RestartPolicy})
	}
	return out
}

// PodPorts returns the ports of all containers that run as long as the pod, whose spec has
// the path at. An init container counts only if its restartPolicy is Always; the ports of
// other init containers are only checked.
func PodPorts(d k8s.Document, at string, inits, containers []Container) (out []workload.NamedPort, err error) {
	for i, ctr := range inits {
		ports, err := portsOf(d, fmt.Sprintf("%s.initContainers[%d]", at, i), ctr)
		if err != nil {
			return nil, err
		}
		if isSidecar(ctr.RestartPolicy) {
			out = append(out, ports...)
		}
	}

	for i, ctr := range containers {
		ports, err := portsOf(d, fmt.Sprintf("%s.containers[%d]", at, i), ctr)
		if err != nil {
			return nil, err
		}
		out = append(out, ports...)
	}
	return out, nil
}

func isSidecar(policy *corev1.ContainerRestartPolicy) bool {
	return policy != nil && *policy == corev1.ContainerRestartPolicyAlways
}

// WithNames returns the ports that have a name.
func WithNames(ports []workload.NamedPort) (out []workload.NamedPort) {
	for _, p := range ports {
		if p.Name != "" {
			out = append(out, p)
		}
	}
	return out
}

// portsOf reads the ports of a container, also ports without a name.
func portsOf(d k8s.Document, at string, ctr Container) (out []workload.NamedPort, err error) {
	for j, port := range ctr.Ports {
		path := func(field string) string { return fmt.Sprintf("%s.ports[%d].%s", at, j, field) }
		if port.ContainerPort < 1 || port.ContainerPort > 65535 {
			return nil, Mistake(d, path("containerPort"), fmt.Sprintf("%d is not a port", port.ContainerPort), "give 1 to 65535")
		}

		proto := types.ProtoTCP
		if port.Protocol != "" {
			if proto, err = types.ParseProto(string(port.Protocol)); err != nil || !proto.HasPorts() {
				return nil, Mistake(d, path("protocol"), fmt.Sprintf("%q is not known", port.Protocol), "give TCP, UDP or SCTP")
			}
		}
		out = append(out, workload.NamedPort{Name: port.Name, Proto: proto, Port: uint16(port.ContainerPort)})
	}
	return out, nil
}

// controllerName names a pod's controller as Kind/name; empty: it has none. The name of a
// Deployment follows from that of its ReplicaSet.
func controllerName(pod *metav1.ObjectMeta) string {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil {
		return ""
	}
	if name, ok := strings.CutSuffix(owner.Name, "-"+pod.Labels["pod-template-hash"]); ok && owner.Kind == "ReplicaSet" {
		return "Deployment/" + name
	}
	return owner.Kind + "/" + owner.Name
}

// conditionOf counts a pod without the condition Ready as ready, because nothing probes the
// pods of a folder.
func conditionOf(p *corev1.Pod) workload.Condition {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady && c.Status != corev1.ConditionTrue {
			return workload.NotReady
		}
	}
	if p.DeletionTimestamp != nil {
		return workload.Terminating
	}
	return workload.Ready
}

// podHostPorts returns those of all containers. An init container that ends may declare the same
// host port as a later container, which then gets it.
func podHostPorts(spec *corev1.PodSpec) []workload.HostPort {
	sidecars := slices.DeleteFunc(slices.Clone(spec.InitContainers), func(c corev1.Container) bool { return !isSidecar(c.RestartPolicy) })
	all := hostPortsOf(slices.Concat(spec.Containers, sidecars))
	for _, h := range hostPortsOf(spec.InitContainers) {
		if !slices.ContainsFunc(all, func(other workload.HostPort) bool { return other.Proto == h.Proto && other.Port == h.Port }) {
			all = append(all, h)
		}
	}
	return all
}

// hostPortsOf leaves out the host ports that a kubelet would refuse. PodPorts has checked the other fields.
func hostPortsOf(containers []corev1.Container) (out []workload.HostPort) {
	for _, c := range containers {
		for _, p := range c.Ports {
			h := workload.HostPort{Proto: types.ProtoTCP, Port: uint16(p.HostPort), Target: uint16(p.ContainerPort)}
			if p.Protocol != "" {
				h.Proto, _ = types.ParseProto(string(p.Protocol))
			}
			var ok bool
			h.Addr, ok = plainAddr(p.HostIP)
			if (ok || p.HostIP == "") && p.HostPort > 0 && p.HostPort <= 65535 {
				out = append(out, h)
			}
		}
	}
	return out
}
