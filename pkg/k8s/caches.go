package k8s

import (
	"context"
	"net/url"
	"sync"
	"unique"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	table "github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// Caches are those that the operator's controllers of own kinds share.
type Caches struct {
	// Pods starts the cache of CachePods at its first call, because a cluster without slices needs none.
	Pods func() *Cache[workload.Pod]

	Nodes      *Cache[CachedNode]
	Agents     *Cache[v1alpha1.WeirNode]
	Slices     *Cache[v1alpha1.WeirEndpointSlice]
	Identities *Cache[v1alpha1.WeirIdentity] // without Spec.Labels
	Claims     *Cache[v1alpha1.WeirClaim]
}

// CachedNode is the part of a Node that its heartbeats do not change.
type CachedNode struct {
	Name      string
	PodCIDRs  []string
	Addresses []corev1.NodeAddress
}

// Caches starts the caches in goroutines of the group. They end with ctx.
func (c *Client) Caches(ctx context.Context, group *sync.WaitGroup) Caches {
	own := c.Own()
	return Caches{
		Pods:       sync.OnceValue(func() *Cache[workload.Pod] { return c.CachePods(ctx, group) }),
		Nodes:      Reduced(ctx, group, c.Nodes(), reduceNode),
		Agents:     own.Nodes.Cache(ctx, group),
		Slices:     own.Slices.Cache(ctx, group),
		Identities: Reduced(ctx, group, own.Identities, reduceIdentity),
		Claims:     own.Claims.Cache(ctx, group),
	}
}

func reduceNode(n *corev1.Node) CachedNode {
	return CachedNode{Name: n.Name, PodCIDRs: n.Spec.PodCIDRs, Addresses: n.Status.Addresses}
}

func reduceIdentity(id *v1alpha1.WeirIdentity) v1alpha1.WeirIdentity {
	id.Spec.Labels = nil
	return *id
}

// CachePods follows all Pods of the cluster until ctx ends. A row is what an agent would make of the Pod, without
// annotations, bandwidth and condition. So the UID of a static pod is the one that CNI gets.
// A Pod that an agent cannot read has only its namespace, name, UID and node.
func (c *Client) CachePods(ctx context.Context, group *sync.WaitGroup) *Cache[workload.Pod] {
	pods := asProtobuf[corev1.Pod](c, table.Pod)
	pods.probePath = "/api/v1/namespaces/kube-system/pods" // without a namespace, the server would search all Pods
	return Reduced(ctx, group, pods, reducePod)
}

// ReadPod returns the present Pod as the cache would have it, or nil.
func (c *Client) ReadPod(ctx context.Context, namespace, name string) (*workload.Pod, error) {
	pod, found, err := At[corev1.Pod](c, "/api/v1/namespaces/"+url.PathEscape(namespace)+"/pods").find(ctx, name)
	if err != nil || !found {
		return nil, err
	}
	return new(reducePod(&pod)), nil
}

func reducePod(pod *corev1.Pod) workload.Pod {
	trim(pod)
	row, isRead := objects.FromServer(pod, objects.Options{}).Value.(*workload.Pod)
	if !isRead {
		return workload.Pod{Namespace: pod.Namespace, Name: pod.Name, UID: string(pod.UID), Node: pod.Spec.NodeName}
	}

	for i, l := range row.Labels {
		row.Labels[i] = workload.Label{Key: intern(l.Key), Value: intern(l.Value)}
	}
	return workload.Pod{
		Namespace:      intern(row.Namespace),
		Name:           row.Name,
		UID:            row.UID,
		Labels:         row.Labels,
		NamedPorts:     row.NamedPorts,
		HostPorts:      row.HostPorts,
		Node:           intern(row.Node),
		HostNetwork:    row.HostNetwork,
		Phase:          intern(row.Phase),
		IPs:            row.IPs,
		ServiceAccount: intern(row.ServiceAccount),
		Workload:       intern(row.Workload),
	}
}

// intern returns a text that shares its memory with the equal ones of recent calls.
func intern(text string) string { return unique.Make(text).Value() }
