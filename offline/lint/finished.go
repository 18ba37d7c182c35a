package lint

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
)

const finishedFix = "this is usual between the runs of a Job; if the workload is gone, weir policy unused with --remove deletes its rules"

// reportFinished makes one note of a suggested selector whose workload has no pod now, and reports whether it is one.
// Weir took the labels from real pods, so they are no slip. A workload that seems to be relabelled keeps its warning.
func (l *linter) reportFinished(p part, c Code, path string, s labels.Selector, effect string) bool {
	if !strings.HasPrefix(p.object.Name, pernamespace.Prefix) {
		return false
	}

	namespace := labels.NewSelector(namespacePart(s)...)
	neighbours := slices.DeleteFunc(slices.Clone(l.world.Pods), func(pod simulate.Pod) bool { return !namespace.Matches(pod.Labels) })
	missing := slices.DeleteFunc(podPart(s), func(r labels.Requirement) bool { return l.known.pods.any(namespace.With(r)) })
	seemsRelabelled := func(r labels.Requirement) bool {
		isName := len(r.Values) == 1 && r.Values[0] != "true"
		return isName && slices.ContainsFunc(neighbours, func(pod simulate.Pod) bool { return bears(pod, r.Values[0]) })
	}
	if len(missing) == 0 || slices.ContainsFunc(missing, seemsRelabelled) {
		return false
	}

	reason := "no pod has " + describe(missing) + " now, so " + effect
	isRepeated := slices.ContainsFunc(l.found, func(f Finding) bool { return f.Resource == p.object.Resource && f.Reason == reason })
	if !isRepeated {
		l.reportUnsure(true, func() { l.report(p, c, path, finishedFix, "%s", reason) })
	}
	return true
}

// bears reports whether a value begins the name of a pod, or is that of one of its own labels.
func bears(pod simulate.Pod, value string) bool {
	_, name, _ := strings.Cut(pod.Name, "/")
	return strings.HasPrefix(name, value) || slices.ContainsFunc(pod.Labels, func(l labels.Label) bool {
		return l.Value == value && !history.IsDerivedKey(l.Key)
	})
}
