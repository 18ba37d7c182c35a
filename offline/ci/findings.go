package ci

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/pkg/util/spell"
)

// LintResult is what lint finds in one side.
type LintResult struct {
	Findings       []lint.Finding
	LeftOut        []string         // checks that were skipped, in words
	Ambient        []source.Problem // see workspace.AmbientWarning
	Policies, Pods int
}

// Lint checks a side. It leaves out the codes of ignore, and those that the settings ignore.
func Lint(side *workspace.Side, ignore []string) (LintResult, error) {
	defer workspace.CollectLess()()

	clusterName, err := side.ClusterName()
	if err != nil {
		return LintResult{}, err
	}
	snap, problems, err := side.Load()
	if err != nil {
		return LintResult{}, err
	}
	side.Warn(snap.Unread...)
	side.Warn(workspace.Warnings(snap.Gaps)...)

	options := k8s.Options{ClusterName: clusterName, References: snap.References, IngressPods: side.IngressPods()}
	sketch := folder.Sketch(snap, clusterName)
	world := lintWorld(snap, sketch)
	known := folder.Folder{Sketch: sketch, LeftOut: snap.LeftOut, HasAllObjectsOf: side.HasAllObjectsOf}
	world.HasAllPodsOf = known.HasAllPodsOf
	world.Engine = side.Engine()
	if world.Mesh, err = side.Mesh(snap); err != nil {
		return LintResult{}, err
	}
	if world.Mesh != nil {
		references := *snap.References
		references.ClusterNames = slices.Concat(references.ClusterNames, world.Mesh.JoinedAs)
		options.References = &references
	}
	checked, leftOut := lint.Check(snap.Objects, world, options)

	// An object that the reader refuses is reported once, as its problem.
	checked = slices.DeleteFunc(checked, func(f lint.Finding) bool { return f.Code.Severity() == lint.Error })
	found := append(readerFindings(snap, problems), checked...)
	slices.SortStableFunc(found, lint.Compare)

	ignore = slices.Concat(ignore, side.Settings().Ignore)
	if slices.Contains(ignore, lint.Shadowed.ID) {
		ignore = append(ignore, "WL309") // it sums up shadowed rules
	}
	found = slices.DeleteFunc(withoutRepeats(found), func(f lint.Finding) bool { return slices.Contains(ignore, f.Code.ID) })
	return LintResult{
		Findings: found,
		LeftOut:  leftOut,
		Ambient:  workspace.AmbientWarning(side.Name(), sketch),
		Policies: len(snap.Objects),
		Pods:     len(snap.Pods),
	}, nil
}

// readerFindings turns gaps and problems into findings. Of the warnings, it takes only those
// about ignored fields: lint finds the others itself.
func readerFindings(snap *folder.Snapshot, problems []source.Problem) []lint.Finding {
	var found []lint.Finding
	for _, p := range source.Errors(snap.Gaps) {
		parts := p.Parts.Or(p.Text)
		fix := cmp.Or(parts.Advice(), "correct it")
		found = append(found, lint.Finding{Code: lint.NotRead, File: p.File, Line: p.Line, Reason: parts.Cause, Fix: fix})
	}

	for _, p := range problems {
		switch {
		case !p.Warning:
			f := lint.Problem(p.File, p.Line, p.Field, p.Text)
			if slices.Contains(snap.Refused, p) {
				f.Fix = "until then the object does not count here"
			}
			found = append(found, f)
		case p.NotTaken:
			parts := p.Parts.Or(p.Text)
			found = append(found, lint.Finding{
				Code:   lint.NotTaken,
				File:   p.File,
				Line:   p.Line,
				Field:  p.Field,
				Reason: p.Field + ": " + parts.Cause,
				Fix:    parts.Advice(),
			})
		}
	}
	return found
}

// withoutRepeats keeps one finding for a base that is deployed to many namespaces.
func withoutRepeats(found []lint.Finding) []lint.Finding {
	seen := map[lint.Finding]bool{}
	return slices.DeleteFunc(found, func(f lint.Finding) bool {
		if f.Line > 0 {
			f.Resource.Namespace = ""
		}
		repeated := seen[f]
		seen[f] = true
		return repeated
	})
}

// lintWorld turns a snapshot into the pods, namespaces and nodes that lint knows.
func lintWorld(snap *folder.Snapshot, sketch simulate.Sketch) lint.World {
	announces := slices.ContainsFunc(snap.Skipped, func(k manifest.Skipped) bool { return k.Kind == "CiliumL2AnnouncementPolicy" })
	failsOver := slices.ContainsFunc(sketch.Policies, func(p *types.Policy) bool {
		return p.Gateway != nil && p.Gateway.Failover != egress.FailoverNone
	})

	w := lint.World{
		Partial:   snap.Partial,
		PodRanges: sketch.PodRanges,
		Speakers:  announces || failsOver,
		Services:  sketch.Services,
		Ports:     sketch.Ports(),
		StandIns:  sketch.StandIns(),
		Setup:     sketch.Setup,
	}
	sketch.Filter = sketch.IdentityFilter()

	for _, p := range sketch.Pods {
		w.Pods = append(w.Pods, sketch.Pod(p))
	}

	implied := map[string]bool{} // namespaces of pods, without an object of their own
	for _, key := range snap.PodOrder {
		p := snap.Pods[key]
		if snap.Namespaces[p.Namespace] == nil && !implied[p.Namespace] {
			implied[p.Namespace] = true
			at := snap.Places[key]
			w.Namespaces = append(w.Namespaces, lint.Namespace{Name: p.Namespace, Implied: true, File: at.File, Line: at.Line})
		}
		if p.HostNetwork {
			w.HostPods = append(w.HostPods, sketch.Pod(folder.Pod(snap, key)))
		}
	}

	for _, n := range snap.Namespaces {
		w.Namespaces = append(w.Namespaces, lint.Namespace{Name: n.Name, Labels: n.Labels})
	}
	slices.SortFunc(w.Namespaces, func(a, b lint.Namespace) int { return strings.Compare(a.Name, b.Name) })

	for _, h := range snap.Hosts() {
		w.Nodes = append(w.Nodes, simulate.Host{Name: "node " + h.Name, Addrs: h.Addrs, Labels: h.Labels, Subject: h.Subject})
	}
	return w
}

// SumUpNotes leaves one note for each namespace outside the input, and one for all that lack a Namespace object.
func SumUpNotes(found []lint.Finding) []lint.Finding {
	places := map[string]int{}
	for _, f := range found {
		places[noteTopic(f)]++
	}

	var out []lint.Finding
	summed := map[string]bool{}
	for _, f := range found {
		topic := noteTopic(f)
		switch {
		case topic == "" || places[topic] == 1:
			out = append(out, f)
		case !summed[topic]:
			summed[topic] = true
			f.Reason = fmt.Sprintf("%s (%d places)", topic, places[topic])
			f.Fix = "weir policy lint -o json lists them"
			out = append(out, f)
		}
	}
	return out
}

// noteTopic is empty for a finding that is never summed up.
func noteTopic(f lint.Finding) string {
	if !f.Unsure {
		return ""
	}

	switch f.Code {
	case lint.NoNamespace:
		return f.Reason
	case lint.NoNamespaceObject:
		return "namespaces have pods but no Namespace object"
	}
	return ""
}

// LintRemarks returns a remark for each finding.
func LintRemarks(found []lint.Finding) []Remark {
	var remarks []Remark
	for _, f := range found {
		remarks = append(remarks, Remark{
			Rule:  f.Code.ID,
			Level: f.Severity(),
			File:  f.File,
			Line:  f.Line,
			Text:  spell.Printable(f.Reason + "; " + f.Fix),
			Parts: diagnosis.Parts{Cause: f.Reason, Fix: f.Fix}.Printable(),
		})
	}
	return remarks
}
