package chartalone

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
	"text/template/parse"

	"github.com/weirnet/weir/pkg/util/spell"
)

const (
	maxAttempts   = 24 // renderings of both sides of a template
	maxRenderings = 4  // that are shown for it
	maxDoubts     = 5
)

// choice is what a rendering does at a condition.
type choice int

const (
	leave choice = iota // the values decide
	take
	skip
)

// plan holds choices by the texts of their conditions, so that it fits both sides.
type plan map[string]choice

// add takes another plan, unless the two contradict each other.
func (p plan) add(other plan) bool {
	for text, wanted := range other {
		if chosen, ok := p[text]; ok && chosen != wanted {
			return false
		}
	}
	maps.Copy(p, other)
	return true
}

// planFor returns the choices under which a piece runs. A condition that was replaced is forced in both forms,
// or an edit below it would look like a deletion.
func planFor(p *piece, twins map[*piece]*piece) plan {
	out := plan{}
	choose := func(condition *piece, c choice) {
		for _, q := range []*piece{condition, twins[condition]} {
			if q != nil {
				out[q.text] = c
			}
		}
	}

	for _, g := range slices.Concat(p.user.guards, p.guards) {
		if g.taken {
			choose(g.condition, take)
		} else {
			choose(g.condition, skip)
		}
	}
	if p.kind == condition {
		choose(p, leave)
	}
	return out
}

// search renders until each target has run. It joins as many targets as agree, and tries them one by one if
// that fails, because branches may exclude each other.
func search[T any](targets []T, planOf func(T) plan, try func(plan) (hasRun func(T) bool)) (missed []T) {
	alone := false
	for attempt := 0; attempt < maxAttempts && len(targets) > 0; attempt++ {
		p := planOf(targets[0])
		if !alone {
			for _, other := range targets[1:] {
				p.add(planOf(other))
			}
		}

		hasRun := try(p)
		first := targets[0]
		if !hasRun(first) && !alone && !maps.Equal(p, planOf(first)) {
			alone = true
			continue
		}

		// A target with the same plan would fare no better.
		targets = slices.DeleteFunc(slices.Clone(targets), func(t T) bool {
			failed := !hasRun(t) && maps.Equal(planOf(t), planOf(first))
			if failed {
				missed = append(missed, t)
			}
			return failed || hasRun(t)
		})
	}
	return append(missed, targets...)
}

// explanation collects the finding of a change.
type explanation struct {
	*change
	Finding
	failure error // of the first rendering that gave no valid YAML
}

func (c *change) explain() Finding {
	u := c.unit()
	x := &explanation{change: c, Finding: Finding{File: u.file, Reason: u.reason(), Namespace: u.chart.input.Release.Namespace}}
	for _, side := range c.units {
		if side != nil {
			x.Kinds = append(x.Kinds, side.kinds...)
		}
	}

	targets := slices.DeleteFunc(slices.Clone(c.edits), func(e edit) bool { return e.kind == closing || (e.kind == condition && !c.decides(e)) })
	if len(targets) == 0 {
		targets = c.edits
	}
	missed := search(targets, func(e edit) plan { return planFor(e.piece, c.twins) }, x.try)

	if len(x.Renderings) == 0 {
		for _, e := range targets[:min(len(targets), maxAttempts)] {
			x.tryDisagreement(e)
		}
	}

	for _, e := range targets {
		if e.kind == condition && (len(e.values) == 0 || len(x.Renderings) == 0) {
			x.doubt(e, ", which alters a condition")
		}
	}
	for _, e := range missed {
		if x.failure != nil {
			x.doubt(e, ", and the template fails when it is rendered alone: "+clip(x.failure.Error()))
			break
		}
		x.doubt(e, ", and no rendering has reached it")
	}
	if len(x.Renderings)+len(x.Doubts) == 0 {
		x.doubt(targets[len(targets)-1], ", and no values were found that show the effect")
	}

	if more := len(x.Doubts) - maxDoubts; more > 1 {
		x.Doubts = append(x.Doubts[:maxDoubts], Doubt{File: x.File, Text: spell.Count(more, "further edit") + " of this template"})
	}
	return x.Finding
}

// try renders both sides, and keeps the policies if they differ.
func (x *explanation) try(p plan) (hasRun func(edit) bool) {
	results := [2]*result{x.units[before].render(p), x.units[after].render(p)}
	if err := cmp.Or(results[before].err, results[after].err); err != nil {
		x.failure = cmp.Or(x.failure, err)
		return func(edit) bool { return false }
	}

	r := Rendering{Old: results[before].policies, Now: results[after].policies}
	isKnown := slices.ContainsFunc(x.Renderings, func(known Rendering) bool {
		return reflect.DeepEqual(known.Old, r.Old) && reflect.DeepEqual(known.Now, r.Now)
	})
	switch {
	case isKnown || reflect.DeepEqual(r.Old, r.Now):
	case len(x.Renderings) == maxRenderings:
		x.addDoubt(Doubt{File: x.File, Text: "the policies also differ in further branches"})
	default:
		r.Assumed = assumptionsOf(results[after], results[before])
		x.Renderings = append(x.Renderings, r)
		x.doubtOneSided(results)
	}
	return func(e edit) bool { return results[e.side].ran(e.piece) }
}

// tryDisagreement shows what an edited condition does where its two forms disagree, which the values at hand do not bring about.
func (x *explanation) tryDisagreement(e edit) {
	if e.kind != condition || len(e.values) > 0 {
		return
	}

	p := planFor(e.piece, x.twins)
	p[e.text] = skip
	if twin := x.twins[e.piece]; twin != nil {
		if twin.text == e.text || implies(twin.branch.Pipe, e.branch.Pipe) {
			return
		}
		p[twin.text] = take
	}
	x.try(p)
}

// implies reports whether one condition plainly holds wherever another does, as "or a b" does for "a".
func implies(a, b *parse.PipeNode) bool {
	isPart := func(part, all []string) bool {
		return !slices.ContainsFunc(part, func(text string) bool { return !slices.Contains(all, text) })
	}
	return isPart(operands(b, "and"), operands(a, "and")) || isPart(operands(a, "or"), operands(b, "or"))
}

// operands returns the arguments of a function, or else the whole pipeline.
func operands(pipe *parse.PipeNode, function string) (texts []string) {
	args := pipe.Cmds[0].Args
	if len(pipe.Cmds) > 1 || args[0].String() != function {
		return []string{pipe.String()}
	}
	for _, arg := range args[1:] {
		texts = append(texts, arg.String())
	}
	return texts
}

// doubtOneSided names the actions that both sides have and only one could run. They make a difference of their own.
func (x *explanation) doubtOneSided(results [2]*result) {
	for side, u := range x.units {
		for _, p := range u.allPieces() {
			twin := x.twins[p]
			if twin != nil && p.kind == action && results[side].hasFailed(p) && results[1-side].ran(twin) && !results[1-side].hasFailed(twin) {
				when := [...]string{before: "before", after: "after"}[side]
				x.addDoubt(Doubt{File: p.in.file, Text: clip(strings.TrimSpace(p.text)) + " fails only " + when + " the change"})
			}
		}
	}
}

func (x *explanation) doubt(e edit, why string) {
	d := Doubt{File: e.in.file, Text: e.describe() + why}
	if twin := x.twins[e.piece]; e.side == after {
		d.Line = e.line()
	} else if twin != nil {
		d.File = twin.in.file
		d.Line = twin.line()
	}
	x.addDoubt(d)
}

func (x *explanation) addDoubt(d Doubt) {
	if !slices.ContainsFunc(x.Doubts, func(known Doubt) bool { return known.File == d.File && known.Text == d.Text }) {
		x.Doubts = append(x.Doubts, d)
	}
}

// assumptionsOf returns the forced branches, and the made-up ports and addresses, each once.
func assumptionsOf(results ...*result) (all []string) {
	for _, r := range results {
		for _, text := range r.assumed {
			if !slices.Contains(all, text) {
				all = append(all, text)
			}
		}
	}
	return all
}

// Template holds the policies of one template.
type Template struct {
	File     string
	Policies []Policy
	Assumed  []string
	Err      error // why some are missing
}

// Policies renders each policy of the chart. Within a policy, the values choose the branches.
// Of the forms that one template has for a policy, the first counts.
func (c *Chart) Policies() (templates []Template) {
	var all []Policy
	for _, name := range slices.Sorted(maps.Keys(c.units)) {
		u := c.units[name]
		if u.tree != nil && u.tree.Name != bodyName { // a definition that nothing includes
			continue
		}

		t := Template{File: u.file}
		known := map[string]bool{}
		var failure error

		missed := search(u.openers, func(p *piece) plan { return planFor(p, nil) }, func(p plan) func(*piece) bool {
			r := u.render(p)
			failure = cmp.Or(failure, r.err)
			for _, policy := range r.policies {
				if !known[policy.ID()] {
					known[policy.ID()] = true
					all = append(all, withFreeName(policy, all))
					t.Policies = append(t.Policies, policy)
					t.Assumed = assumptionsOf(&result{assumed: t.Assumed}, r)
				}
			}
			return func(p *piece) bool { return r.err == nil && r.ran(p) }
		})

		if isOpaque := len(u.pieces) > 0 && u.pieces[0].list == nil; isOpaque {
			t.Err = errUnreadable
		} else if len(missed) > 0 {
			t.Err = failure
		}
		if len(t.Policies) > 0 || t.Err != nil {
			templates = append(templates, t)
		}
	}
	return templates
}
