package folder

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// Rendered stands for the files of a path: the objects of a repository, or of a cluster.
type Rendered struct {
	Documents []k8s.Document
	Gaps      []source.Problem // see Snapshot
	Partial   bool             // see Snapshot
	// Live means that the objects of other paths replace these, as if they were applied.
	Live bool
	// Charts lists the names of the remote charts, which may show the cluster's network plugin. It may be nil.
	Charts func() []string
}

// load groups the documents by file. A wrong one does not take the others of its file with it,
// because an API server gets each object alone.
func (r *Rendered) load(o Options) (files []loaded) {
	index := map[string]int{}
	namespace := o.Namespace
	o.rendered = true
	o.live = r.Live

	for _, d := range r.Documents {
		if _, ok := index[d.File]; !ok {
			index[d.File] = len(files)
			files = append(files, loaded{entry: entry{path: d.File, contents: newContents(), rest: r.Live}, rendered: true})
		}
		f := &files[index[d.File]]

		o.Namespace = cmp.Or(d.DefaultNamespace, namespace)
		d, _ = d.WithoutStrayNamespace()
		d.DefaultNamespace = o.Namespace
		if err := f.contents.add(d, o); err != nil {
			f.contents.leaveOut(LeftOut{Document: d, Refused: true})
			problems := objects.ProblemsOf(err, d.File)
			if r.Live {
				f.contents.addClosed(d, o, &problems[len(problems)-1])
			}
			// The copies of a template have the same problems. Objects without lines are no copies.
			repeated := func(p source.Problem) bool { return p.Line > 0 && slices.Contains(f.problems, p) }
			f.problems = append(f.problems, slices.DeleteFunc(problems, repeated)...)
		}
	}
	return files
}

// applyToLive does to the objects of a cluster what applying the others would do: pods follow
// the new template of their workload, and a namespace keeps the labels that it has.
func applyToLive(j joined) {
	last := len(j.entries) - 1
	if last < 1 || !j.entries[last].rest {
		return
	}

	live := j.entries[last].contents
	f := familyOf(j)
	before, after := map[ref]*template{}, map[ref]*template{}
	for _, t := range live.templates {
		before[t.ref] = t
	}
	for _, t := range f.templates {
		after[t.ref] = t
	}

	for _, p := range live.Pods {
		top := f.above(f.parents[ref{"Pod", p.Namespace, p.Name}], p.Labels)
		old, now := before[top], after[top]
		if old == nil || old == now {
			continue
		}

		// The labels that a pod did not get from its template stay.
		own := filter(p.Labels, func(l workload.Label) bool { return !slices.Contains(old.pod.Labels, l) })
		labels := map[string]string{}
		for _, l := range slices.Concat(own, now.pod.Labels) {
			labels[l.Key] = l.Value
		}
		p.Labels = workload.LabelsOf(labels)
		p.ServiceAccount = now.pod.ServiceAccount
		p.HostNetwork = now.pod.HostNetwork
		if !slices.Equal(old.ports, now.ports) {
			p.NamedPorts = now.pod.NamedPorts
			live.Ports[p.Key()] = now.ports
		}
	}

	for i := range last {
		j.entries[i].contents = j.entries[i].contents.withLabelsOf(live.Namespaces)
	}
}

// withLabelsOf returns a copy whose namespaces also have the labels of their namesakes.
func (c *contents) withLabelsOf(live []*workload.Namespace) *contents {
	out := *c
	out.Namespaces = slices.Clone(c.Namespaces)
	for i, n := range c.Namespaces {
		if at := slices.IndexFunc(live, func(l *workload.Namespace) bool { return l.Name == n.Name }); at >= 0 {
			merged := *n
			merged.Labels = map[string]string{}
			maps.Copy(merged.Labels, live[at].Labels)
			maps.Copy(merged.Labels, n.Labels)
			out.Namespaces[i] = &merged
		}
	}
	return &out
}

// summarizeUnknown returns one warning for all unknown kinds, of which a repository has dozens.
func summarizeUnknown(skipped []manifest.Skipped) []source.Problem {
	unknown := filter(skipped, func(s manifest.Skipped) bool { return s.Unknown && !s.IsMeshPolicy() })
	if len(unknown) < 2 {
		return manifest.UnknownKinds(skipped)
	}

	var names []string
	for _, s := range unknown {
		names = append(names, s.Kind)
	}
	return append(manifest.UnknownKinds(filter(skipped, manifest.Skipped.IsMeshPolicy)), source.Problem{
		File:    unknown[0].First.File,
		Line:    unknown[0].First.Line,
		Field:   "kind",
		Warning: true,
		Text:    "unknown kinds are skipped, with any pods that they create: " + strings.Join(slices.Compact(names), ", "),
	})
}

// fileName returns the name of a file in problems and rules.
func (o Options) fileName(path string) string {
	if o.FileName == nil {
		return path
	}
	return o.FileName(path)
}

func (o Options) render(path string) (*Rendered, error) {
	if o.Render == nil {
		return nil, nil
	}
	return o.Render(path)
}

func mayCreatePods(s manifest.Skipped) bool {
	return (s.Unknown && s.Kind != "Endpoints") ||
		slices.Contains([]string{"Application", "ApplicationSet", "HelmRelease", "Kustomization"}, s.Kind)
}
