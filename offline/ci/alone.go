package ci

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/offline/changes"
	"github.com/weirnet/weir/offline/chartalone"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

const (
	maxAssumed = 8
	maxRules   = 20

	withoutUnchangedRules = "the unchanged rules do not apply"
)

// explainAlone puts into words what differs between the two sides of each template.
func explainAlone(side *workspace.Side, all []changes.Alone) (diffs []AloneDiff) {
	for _, a := range all {
		out := AloneDiff{File: a.File, Reason: spell.Printable(a.Reason), Assumed: firstLines(a.Assumed, maxAssumed)}
		d, err := compareAlone(side, a, a.Old, a.Now)
		out.Diff = d

		if a.Without != nil {
			if err == nil && d.Opens() && !opensAlone(side, a, *a.Without) {
				diffs = append(diffs, out)
			}
			continue
		}

		// An unchanged rule may hide the change, although other values may drop that rule.
		if changed := a.ChangedRules(); err == nil && !d.Opens() && len(changed) > 0 {
			if bare, err := compareAlone(side, a, changed[0].Old, changed[0].Now); err == nil && (bare.Opens() || (d.Empty() && !bare.Empty())) {
				if !d.Empty() {
					diffs = append(diffs, out)
				}
				out.Diff = bare
				out.Assumed = append(slices.Clip(out.Assumed), withoutUnchangedRules)
			}
		}

		if out.Diff.Empty() {
			out.Diff.Rewritten = nil
			out.Rules = firstLines(changedLines(a.Rendering), maxRules)
		}
		if err != nil {
			out.Rules = append(out.Rules, spell.Printable("no verdicts: "+err.Error()))
		}
		diffs = append(diffs, out)
	}
	return diffs
}

// changedLines compares the policies as YAML, for want of verdicts.
func changedLines(r chartalone.Rendering) (lines []string) {
	old, _ := yaml.Marshal(r.Old) // they came from YAML
	now, _ := yaml.Marshal(r.Now)
	for _, c := range rulediff.ByText("", string(old), string(now)) {
		lines = append(lines, c.Lines...)
	}
	return lines
}

// opensAlone tells an opening that the deployed comparison judges better, because that has the real pods.
func opensAlone(side *workspace.Side, a changes.Alone, r chartalone.Rendering) bool {
	d, err := compareAlone(side, a, r.Old, r.Now)
	return err == nil && d.Opens()
}

func firstLines(lines []string, most int) (out []string) {
	for _, line := range lines[:min(len(lines), most)] {
		out = append(out, spell.Printable(line))
	}
	if len(lines) > most {
		out = append(out, fmt.Sprintf("and %d more", len(lines)-most))
	}
	return out
}

// compareAlone compares policies on one pod for each of their selectors.
func compareAlone(side *workspace.Side, a changes.Alone, old, now []chartalone.Policy) (simulate.Difference, error) {
	before, oldErr := readAlone(side, a, old)
	after, newErr := readAlone(side, a, now)
	if err := cmp.Or(newErr, oldErr); err != nil {
		return simulate.Difference{}, err
	}

	folder.InferPods(before, after)
	return Compare(before, after, nil)
}

func documentsOf(policies []chartalone.Policy, file, namespace string) (documents []k8s.Document, err error) {
	for _, p := range policies {
		text, err := json.Marshal(p)
		if err != nil {
			return nil, err
		}
		found, err := repo.WithoutLines(text, file)
		if err != nil {
			return nil, err
		}
		found[0].DefaultNamespace = namespace
		documents = append(documents, found...)
	}

	return documents, nil
}

// readAlone fails for a policy that Weir refuses.
func readAlone(side *workspace.Side, a changes.Alone, policies []chartalone.Policy) (*folder.Folder, error) {
	documents, err := documentsOf(policies, a.File, a.Namespace)
	if err != nil {
		return nil, err
	}

	f, err := side.ReadAlone(a.File, documents)
	if err != nil {
		return nil, err
	}
	if refused := source.Errors(f.Gaps); len(refused) > 0 {
		return nil, fmt.Errorf("the policy is %s", refused[0].Text)
	}
	return f, nil
}

// besideFailingCharts names the failing charts if the rest of the cluster differs, because their policies may apply to it.
// With newOnly, the user has accepted what BASE could not read either.
func (r *run) besideFailingCharts(d simulate.Difference) (problems []source.Problem) {
	old, now := r.base.Sketch, r.head.Sketch
	if r.newOnly || (d.Empty() && reflect.DeepEqual(old.Pods, now.Pods) && reflect.DeepEqual(old.Namespaces, now.Namespaces)) {
		return nil
	}

	for _, g := range r.sides.Head.FailingCharts() {
		const text = "other pods or policies have changed, and the policies of this chart, which fails to render, may bear on that; give its values, or --new-only"
		problems = append(problems, source.Problem{File: g.File, Line: g.Line, Warning: true, Text: text})
	}
	return problems
}
