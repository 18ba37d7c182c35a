package taints

import (
	"context"
	"errors"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
)

const (
	taint  = "node.weir.net/agent-not-ready"
	agents = "app.kubernetes.io/name=weir"
)

type node struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Taints []corev1.Taint `json:"taints"`
	} `json:"spec"`
	Status struct {
		Conditions []map[string]any `json:"conditions"` // they are written back as they were
	} `json:"status"`
}

// Remover is the controller.
type Remover struct {
	resource k8s.Resource[node]
	nodes    *k8s.Cache[node]
	pods     *k8s.Cache[corev1.Pod]
}

// New starts the caches in the group. The pods of the agents are in the namespace.
func New(ctx context.Context, group *sync.WaitGroup, c *k8s.Client, namespace string) *Remover {
	nodes := k8s.At[node](c, "/api/v1/nodes")
	return &Remover{nodes, nodes.Cache(ctx, group), k8s.At[corev1.Pod](c, "/api/v1/namespaces/"+namespace+"/pods").Selected(agents).Cache(ctx, group)}
}

// Sync opens the nodes whose agents are ready.
func (r *Remover) Sync(ctx context.Context) error {
	nodes, errNodes := r.nodes.All()
	pods, errPods := r.pods.All()
	errs, ready := []error{errNodes, errPods}, map[string]bool{}
	for _, p := range pods {
		if p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
			return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
		}) {
			ready[p.Spec.NodeName] = true
		}
	}
	for _, n := range nodes {
		if ready[n.Name] {
			errs = append(errs, k8s.IgnoreRace(r.open(ctx, n)))
		}
	}
	return errors.Join(errs...)
}

func (r *Remover) open(ctx context.Context, n node) (err error) {
	if others := slices.DeleteFunc(slices.Clone(n.Spec.Taints), func(t corev1.Taint) bool { return t.Key == taint }); len(others) < len(n.Spec.Taints) {
		if n, err = r.resource.Patch(ctx, n, "spec", map[string]any{"taints": others}); err != nil {
			return err
		}
	}
	for i, c := range n.Status.Conditions {
		if c["type"] == string(corev1.NodeNetworkUnavailable) && c["status"] != "False" {
			conditions, now := slices.Clone(n.Status.Conditions), metav1.Now()
			conditions[i] = map[string]any{"type": c["type"], "status": "False", "reason": "WeirIsReady", "message": "Weir's agent is ready", "lastHeartbeatTime": now, "lastTransitionTime": now}
			_, err = r.resource.Patch(ctx, n, "status", map[string]any{"conditions": conditions})
		}
	}
	return err
}
