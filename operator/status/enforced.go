package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/resourceversion"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/policy/budget"
	"github.com/weirnet/weir/pkg/util/spell"
)

// progressEvery is the least time between two writes on a policy that some node lacks.
const progressEvery = 5 * time.Second

// The reasons of the condition Enforced.
const (
	reasonAllNodes = "AllNodes"
	reasonNodesLag = "NodesLag"
	reasonAudit    = "Audit"
	reasonRefused  = "Refused"
	reasonTooLarge = "TooLarge"
)

type policy struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              any `json:"spec"` // any, because a wrong policy must be readable too
	Specs             any `json:"specs"`
	Status            struct {
		Conditions []metav1.Condition `json:"conditions"`
	} `json:"status"`

	isForHosts bool // in the cache, which has no rules
}

func withoutRules(p *policy) policy {
	return policy{
		TypeMeta:   p.TypeMeta,
		ObjectMeta: metav1.ObjectMeta{Namespace: p.Namespace, Name: p.Name, UID: p.UID, ResourceVersion: p.ResourceVersion, Generation: p.Generation},
		Status:     p.Status,
		isForHosts: p.key() == v1alpha1.HostPolicies,
	}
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
	machines *k8s.Cache[k8s.CachedNode]
	kinds    []followed
	rollouts map[string]*rollout // by UID and generation
	reported map[string]string   // by kind, a resource version that every running agent will report
	settled  string              // the state of the last Sync that left nothing to do

	except     func() []string // see AuditExcept; nil: all is enforced
	namespaces []string        // its answer for the present Sync
}

// NewEnforced starts the caches in the group.
func NewEnforced(ctx context.Context, group *sync.WaitGroup, c *k8s.Client, shared k8s.Caches) *Enforced {
	e := &Enforced{nodes: shared.Agents, machines: shared.Nodes, reported: map[string]string{}}
	for _, r := range withEnforced(c) {
		e.kinds = append(e.kinds, followed{r, k8s.Reduced(ctx, group, r, withoutRules)})
	}
	return e
}

// withEnforced returns the resources that get the condition, in all their versions.
func withEnforced(c *k8s.Client) (all []k8s.Resource[policy]) {
	for _, k := range kinds {
		if k.resource == "networkpolicies" || k.resource == "ciliumcidrgroups" {
			continue
		}
		for _, version := range k.versions {
			all = append(all, k8s.At[policy](c, path.Join("/apis", k.group, version, k.resource)))
		}
	}
	return all
}

// AuditExcept says that the agents are set to enforce only some namespaces. Call it before Sync.
func (e *Enforced) AuditExcept(namespaces func() []string) { e.except = namespaces }

// Sync writes the conditions that have changed. Without any WeirNode it removes them.
func (e *Enforced) Sync(ctx context.Context) error {
	if !e.nodes.Listed() || !e.machines.Listed() {
		return nil
	}
	if e.except != nil {
		e.namespaces = e.except()
	}
	state := e.state()
	if state == e.settled {
		return nil
	}
	nodes, err := e.presentNodes()
	if err != nil {
		return err
	}
	e.settled = state
	before, errs := e.rollouts, []error{}
	e.rollouts = map[string]*rollout{}
	withdrawn, closedOn := withdrawnBy(nodes), closedBy(nodes)
	for _, k := range e.kinds {
		policies, err := k.cache.Shared()
		errs = append(errs, k8s.IgnoreRace(err)) // a cluster needs no CRDs
		for _, p := range policies {
			if k8s.BeginsRollout(p.Generation, p.Status.Conditions) {
				e.noteReported(p.Kind, p.ResourceVersion)
			}
		}
		for _, p := range policies {
			if len(nodes) == 0 {
				errs = append(errs, clearEnforced(ctx, k.Resource, *p))
				continue
			}
			key := string(p.UID) + strconv.FormatInt(p.Generation, 10)
			// True outlasts a new node, because its agent reads all policies before it connects a pod.
			staysTrue := p.condition("Enforced") == metav1.ConditionTrue && !e.audits(p) && !withdrawn(p.scope()) && len(closedOn(p)) == 0
			if p.condition("Valid") == "" || staysTrue || e.rollouts[key] != nil {
				continue
			}
			r := cmp.Or(before[key], &rollout{version: p.ResourceVersion})
			e.rollouts[key] = r
			errs = append(errs, k8s.IgnoreRace(e.write(ctx, k, p, r, e.judge(p, r, nodes, closedOn(p)))))
		}
	}
	if err = errors.Join(errs...); err != nil {
		e.settled = ""
	}
	return err
}

// state returns a text that changes with all that Sync reads.
func (e *Enforced) state() string {
	revision := e.nodes.Revision() + e.machines.Revision()
	for _, k := range e.kinds {
		revision += k.cache.Revision()
	}
	return fmt.Sprint(revision, e.namespaces)
}

func (e *Enforced) noteReported(kind, version string) {
	if !isAtLeast(e.reported[kind], version) {
		e.reported[kind] = version
	}
}

// write gives a policy its condition, unless that would only repeat the progress too soon.
func (e *Enforced) write(ctx context.Context, k followed, p *policy, r *rollout, c metav1.Condition) error {
	conditions := slices.Clone(p.Status.Conditions)

	// Agents do not report a version that has this condition, and a new leader may know no other.
	// Its removal makes a version that they do report, and that serves for all policies of the kind.
	if c.Reason == reasonNodesLag && !isAtLeast(e.reported[p.Kind], r.version) {
		meta.RemoveStatusCondition(&conditions, c.Type)
		stored, err := k.Patch(ctx, *p, "status", map[string]any{"conditions": conditions})
		if err == nil {
			e.noteReported(p.Kind, stored.ResourceVersion)
		}
		return err
	}

	if !meta.SetStatusCondition(&conditions, c) {
		return nil
	}
	if c.Status != metav1.ConditionTrue && time.Since(r.written) < progressEvery {
		e.settled = ""
		return nil
	}
	r.written = time.Now()
	_, err := k.Patch(ctx, *p, "status", map[string]any{"conditions": conditions})
	return err
}

// isAtLeast is false if either text is no resource version.
func isAtLeast(version, least string) bool {
	order, err := resourceversion.CompareResourceVersion(version, least)
	return err == nil && order >= 0
}

// presentNodes returns the WeirNodes without those of deleted Nodes, which stay for some minutes.
// If the Nodes cannot be read, it returns all.
func (e *Enforced) presentNodes() ([]v1alpha1.WeirNode, error) {
	nodes, err := e.nodes.All()
	machines, unread := e.machines.Shared()
	if unread != nil || len(machines) == 0 {
		return nodes, err
	}

	exists := map[string]bool{}
	for _, m := range machines {
		exists[m.Name] = true
	}
	return slices.DeleteFunc(nodes, func(n v1alpha1.WeirNode) bool { return !exists[n.Name] }), err
}

// closedBy returns a function that names the nodes which have closed a policy, because it does not fit their maps.
func closedBy(nodes []v1alpha1.WeirNode) func(*policy) []string {
	byKey := map[string][]string{}
	for _, n := range nodes {
		for key, value := range n.Spec.Policies {
			if value == budget.Reported {
				byKey[key] = append(byKey[key], n.Name)
			}
		}
	}

	return func(p *policy) []string {
		names := slices.Concat(byKey[budget.Key(p.Kind, p.Namespace, p.Name)], byKey[budget.Key(p.Kind, p.Namespace, "")])
		slices.Sort(names)
		return names
	}
}

// audits reports whether the settings leave some pods in the policy's reach in audit.
func (e *Enforced) audits(p *policy) bool {
	return e.except != nil && (p.Namespace == "" || !slices.Contains(e.namespaces, p.Namespace))
}

func (e *Enforced) judge(p *policy, r *rollout, nodes []v1alpha1.WeirNode, closedOn []string) metav1.Condition {
	c := metav1.Condition{Type: "Enforced", Status: metav1.ConditionFalse}
	switch {
	case p.condition("Valid") != metav1.ConditionTrue:
		c.Reason, c.Message = reasonRefused, "refused"
	case !e.audits(p) && len(closedOn) > 0:
		c.Reason, c.Message = reasonTooLarge, "too large for "+spell.FirstFew(closedOn, 3)
	case !e.audits(p):
		c = r.progress(p.scope(), nodes)
	case p.Namespace == "" && len(e.namespaces) > 0:
		c.Reason, c.Message = reasonAudit, "audit outside "+spell.FirstFew(e.namespaces, 3)
	default:
		c.Reason, c.Message = reasonAudit, "audit"
	}
	c.ObservedGeneration = p.Generation
	return c
}

// scope has the keys of a WeirNode's spec.policies that tell of a policy.
type scope struct{ everywhere, inNamespace string }

func (p *policy) scope() scope { return scope{p.key(), chained.NamespaceKey(p.key(), p.Namespace)} }

// versionOn returns the resource version up to which a node enforces such policies; empty: it enforces none.
func (s scope) versionOn(n *v1alpha1.WeirNode) string {
	return cmp.Or(n.Spec.Policies[s.everywhere], n.Spec.Policies[s.inNamespace])
}

// withdrawnBy returns a test whether some agent has reported, and enforces nothing in a scope. It walks
// the nodes once for each scope.
func withdrawnBy(nodes []v1alpha1.WeirNode) func(scope) bool {
	known := map[scope]bool{}
	return func(s scope) bool {
		if _, ok := known[s]; !ok {
			known[s] = slices.ContainsFunc(nodes, func(n v1alpha1.WeirNode) bool { return len(n.Spec.Policies) > 0 && s.versionOn(&n) == "" })
		}
		return known[s]
	}
}

// key returns the key of a WeirNode's spec.policies that tells of this policy.
func (p *policy) key() string {
	if p.isForHosts {
		return v1alpha1.HostPolicies
	}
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

func (r *rollout) progress(s scope, nodes []v1alpha1.WeirNode) metav1.Condition {
	var late []string
	for _, n := range nodes {
		if !isAtLeast(s.versionOn(&n), r.version) {
			late = append(late, n.Name)
		}
	}
	c := metav1.Condition{Type: "Enforced", Status: metav1.ConditionTrue, Reason: reasonAllNodes, Message: fmt.Sprintf("%d/%d", len(nodes)-len(late), len(nodes))}
	if slices.Sort(late); len(late) > 3 {
		late = append(late[:3], fmt.Sprintf("%d more", len(late)-3))
	}
	if len(late) > 0 {
		c.Status, c.Reason, c.Message = metav1.ConditionFalse, reasonNodesLag, c.Message+", not on "+strings.Join(late, ", ")
	}
	return c
}
