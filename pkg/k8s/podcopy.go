package k8s

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/workload"
)

// RenewEvery is the time between two renewals of the v1alpha1.Publisher.
const RenewEvery = 10 * time.Second

// Describe returns the description of a pod of the API server, whose labels have neither commas nor equals signs.
func Describe(pod *workload.Pod) v1alpha1.Description {
	pairs := make([]string, len(pod.Labels))
	for i, l := range pod.Labels {
		pairs[i] = l.Key + "=" + l.Value
	}
	return v1alpha1.Description{
		Workload:       cmp.Or(pod.Workload, v1alpha1.NoWorkload),
		Labels:         strings.Join(pairs, ","),
		ServiceAccount: pod.ServiceAccount,
	}
}

// CopyOf returns what other nodes need to know of a pod.
func CopyOf(pod *workload.Pod) v1alpha1.PodCopy {
	c := v1alpha1.PodCopy{Pod: pod.Key(), UID: pod.UID, Description: Describe(pod), Node: pod.Node, Phase: pod.Phase, HostNetwork: pod.HostNetwork}
	for _, a := range pod.IPs {
		c.Addresses = append(c.Addresses, a.String())
	}
	for _, p := range pod.NamedPorts {
		c.Ports = append(c.Ports, v1alpha1.Port{Name: p.Name, Proto: p.Proto.String(), Port: p.Port})
	}
	for _, h := range pod.HostPorts {
		address, _ := h.Addr.MarshalText() // it never fails, and is empty for the zero value
		c.HostPorts = append(c.HostPorts, v1alpha1.HostPort{Address: string(address), Proto: h.Proto.String(), Port: h.Port, Target: h.Target})
	}
	return c
}

// withDescription is the reverse of Describe.
func withDescription(d v1alpha1.Description) *workload.Pod {
	pod := &workload.Pod{ServiceAccount: intern(d.ServiceAccount)}
	if d.Workload != v1alpha1.NoWorkload {
		pod.Workload = intern(d.Workload)
	}
	if d.Labels == "" {
		return pod
	}

	pod.Labels = make(workload.Labels, 0, strings.Count(d.Labels, ",")+1)
	for pair := range strings.SplitSeq(intern(d.Labels), ",") { // replicas share the text
		key, value, _ := strings.Cut(pair, "=")
		pod.Labels = append(pod.Labels, workload.Label{Key: key, Value: value})
	}
	slices.SortStableFunc(pod.Labels, func(a, b workload.Label) int { return strings.Compare(a.Key, b.Key) })
	return pod
}
