package chartalone

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

// maxVariants limits the runs of Helm for each side of all releases.
const maxVariants = 60

// Objects is what Helm prints for a chart.
type Objects struct {
	Documents []k8s.Document
	Specs     []string // of each policy: the fields spec and specs, as a list in JSON
	LeftOut   []string // the files of templates that fail and make no policy
	Partial   bool     // the pods of these, or of remote dependencies, are missing
}

// Variant is a release as Helm renders it with values that bring a change out.
type Variant struct {
	Release  Release
	Values   []string // as for --set-json
	Files    []string // of the templates that these values are for
	Objects  [2]Objects
	Policies Rendering // those of Objects
}

// MayMissPods reports whether the change may concern pods that Helm has not printed. No pod of another chart has the
// version of this one as a label.
func (v Variant) MayMissPods() bool {
	if v.Policies.widensSubject() {
		return true
	}

	old, now := compact(v.Policies.Old), compact(v.Policies.Now)
	if was, is := v.Release[before], v.Release[after]; was != nil && is != nil {
		old = strings.ReplaceAll(old, was.input.Chart.Metadata.Version, is.input.Chart.Metadata.Version)
	}
	return (v.Objects[before].Partial || v.Objects[after].Partial) && old != now
}

// hasHelm reports whether a rendering can clear a change of the release.
func (r Release) hasHelm() bool {
	return !slices.ContainsFunc(r[:], func(c *Chart) bool { return c != nil && c.input.Render == nil })
}

// Namespace returns that of the objects that name none.
func (r Release) Namespace() string { return cmp.Or(r[after], r[before]).input.Release.Namespace }

// evidence is the trials for an edit or a label.
type evidence struct {
	trials   []*trial
	complete bool
}

// isExact must be called after Helm has run.
func (e evidence) isExact() bool {
	return e.complete && !slices.ContainsFunc(e.trials, func(t *trial) bool { return t.failed })
}

// addVariants renders a release with the values that bring its changes out, and records the edits that this shows.
// The searches share a limit, so the most important ones come first.
func (j *Judgement) addVariants(s *solver, r Release, changes []*change, shown map[string]bool) {
	var all []*trial
	plan := func(trials []*trial, complete bool) evidence {
		all = append(all, trials...)
		return evidence{trials, complete}
	}

	byEdit := map[string][]evidence{}
	var labels []labelEdit
	for _, c := range changes {
		labels = append(labels, labelEdits(c.units)...)
		for _, e := range c.edits {
			found := plan(s.trialsOf(c, e))
			for _, key := range c.keysOf(e) {
				byEdit[key] = append(byEdit[key], found)
			}
		}
	}

	var byLabel []evidence
	for _, l := range labels {
		byLabel = append(byLabel, plan(s.trialsOfLabel(r, l)))
	}

	for _, c := range changes {
		if in := c.unit().chart.input; in.IsSecond {
			all = append(all, s.trialOfDefaults(c, c.covered)...)
		} else if in.IsPublished {
			all = append(all, s.furtherTrials(c, c.covered)...)
		}
	}

	j.Variants = append(j.Variants, s.render(r, all, maxVariants-len(j.Variants))...)
	for key, found := range byEdit {
		shown[key] = shown[key] || slices.ContainsFunc(found, evidence.isExact)
	}
	for i, l := range labels {
		j.addLabel(r, l, byLabel[i].isExact())
	}
}

// addLabel names a changed label, unless a rendering shows all that it does.
func (j *Judgement) addLabel(r Release, l labelEdit, isRendered bool) {
	if l.Label == (Label{Key: portKey}) || (l.isShown && (!r.hasHelm() || l.evadesPolicies())) {
		return
	}

	change := l.change(r.selectors())
	if isRendered {
		change.Selected, change.RenderedIn = false, &r
	}
	j.Labels = append(j.Labels, change)
}

// group is some trials with values that serve them all.
type group struct {
	switches
	trials []*trial
}

func (s *solver) showsAll(trials []*trial, set switches) bool {
	return !slices.ContainsFunc(trials, func(t *trial) bool { return !s.shows(t, set) })
}

// join puts the trials of a release into few groups. It checks the earlier members once, since each check runs their templates.
func (s *solver) join(trials []*trial) (groups []*group) {
	for len(trials) > 0 {
		g := &group{trials[0].switches, []*trial{trials[0]}}
		for _, t := range trials[1:] {
			if both := t.and(g.switches); both.String() == g.and(t.switches).String() && s.shows(t, both) {
				g.switches, g.trials = both, append(g.trials, t)
			}
		}
		g.trials = slices.DeleteFunc(g.trials, func(t *trial) bool { return len(g.trials) > 1 && !s.shows(t, g.switches) })
		trials = slices.DeleteFunc(slices.Clone(trials), func(t *trial) bool { return slices.Contains(g.trials, t) })
		groups = append(groups, g)
	}
	return groups
}

// render lets Helm render at most room variants of a release. It marks the other trials as failed.
func (s *solver) render(r Release, trials []*trial, room int) (variants []Variant) {
	s.frozen = nil
	for _, g := range s.join(trials) {
		if len(variants) < room {
			if v, ok := s.renderGroup(r, g); ok {
				variants = append(variants, v)
				continue
			}
		}
		for _, t := range g.trials {
			t.failed = true
		}
	}
	return variants
}

func (s *solver) renderGroup(r Release, g *group) (v Variant, ok bool) {
	isOn := func(u *unit) bool {
		return u != nil && len(u.pieces) > 0 && u.tree != nil && u.tree.Name == bodyName && (u.member.enabled || g.and(u.member.switches).String() == g.String())
	}
	pairs := slices.DeleteFunc(r.pairs(), func(pair [2]*unit) bool { return !slices.ContainsFunc(pair[:], isOn) })

	// The same switches turn on other policies, which may need values too.
	for _, pair := range pairs {
		g.switches, _ = s.repair(pair, g.switches, func(set switches) bool { return s.showsAll(g.trials, set) })
	}

	v = Variant{Release: r, Values: g.list()}
	for _, pair := range pairs {
		v.Policies.Old = append(v.Policies.Old, s.run(pair[before], g.switches).policies...)
		v.Policies.Now = append(v.Policies.Now, s.run(pair[after], g.switches).policies...)
	}
	for _, t := range g.trials {
		for _, goal := range t.goals {
			v.Files = joined(v.Files, []string{goal.unit.file}, func(file string) string { return file })
		}
	}

	for side, c := range r {
		if c == nil {
			continue
		}
		objects, err := c.input.Render(g.forHelm(c.values))
		isLeftOut := func(file string) bool { return slices.Contains(objects.LeftOut, file) }
		if err != nil || slices.ContainsFunc(v.Files, isLeftOut) || !s.agrees(objects, side, g) {
			return v, false
		}
		v.Objects[side] = objects
	}
	return v, true
}

// agrees reports whether Helm has printed the very rules that the solver saw. That proves that the branches have run.
func (s *solver) agrees(objects Objects, side int, g *group) bool {
	for _, t := range g.trials {
		for _, p := range s.run(t.units[side], g.switches).policies {
			if !slices.Contains(objects.Specs, compact([]any{p["spec"], p["specs"]})) {
				return false
			}
		}
	}
	return true
}
