package folder

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// DropRetired drops the doubts about policies that are removed together with their workloads or their namespace,
// unless something that was not read may have pods there.
func DropRetired(d *simulate.Difference, old, now *Folder) {
	if len(d.Uncertain)+len(d.Unmatched) == 0 {
		return
	}

	namespaces := retiredNamespaces(old, now)
	mayBeTakenOver := addsUnreadPods(old, now)
	goesWithNamespace := func(p *types.Policy) bool { return selectsOnlyIn(p.Subject, namespaces) && !now.hasPolicy(p) }
	goesWithPods := func(p *types.Policy) bool { return goesWithNamespace(p) || (!mayBeTakenOver && isRetired(p, old, now)) }
	allParts := func(placed string, are func(*types.Policy) bool) bool {
		parts := old.policiesThat(func(p *types.Policy) bool { return p.Resource.Placed() == placed })
		return len(parts) > 0 && !slices.ContainsFunc(parts, func(p *types.Policy) bool { return !are(p) })
	}

	d.Uncertain = slices.DeleteFunc(d.Uncertain, func(u simulate.UncertainChange) bool { return allParts(u.Policy, goesWithPods) })
	if len(namespaces) > 0 {
		d.Unmatched = slices.DeleteFunc(d.Unmatched, func(u simulate.UnmatchedChange) bool { return allParts(u.Policy, goesWithNamespace) })
	}
}

// retiredNamespaces returns those whose Namespace is removed together with all that may have pods in it.
// If nothing had pods there before, these come from elsewhere, and may stay in a namespace that is not pruned.
func retiredNamespaces(old, now *Folder) map[string]bool {
	retired := map[string]bool{}
	for name := range old.Sketch.Namespaces {
		if _, remains := now.Sketch.Namespaces[name]; !remains && old.mayHavePodsIn(name) && !now.mayHavePodsIn(name) {
			retired[name] = true
		}
	}
	return retired
}

func (f *Folder) mayHavePodsIn(namespace string) bool {
	isInside := func(p simulate.SketchedPod) bool { return p.Namespace == namespace && !isInferred(p) }
	return slices.ContainsFunc(f.Sketch.Pods, isInside) || (f.Partial && f.mayLackPodsOf(namespace))
}

// selectsOnlyIn reports whether a selector names its namespaces, and all are among the given ones.
func selectsOnlyIn(s labels.Selector, namespaces map[string]bool) bool {
	return slices.ContainsFunc(s.Requirements(), func(r labels.Requirement) bool {
		namesThem := r.Operator == labels.In && (r.Key == labels.KeyPodNamespace || r.Key == labels.KeyNamespaceName)
		return namesThem && !slices.ContainsFunc(r.Values, func(name string) bool { return !namespaces[name] })
	})
}

func (f *Folder) hasPolicy(p *types.Policy) bool {
	return slices.ContainsFunc(f.Sketch.Policies, func(other *types.Policy) bool { return other.Resource.ID() == p.Resource.ID() })
}

func isRetired(p *types.Policy, old, now *Folder) bool {
	subject, _ := example(p.Subject)
	if subject.Namespace == "" || subject.Namespace != p.Resource.Namespace || len(subject.Labels) == 0 {
		return false // it is not the policy of one application
	}

	if now.mayLackPodsOf(subject.Namespace) {
		return false
	}

	return !now.hasPolicy(p) && old.hasSubjectOf(p) && !now.hasSubjectOf(p) // both have the same made-up pods
}

func (f *Folder) hasSubjectOf(p *types.Policy) bool {
	in := inference{sketch: f.Sketch}
	return slices.ContainsFunc(f.Sketch.Pods, func(pod simulate.SketchedPod) bool { return p.Subject.Matches(in.labelsOf(pod)) })
}

// addsUnreadPods reports whether a new release or custom resource may take over a workload, from any namespace.
func addsUnreadPods(old, now *Folder) bool {
	known := old.unreadMakers()
	return slices.ContainsFunc(now.unreadMakers(), func(name string) bool { return !slices.Contains(known, name) })
}

func (f *Folder) unreadMakers() []string {
	names := slices.Clone(f.RemoteReleases)
	for _, l := range f.LeftOut {
		if !l.Harmless {
			names = append(names, l.Document.Kind+" "+namespaceOfLeftOut(l)+"/"+l.Document.Name)
		}
	}
	return names
}

func namespaceOfLeftOut(l LeftOut) string {
	return cmp.Or(l.Document.Namespace, l.Document.DefaultNamespace, "default")
}
