package taints

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
	"k8s.io/klog/v2"

	"github.com/weirnet/weir/pkg/k8s"
)

// Admit returns the taints with which a new Node, given as JSON, must be stored. It returns none if the Node can stay as it is.
// The DaemonSet of the agents is in the namespace.
func Admit(ctx context.Context, c *k8s.Client, namespace string, object []byte) ([]corev1.Taint, error) {
	var n node
	if err := json.Unmarshal(object, &n); err != nil {
		return nil, fmt.Errorf("read the Node: %w", err)
	}

	agent, err := readAgent(ctx, c, namespace)
	if err != nil || !getsAgent(n, agent) {
		return nil, err
	}
	return n.held().Spec.Taints, nil
}

// readAgent returns the template of the agents' pods, or nil if they are uninstalled.
func readAgent(ctx context.Context, c *k8s.Client, namespace string) (*corev1.PodSpec, error) {
	set, err := k8s.At[appsv1.DaemonSet](c, "/apis/apps/v1/namespaces/"+namespace+"/daemonsets").Get(ctx, "weir")
	switch {
	case k8s.NotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("find the nodes that get an agent: %w", err)
	}
	return &set.Spec.Template.Spec, nil
}

// getsAgent reports whether the DaemonSet will give the node a pod, once the node has started.
func getsAgent(n node, agent *corev1.PodSpec) bool {
	if agent == nil {
		return false
	}

	// A Node that was created for a machine which has not booted yet gets this label from its kubelet.
	have := labels.Set{}
	if n.Status.NodeInfo.KubeletVersion == "" {
		have[corev1.LabelOSStable] = "linux"
	}
	maps.Copy(have, n.Labels)

	repels := func(t corev1.Taint) bool {
		tolerates := func(o corev1.Toleration) bool { return o.ToleratesTaint(klog.Background(), &t, true) }
		return t.Effect != corev1.TaintEffectPreferNoSchedule && !isTemporary(t) && !slices.ContainsFunc(agent.Tolerations, tolerates)
	}
	return labels.SelectorFromSet(agent.NodeSelector).Matches(have) &&
		matchesAffinity(agent.Affinity, n.Name, have) &&
		!slices.ContainsFunc(n.freed().Spec.Taints, repels)
}

// temporaryTaints are the prefixes of the keys that Kubernetes or others remove from a healthy node. The agent would come
// at the same moment as all other pods.
var temporaryTaints = []string{
	"node.kubernetes.io/",
	"node.cloudprovider.kubernetes.io/",
	"node.cluster.x-k8s.io/uninitialized",
	"startup-taint.cluster-autoscaler.kubernetes.io/",
	"ignore-taint.cluster-autoscaler.kubernetes.io/",
	"readiness.k8s.io/",
	karpenterUnregistered,
}

func isTemporary(t corev1.Taint) bool {
	return slices.ContainsFunc(temporaryTaints, func(prefix string) bool { return strings.HasPrefix(t.Key, prefix) })
}

func matchesAffinity(a *corev1.Affinity, name string, have labels.Set) bool {
	if a == nil || a.NodeAffinity == nil || a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		return true
	}
	return slices.ContainsFunc(a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms, func(t corev1.NodeSelectorTerm) bool {
		isEmpty := len(t.MatchExpressions)+len(t.MatchFields) == 0
		return !isEmpty && meetsAll(t.MatchExpressions, have) && meetsAll(t.MatchFields, labels.Set{"metadata.name": name})
	})
}

func meetsAll(requirements []corev1.NodeSelectorRequirement, have labels.Set) bool {
	for _, r := range requirements {
		parsed, err := labels.NewRequirement(r.Key, operators[r.Operator], r.Values)
		if err != nil || !parsed.Matches(have) {
			return false
		}
	}
	return true
}

var operators = map[corev1.NodeSelectorOperator]selection.Operator{
	corev1.NodeSelectorOpIn:           selection.In,
	corev1.NodeSelectorOpNotIn:        selection.NotIn,
	corev1.NodeSelectorOpExists:       selection.Exists,
	corev1.NodeSelectorOpDoesNotExist: selection.DoesNotExist,
	corev1.NodeSelectorOpGt:           selection.GreaterThan,
	corev1.NodeSelectorOpLt:           selection.LessThan,
}
