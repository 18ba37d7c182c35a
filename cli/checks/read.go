package checks

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

const (
	systemPath = "/api/v1/namespaces/kube-system"
	calicoPath = "/apis/crd.projectcalico.org/v1"
	// calicoV3Path may mirror calicoPath. Since Calico 3.32 it may also be the only one.
	calicoV3Path = "/apis/projectcalico.org/v3"
	eksPath      = "/apis/networking.k8s.aws/v1alpha1"
)

// Reader reads from an API server, with a time limit for each request.
type Reader interface {
	Get(ctx context.Context, path string, into any) error
	List(ctx context.Context, path string, each func(json.RawMessage)) error
}

// cluster is one check in progress.
type cluster struct {
	Report
	api Reader

	nodes        []corev1.Node
	daemonSets   []appsv1.DaemonSet // those that should have a pod; GKE keeps idle ones for all its options
	systemPods   []corev1.Pod
	sawWorkloads bool // the three lists above are complete

	podAddresses []netip.Addr // in all namespaces
	sawAllPods   bool

	agentNodes  []corev1.Node // where an agent would run
	neighbours  []neighbour
	clusterCIDR string // of kube-proxy
}

func (c *cluster) readWorkloads(ctx context.Context) {
	c.nodes = list[corev1.Node](ctx, c, "/api/v1/nodes", "Nodes")
	if len(c.nodes) == 0 && len(c.Unread) == 0 {
		c.Unread = append(c.Unread, "Nodes: the cluster has none yet")
	}

	c.readDaemonSets(ctx)
	c.systemPods = list[corev1.Pod](ctx, c, systemPath+"/pods", "the Pods of kube-system")
	c.sawWorkloads = len(c.Unread) == 0
}

func (c *cluster) readDaemonSets(ctx context.Context) {
	c.daemonSets = slices.DeleteFunc(list[appsv1.DaemonSet](ctx, c, "/apis/apps/v1/daemonsets", "DaemonSets"),
		func(d appsv1.DaemonSet) bool { return d.Status.DesiredNumberScheduled == 0 })
}

func (c *cluster) readServiceCIDRs(ctx context.Context) (out []string) {
	if olderThan(c.Kubernetes, "1.33") { // RBAC also refuses kinds that do not exist
		return nil
	}
	for _, s := range list[networkingv1.ServiceCIDR](ctx, c, "/apis/networking.k8s.io/v1/servicecidrs", "ServiceCIDRs") {
		out = append(out, s.Spec.CIDRs...)
	}
	return out
}

// list returns the items that could be read, and notes a failure.
func list[T any](ctx context.Context, c *cluster, path, what string) (all []T) {
	var undecoded error
	c.noteUnread(what, c.api.List(ctx, path, func(text json.RawMessage) {
		var item T
		if err := json.Unmarshal(text, &item); err != nil {
			undecoded = err
		} else {
			all = append(all, item)
		}
	}))
	c.noteUnread(what, undecoded)
	return all
}

// listOfCalico is list for a resource that Calico keeps in either of its groups.
func listOfCalico[T any](ctx context.Context, c *cluster, resource, what string) []T {
	failures := len(c.Unread)
	if all := list[T](ctx, c, calicoPath+resource, what); len(all) > 0 || len(c.Unread) > failures {
		return all
	}
	return list[T](ctx, c, calicoV3Path+resource, what)
}

// count returns the number of items in some collections. A failure comes before the error about a missing kind.
func (c *cluster) count(ctx context.Context, paths ...string) (count int, err error) {
	for _, path := range paths {
		if next := c.api.List(ctx, path, func(json.RawMessage) { count++ }); next != nil && !isFailure(err) {
			err = next
		}
	}
	return count, err
}

// mayHave reports whether some collections have an item, or cannot be read.
func (c *cluster) mayHave(ctx context.Context, paths ...string) bool {
	count, err := c.count(ctx, paths...)
	return count > 0 || isFailure(err)
}

// isFailure reports whether an error leaves it open what the cluster has.
func isFailure(err error) bool { return err != nil && !apierrors.IsNotFound(err) }

func (c *cluster) noteUnread(what string, err error) {
	if isFailure(err) {
		c.Unread = append(c.Unread, fmt.Sprintf("%s: %v", what, err))
	}
}
