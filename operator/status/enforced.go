package status

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/resourceversion"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

// progressEvery is the least time between two writes on a policy that some node lacks.
const progressEvery = 5 * time.Second

type policy struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              any `json:"spec"` // any, because a wrong policy must be readable too
	Specs             any `json:"specs"`
	Status            struct {
		Conditions []metav1.Condition `json:"conditions"`
	} `json:"status"`
}

type followed struct {
	k8s.Resource[policy]
	cache *k8s.Cache[policy]
}

// rollout is one generation of a policy on its way to the nodes.
type rollout struct {
	version string // a resource version at which the policy had this generation
	written time.Time
}

// Enforced keeps the condition Enforced, which counts the nodes that have a policy in force.
type Enforced struct {
	nodes    *k8s.Cache[v1alpha1.WeirNode]
	kinds    []followed
	rollouts map[string]*rollout // by UID and generation
}

// NewEnforced starts the caches in the group.
func NewEnforced(ctx context.Context, group *sync.WaitGroup, c *k8s.Client, nodes *k8s.Cache[v1alpha1.WeirNode]) *Enforced {
	e := &Enforced{nodes: nodes}
	for _, k := range kinds {
		if k.resource == "networkpolicies" || k.resource == "ciliumcidrgroups" {
			continue
		}
		for _, version := range k.versions {
			r := k8s.At[policy](c, path.Join("/apis", k.group, version, k.resource))
			e.kinds = append(e.kinds, followed{r, r.Cache(ctx, group)})
		}
	}
	return e
}

// Sync writes the conditions that have changed. One that is True stays so for its generation,
// because an agent that comes later reads all policies before it connects a pod.
func (e *Enforced) Sync(ctx context.Context) error {
	nodes, err := e.nodes.All()
	if len(nodes) == 0 {
		return err
	}
	before, errs := e.rollouts, []error{}
	e.rollouts = map[string]*rollout{}
	for _, k := range e.kinds {
		policies, err := k.cache.All()
		errs = append(errs, k8s.IgnoreRace(err)) // a cluster needs no CRDs
		for _, p := range policies {
			key, valid, was := fmt.Sprint(p.UID, p.Generation), p.condition("Valid"), p.condition("Enforced")
			if valid == "" || was == metav1.ConditionTrue || e.rollouts[key] != nil {
				continue
			}
			r := before[key]
			if r == nil {
				r = &rollout{version: p.ResourceVersion}
			}
			e.rollouts[key] = r
			c := r.progress(p.key(), nodes)
			if valid != metav1.ConditionTrue {
				c.Status, c.Reason, c.Message = metav1.ConditionFalse, "Refused", "refused"
			}
			c.ObservedGeneration = p.Generation
			conditions := slices.Clone(p.Status.Conditions)
			if meta.SetStatusCondition(&conditions, c) && (c.Status == metav1.ConditionTrue || time.Since(r.written) >= progressEvery) {
				r.written = time.Now()
				_, err := k.Patch(ctx, p, "status", map[string]any{"conditions": conditions})
				errs = append(errs, k8s.IgnoreRace(err))
			}
		}
	}
	return errors.Join(errs...)
}

// key returns the key of a WeirNode's spec.policies that tells of this policy.
func (p *policy) key() string {
	rules, _ := p.Specs.([]any)
	for _, rule := range slices.Concat(rules, []any{p.Spec}) {
		if fields, _ := rule.(map[string]any); fields["nodeSelector"] != nil {
			return v1alpha1.HostPolicies
		}
	}
	return p.Kind
}

// condition returns the status of a condition; it is empty unless it is about the present generation.
func (p *policy) condition(name string) metav1.ConditionStatus {
	if c := meta.FindStatusCondition(p.Status.Conditions, name); c != nil && c.ObservedGeneration == p.Generation {
		return c.Status
	}
	return ""
}

func (r *rollout) progress(key string, nodes []v1alpha1.WeirNode) metav1.Condition {
	var late []string
	for _, n := range nodes {
		if order, err := resourceversion.CompareResourceVersion(n.Spec.Policies[key], r.version); err != nil || order < 0 {
			late = append(late, n.Name)
		}
	}
	c := metav1.Condition{Type: "Enforced", Status: metav1.ConditionTrue, Reason: "AllNodes", Message: fmt.Sprintf("%d/%d", len(nodes)-len(late), len(nodes))}
	if slices.Sort(late); len(late) > 3 {
		late = append(late[:3], fmt.Sprintf("%d more", len(late)-3))
	}
	if len(late) > 0 {
		c.Status, c.Reason, c.Message = metav1.ConditionFalse, "NodesLag", c.Message+", not on "+strings.Join(late, ", ")
	}
	return c
}
