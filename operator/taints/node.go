package taints

import (
	"context"
	"errors"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/source/objects"
)

// seenAnnotation marks a Node that must not get the taint again.
const seenAnnotation = "node.weir.net/startup-seen"

// The label and the taint with which the kubelets of Karpenter's nodes register.
const (
	karpenterPool         = "karpenter.sh/nodepool"
	karpenterUnregistered = "karpenter.sh/unregistered"
)

// node has the fields of a Node that this package reads.
type node struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Taints []corev1.Taint `json:"taints"`
	} `json:"spec"`
	Status struct {
		Conditions []map[string]any `json:"conditions"` // they are written back as they were
		NodeInfo   struct {
			KubeletVersion string `json:"kubeletVersion"`
		} `json:"nodeInfo"`
	} `json:"status"`
}

func nodesOf(c *k8s.Client) k8s.Resource[node] { return k8s.At[node](c, "/api/v1/nodes") }

// reduceNode drops the annotations of others, and the conditions unless they must be written.
func reduceNode(n *node) node {
	maps.DeleteFunc(n.Annotations, func(key, _ string) bool { return key != seenAnnotation })
	if !slices.ContainsFunc(n.Status.Conditions, isNetworkUnavailable) {
		n.Status.Conditions = nil
	}
	return *n
}

func isNetworkUnavailable(condition map[string]any) bool {
	return condition["type"] == string(corev1.NodeNetworkUnavailable) && condition["status"] != "False"
}

func (n node) isSeen() bool { return n.Annotations[seenAnnotation] != "" }

// held returns the node with the startup taint that its autoscaler knows. A node that has one already gets no second,
// because its autoscaler may have been told only of that one.
func (n node) held() node {
	if objects.StartupTaintAmong(n.Spec.Taints) != "" {
		return n
	}

	key := objects.AutoscalerTaint
	isUnregistered := slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == karpenterUnregistered })
	if isUnregistered || n.Labels[karpenterPool] != "" {
		key = objects.KarpenterTaint
	}
	n.Spec.Taints = append(slices.Clone(n.Spec.Taints), corev1.Taint{Key: key, Effect: corev1.TaintEffectNoSchedule})
	return n
}

// freed returns the node without startup taints.
func (n node) freed() node {
	n.Spec.Taints = slices.DeleteFunc(slices.Clone(n.Spec.Taints), objects.IsStartupTaint)
	return n
}

// write gives a stored node the wanted taints, which only add to its own or only lack some, and then the annotation.
func write(ctx context.Context, nodes k8s.Resource[node], n node, taints []corev1.Taint, seen bool) (_ node, err error) {
	if len(taints) != len(n.Spec.Taints) {
		n, err = nodes.Patch(ctx, n, "spec", map[string]any{"taints": taints})
		if err != nil {
			return n, err
		}
	}
	if seen == n.isSeen() {
		return n, nil
	}

	annotations := map[string]any{seenAnnotation: nil}
	if seen {
		annotations[seenAnnotation] = "true"
	}
	return nodes.Patch(ctx, n, "metadata", map[string]any{"resourceVersion": n.ResourceVersion, "annotations": annotations})
}

// FreeAll removes the startup taints and the annotation from all Nodes. It may be repeated.
func FreeAll(ctx context.Context, c *k8s.Client) error {
	nodes := nodesOf(c)
	all, err := nodes.List(ctx)
	errs := []error{err}
	for _, n := range all {
		if _, err := write(ctx, nodes, n, n.freed().Spec.Taints, false); !k8s.NotFound(err) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
