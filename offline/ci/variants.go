package ci

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/changes"
	"github.com/weirnet/weir/offline/chartalone"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

// VariantDiff is what a change does to a chart under other values than the chosen ones. Helm has rendered both sides.
type VariantDiff struct {
	Chart      string              `json:"chart"`
	File       string              `json:"file"` // the first template that the values are for
	ValuesFile string              `json:"valuesFile,omitempty"`
	Values     []string            `json:"values,omitempty"`  // as for helm's --set-json
	LeftOut    []string            `json:"leftOut,omitempty"` // other templates, which fail with these values
	Diff       simulate.Difference `json:"diff"`
}

// addVariants compares the sides of each variant.
func (r *Rest) addVariants(side *workspace.Side, variants []changes.Variant) {
	for _, v := range variants {
		d, refused, err := compareVariant(side, v, [2][]k8s.Document{v.Objects[0].Documents, v.Objects[1].Documents})
		if err != nil {
			text := fmt.Sprintf("the change takes effect with %s, but then %v", spell.FirstFew(v.Values, maxAssumed), err)
			r.NotJudged = append(r.NotJudged, source.Problem{File: v.Files[0], Warning: true, Text: spell.Printable(text)})
			continue
		}
		if !d.Opens() {
			r.addHiddenOpening(side, v)
		}

		leftOut := slices.Concat(v.Objects[1].LeftOut, refused)
		r.Variants = append(r.Variants, VariantDiff{
			Chart:      v.Chart,
			File:       v.Files[0],
			ValuesFile: v.ValuesFile,
			Values:     v.Values,
			LeftOut:    slices.Compact(leftOut),
			Diff:       d,
		})
	}
}

// DropRepetitions leaves each variant only what neither the deployed difference nor an earlier variant shows.
func (r *Rest) DropRepetitions(deployed simulate.Difference) {
	if len(r.Variants) == 0 {
		return
	}

	shown := map[string]bool{}
	rest := func(d simulate.Difference) simulate.Difference {
		d.Changes = withoutShown(d.Changes, shown)
		d.Isolations = withoutShown(d.Isolations, shown)
		d.Routes = withoutShown(d.Routes, shown)
		d.Came, d.Gone = withoutShown(d.Came, shown), withoutShown(d.Gone, shown)
		d.Rewritten = withoutShown(d.Rewritten, shown)
		return d
	}

	rest(deployed)
	for i, v := range r.Variants {
		r.Variants[i].Diff = rest(v.Diff)
	}
	r.Variants = slices.DeleteFunc(r.Variants, func(v VariantDiff) bool { return v.Diff.Empty() && len(v.Diff.Rewritten) == 0 })
}

func withoutShown[T any](items []T, shown map[string]bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool {
		text, _ := json.Marshal(item) // it is a part of the report
		key := string(text)
		isShown := shown[key]
		shown[key] = true
		return isShown
	})
}

// compareVariant goes on without a refused object, unless the variant is for its file.
func compareVariant(side *workspace.Side, v changes.Variant, documents [2][]k8s.Document) (d simulate.Difference, refused []string, err error) {
	var folders [2]*folder.Folder
	for i := range folders {
		folders[i], err = side.ReadAlone(v.Chart, documents[i])
		if err != nil {
			return d, nil, err
		}
		for _, problem := range source.Errors(folders[i].Gaps) {
			if slices.Contains(v.Files, problem.File) {
				return d, nil, fmt.Errorf("an object is %s", problem.Text)
			}
			refused = append(refused, problem.File)
		}
	}

	folder.InferPods(folders[:]...)
	for _, f := range folders {
		f.Sketch.Partial = v.MayMissPods()
	}
	d, err = Compare(folders[0], folders[1], nil)
	return d, refused, err
}

// addHiddenOpening looks behind the unchanged rules of a policy, because yet other values may drop these.
func (r *Rest) addHiddenOpening(side *workspace.Side, v changes.Variant) {
	for _, changed := range v.Policies.ChangedRules() {
		var documents [2][]k8s.Document
		for i, policies := range [][]chartalone.Policy{changed.Old, changed.Now} {
			others := slices.DeleteFunc(slices.Clone(v.Objects[i].Documents), func(d k8s.Document) bool { return strings.HasSuffix(d.Kind, "NetworkPolicy") })
			bare, _ := documentsOf(policies, v.Files[0], v.Release.Namespace()) // the whole policies could be read
			documents[i] = append(others, bare...)
		}

		if d, _, err := compareVariant(side, v, documents); err == nil && d.Opens() {
			assumed := append(firstLines(v.Values, maxAssumed), withoutUnchangedRules)
			r.Alone = append(r.Alone, AloneDiff{File: v.Files[0], Reason: "other rules hide the change", Assumed: assumed, Diff: d})
			return
		}
	}
}

// sumOf joins differences for a headline.
func sumOf(variants []VariantDiff) (sum simulate.Difference) {
	for _, v := range variants {
		d := v.Diff
		sum.Changes = append(sum.Changes, d.Changes...)
		sum.Isolations = append(sum.Isolations, d.Isolations...)
		sum.Edits = append(sum.Edits, d.Edits...)
		sum.Routes = append(sum.Routes, d.Routes...)
		sum.Gateways = append(sum.Gateways, d.Gateways...)
		sum.Gone = append(sum.Gone, d.Gone...)
		sum.Came = append(sum.Came, d.Came...)
		sum.Unmatched = append(sum.Unmatched, d.Unmatched...)
		sum.Moved = append(sum.Moved, d.Moved...)
		sum.Uncertain = append(sum.Uncertain, d.Uncertain...)
		sum.Rewritten = append(sum.Rewritten, d.Rewritten...)
		sum.NotAsked += d.NotAsked
	}
	if !sum.Empty() {
		sum.Rewritten = nil
	}
	return sum
}
