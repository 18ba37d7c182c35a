package folder

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/pkg/filesource"
	"github.com/weirnet/weir/pkg/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/types"
)

// WithoutRetired drops the changes of policies that are removed together with their workloads,
// unless something that was not read may have pods in their namespace.
func WithoutRetired(changes []simulate.UncertainChange, old, now *Folder) []simulate.UncertainChange {
	if len(changes) == 0 || addsUnreadPods(old, now) {
		return changes
	}

	return slices.DeleteFunc(changes, func(u simulate.UncertainChange) bool {
		parts := old.policiesThat(func(p *types.Policy) bool { return p.Resource.Placed() == u.Policy })
		return len(parts) > 0 && !slices.ContainsFunc(parts, func(p *types.Policy) bool { return !isRetired(p, old, now) })
	})
}

func isRetired(p *types.Policy, old, now *Folder) bool {
	subject, _ := example(p.Subject)
	if subject.Namespace == "" || subject.Namespace != p.Resource.Namespace || len(subject.Labels) == 0 {
		return false // it is not the policy of one application
	}

	if now.mayLackPodsOf(subject.Namespace) {
		return false
	}

	remains := slices.ContainsFunc(now.Sketch.Policies, func(other *types.Policy) bool { return other.Resource.ID() == p.Resource.ID() })
	return !remains && old.hasSubjectOf(p) && !now.hasSubjectOf(p) // both have the same made-up pods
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

func namespaceOfLeftOut(l filesource.LeftOut) string {
	return cmp.Or(l.Document.Namespace, l.Document.DefaultNamespace, "default")
}
