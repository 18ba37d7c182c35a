package folder

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// HasAllPodsOf reports whether the folder has workloads in a namespace, and nothing that was not read may add to them.
func (f *Folder) HasAllPodsOf(namespace string) bool {
	isInside := func(p simulate.SketchedPod) bool { return p.Namespace == namespace && !isInferred(p) }
	return slices.ContainsFunc(f.Sketch.Pods, isInside) && !f.mayLackPodsOf(namespace)
}

// mayLackPodsOf reports whether something that was not read may make pods in a namespace.
func (f *Folder) mayLackPodsOf(namespace string) bool {
	mayMakePods := func(l LeftOut) bool {
		isSkippedDeployer := slices.Contains([]string{"Application", "ApplicationSet", "HelmRelease", "Kustomization"}, l.Document.Kind)
		return isSkippedDeployer || (!l.Harmless && namespaceOfLeftOut(l) == namespace)
	}
	return f.HasAllObjectsOf == nil || !f.HasAllObjectsOf(namespace) || slices.ContainsFunc(f.LeftOut, mayMakePods)
}

func isInferred(p simulate.SketchedPod) bool { return strings.HasSuffix(p.Name, Inferred) }

// missedPod returns the pod of which a selector asks for all labels, and for further ones that it lacks.
// That happens when a chart gives its policy the labels of the Deployment instead of those of the pod.
// Of several it takes the one with the fewest labels, because the pod of a chart's test has nearly all.
func (f *Folder) missedPod(s labels.Selector) (name string, lacking []string) {
	wanted, _ := example(s)
	for _, pod := range f.Sketch.Pods {
		if pod.Namespace != wanted.Namespace || len(pod.Labels) == 0 || len(pod.Labels) >= len(wanted.Labels) || isInferred(pod) {
			continue
		}

		further := maps.Clone(wanted.Labels)
		maps.DeleteFunc(further, func(key, value string) bool {
			own, has := pod.Labels[key]
			return has && own == value
		})
		if len(further)+len(pod.Labels) == len(wanted.Labels) && len(further) > len(lacking) {
			name, lacking = pod.Key(), slices.Sorted(maps.Keys(further))
		}
	}
	return name, lacking
}

// ExplainMissedPods says which changed policies select no pod because they ask too much of one. If such a policy
// keeps its rules and missed the same pod before, as after a new version of its chart, it opens nothing.
func ExplainMissedPods(d *simulate.Difference, old, now *Folder) {
	for i := range d.Unmatched {
		u := &d.Unmatched[i]
		parts := now.policiesThat(func(p *types.Policy) bool { return p.Resource.Placed() == u.Policy })
		if u.Reason != "" || len(parts) != 1 || now.hasSubjectOf(parts[0]) {
			continue
		}
		p := parts[0]
		pod, lacking := now.missedPod(p.Subject)
		if pod == "" {
			continue
		}

		u.Reason = fmt.Sprintf("selects no pod, because %s lacks %s", pod, strings.Join(lacking, ", "))
		u.File, u.Line = p.Resource.File, p.Resource.Line

		former := old.policiesThat(func(other *types.Policy) bool { return other.Resource.ID() == p.Resource.ID() })
		if len(former) != 1 || old.hasSubjectOf(former[0]) || !haveSameRules(former[0], p) {
			continue
		}
		if formerPod, formerLacking := old.missedPod(former[0].Subject); formerPod == pod && slices.Equal(formerLacking, lacking) {
			u.MayOpen = false
			u.NoEffect = true
			d.Uncertain = slices.DeleteFunc(d.Uncertain, func(c simulate.UncertainChange) bool { return c.Policy == u.Policy })
		}
	}
}

func (f *Folder) policiesThat(are func(*types.Policy) bool) []*types.Policy {
	return slices.DeleteFunc(slices.Clone(f.Sketch.Policies), func(p *types.Policy) bool { return !are(p) })
}

// haveSameRules reports whether two policies differ at most in their subjects and places.
func haveSameRules(a, b *types.Policy) bool {
	bare := func(p types.Policy) types.Policy {
		p.Resource, p.Subject = types.Resource{}, labels.Selector{}
		p.Rules = slices.Clone(p.Rules)
		for i := range p.Rules {
			p.Rules[i].Ref = types.RuleRef{}
		}
		return p
	}
	return reflect.DeepEqual(bare(*a), bare(*b))
}
