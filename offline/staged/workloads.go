package staged

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// workloads returns those of the cluster, and the recorded ones that may come back, such as Jobs.
func (q Check) workloads(recorded []*traffic.Connection) (all []clauses.Workload) {
	seen := map[string]bool{}
	add := func(w history.Workload, pod labels.LabelArray) {
		if key := fmt.Sprint(w, pod); q.covers(w.Namespace) && !seen[key] {
			seen[key] = true
			all = append(all, clauses.Workload{Name: w.ShortName(), Labels: pod})
		}
	}

	for _, namespace := range q.Cluster.Namespaces() {
		for _, m := range q.Cluster.Members(namespace) {
			pod := labels.Pod{Namespace: namespace, NamespaceLabels: q.Staged.Namespaces[namespace], Cluster: q.Staged.Cluster, Labels: m.Labels}
			add(m.Workload(namespace), labels.PodLabels(pod))
		}
	}

	present := presentLabelsOf(q.Staged)
	visited := map[*history.End]bool{}
	addEnd := func(e *history.End, pod string) {
		if visited[e] || e.Namespace() == "" || mesh.PeerOf(pod) != "" {
			return
		}
		visited[e] = true

		if parsed, err := labels.ParseArray(present.end(e, pod).Labels...); err == nil && !q.Cluster.IsGone(e.Namespace(), e.Workload) {
			add(history.WorkloadOf(e, pod), parsed)
		}
	}
	for _, c := range recorded {
		addEnd(c.From, c.Example.FromPod)
		addEnd(c.To, c.Example.ToPod)
	}
	return all
}

// withdrawn describes what the staged policies stop allowing, in Weir or in the other engine.
func (q Check) withdrawn(workloads []clauses.Workload) []string {
	if q.Cluster.Namespaces() == nil || len(q.Unread) > 0 {
		workloads = nil // one that is missing may be the one that loses a rule
	}

	change := clauses.Change{Before: q.InForce.Policies, After: q.Staged.Policies, Mode: q.Staged.Mode, Workloads: workloads}
	lines := change.Withdrawn(q.Namespace)
	return append(lines, q.withdrawnFromEngine(lines, workloads)...)
}

// untightened names the tightened workloads that a policy of the user opens.
func (q Check) untightened(workloads []clauses.Workload) (list warnings.List) {
	levels := pernamespace.LevelsOf(q.Staged.Policies)
	index := types.NewSubjectIndex(q.Staged.Policies)
	opened := map[string][]string{} // by the text about a rule
	for _, w := range workloads {
		for _, o := range levels.Openings(w.Labels, index.Candidates(w.Labels)) {
			text := o.Rule.Ref.Resource.String() + " " + o.Text
			opened[text] = append(opened[text], w.Name)
		}
	}

	for text, names := range opened {
		slices.Sort(names)
		list.Add(warnings.Untightened, fmt.Sprintf("%s (%s)", spell.FirstFew(slices.Compact(names), maxUnseen), text))
	}
	return list
}
