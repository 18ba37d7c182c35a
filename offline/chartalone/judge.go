package chartalone

import (
	"cmp"
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// Release is one use of a chart before and after a change. A side that lacks the chart is nil.
type Release [2]*Chart

// Finding is a change of a template's policies that no deployed rendering covers.
type Finding struct {
	File       string
	Others     []string // templates with the same change, as of a shared definition
	Kinds      []string // under which the user can skip the policies; "" for one that cannot be skipped
	Reason     string   // why no deployed rendering covers it
	Namespace  string   // of the release
	Renderings []Rendering
	Doubts     []Doubt // never empty if Renderings is
}

// Rendering holds the policies of both sides, which differ.
type Rendering struct {
	Assumed  []string
	Old, Now []Policy
}

// Doubt is a part of a change that the renderings do not explain.
type Doubt struct {
	File string
	Line int // 0: not known
	Text string
}

// Judgement is what a change does to the policies and the pod labels of charts, apart from what their deployed renderings show.
type Judgement struct {
	Variants []Variant
	// These have the rest, for which no values were found.
	Findings []Finding
	Labels   []LabelChange
}

// Judge counts an edit as shown if it has run in any of the releases.
func Judge(releases []Release) (j Judgement) {
	changes := make([][]*change, len(releases))
	shown := map[string]bool{}
	for i, r := range releases {
		for _, pair := range r.pairs() {
			c := compare(pair[before], pair[after])
			c.dropIncidental(r)
			c.dropEmptyOptions(r)
			c.noteShown(shown)
			changes[i] = append(changes[i], c)
		}
	}

	all := slices.Concat(changes...)
	for _, c := range all {
		c.dropShown(shown)
	}

	s := newSolver()
	for i, r := range releases {
		if r.hasHelm() {
			j.addVariants(s, r, changes[i], shown)
			continue
		}
		for _, c := range changes[i] {
			for _, l := range labelEdits(c.units) {
				j.addLabel(r, l, false)
			}
		}
	}
	for _, c := range all {
		c.dropShown(shown)
	}

	j.Findings = explainAll(all)
	return j
}

func (c *change) dropShown(shown map[string]bool) {
	var rest []edit
	for _, e := range c.edits {
		if c.isShown(e, shown) || (c.unit().chart.input.IsSecond && len(e.values) == 0) {
			c.covered = append(c.covered, e)
		} else {
			rest = append(rest, e)
		}
	}
	c.edits = rest
}

// explainAll forces the branches around the edits, once for the changes that are equal.
func explainAll(changes []*change) (findings []Finding) {
	groups := map[string][]*change{}
	var order []string
	for _, c := range changes {
		if len(c.edits) == 0 {
			continue
		}

		var key strings.Builder
		for _, e := range c.edits {
			key.WriteString(e.key())
		}
		if groups[key.String()] == nil {
			order = append(order, key.String())
		}
		groups[key.String()] = append(groups[key.String()], c)
	}

	for _, key := range order {
		findings = append(findings, explainOne(groups[key]))
	}
	return findings
}

// explainOne explains the first of equal changes, or the next ones if it makes no difference there.
func explainOne(equal []*change) Finding {
	const maxTried = 3
	finding := equal[0].explain()
	for _, c := range equal[1:min(len(equal), maxTried)] {
		if len(finding.Renderings) > 0 {
			break
		}
		if next := c.explain(); len(next.Renderings) > 0 {
			finding = next
		}
	}

	for _, c := range equal {
		if file := c.unit().file; file != finding.File && !slices.Contains(finding.Others, file) {
			finding.Others = append(finding.Others, file)
		}
	}
	return finding
}

// unit returns the new side of the template, or else the old one.
func (c *change) unit() *unit { return cmp.Or(c.units[after], c.units[before]) }

func (r Release) units(side int) map[string]*unit {
	if r[side] == nil {
		return nil
	}
	return r[side].units
}

// selectors returns the texts in which policies may name labels, by the path of their subchart.
func (r Release) selectors() map[string]string {
	texts := map[string]string{}
	for side := range r {
		for _, u := range r.units(side) {
			texts[u.member.path] += u.selectors
		}
	}
	return texts
}

// pairs returns the two sides of each template.
func (r Release) pairs() (pairs [][2]*unit) {
	old, now := r.units(before), r.units(after)
	var deleted []*unit
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if now[name] == nil {
			deleted = append(deleted, old[name])
		}
	}

	for _, name := range slices.Sorted(maps.Keys(now)) {
		pair := [2]*unit{old[name], now[name]}
		if pair[before] == nil {
			if i := slices.IndexFunc(deleted, now[name].isRenamed); i >= 0 {
				pair[before] = deleted[i]
				deleted = slices.Delete(deleted, i, i+1)
			}
		}

		// Switching a subchart adds or deletes its templates. A deployed one is compared on the side that has it.
		if was, is := pair[before], pair[after]; was != nil && was.member.enabled != is.member.enabled && !was.isDeployed() && !is.isDeployed() {
			pair[slices.IndexFunc(pair[:], func(u *unit) bool { return !u.member.enabled })] = nil
		}
		pairs = append(pairs, pair)
	}

	for _, u := range deleted {
		pairs = append(pairs, [2]*unit{u, nil})
	}
	return pairs
}

// isRenamed reports whether a deleted template is mostly the same as an added one.
func (u *unit) isRenamed(deleted *unit) bool {
	if len(u.pieces) == 0 {
		return len(deleted.pieces) == 0 && (u.source == deleted.source || path.Base(u.name) == path.Base(deleted.name))
	}
	return 5*len(commonPieces(deleted.pieces, u.pieces)) >= 4*max(len(deleted.pieces), len(u.pieces))
}

// dropIncidental keeps the first reader of a changed value, so that no change is lost.
func (c *change) dropIncidental(r Release) {
	var kept, incidental []edit
	for _, e := range c.edits {
		if c.isIncidental(e, r) {
			incidental = append(incidental, e)
		} else {
			kept = append(kept, e)
		}
	}

	hasText := slices.ContainsFunc(kept, func(e edit) bool { return len(e.values) == 0 })
	for _, e := range incidental {
		isOnlyReader := len(e.values) > 0 && !slices.ContainsFunc(kept, func(k edit) bool { return slices.Equal(k.values, e.values) })
		if isOnlyReader || (len(e.values) == 0 && !hasText) {
			kept = append(kept, e)
		}
	}
	c.edits = kept
}

// keysOf returns the names under which an edit is shown. A changed value is shown by any of its readers.
func (c *change) keysOf(e edit) (keys []string) {
	name := c.unit().file
	for _, v := range e.values {
		keys = append(keys, name+v.name+v.old+v.now)
	}
	if len(keys) == 0 {
		keys = append(keys, name+e.key())
	}
	return keys
}

func (c *change) isShown(e edit, shown map[string]bool) bool {
	return !slices.ContainsFunc(c.keysOf(e), func(key string) bool { return !shown[key] })
}

// noteShown records the edits whose effect the deployed renderings of this release show.
func (c *change) noteShown(shown map[string]bool) {
	if len(c.edits) == 0 {
		return
	}
	old, now := c.units[before], c.units[after]
	results := [2]*result{old.deployedResult(), now.deployedResult()}
	differs := !reflect.DeepEqual(results[before].allPolicies(), results[after].allPolicies())
	isDeleted := now == nil && differs

	for _, e := range c.edits {
		own := results[e.side]
		ran := own.ran(e.piece) || (len(e.values) > 0 && results[before].ran(c.twins[e.piece]))

		isForOtherValues := len(e.values) == 0 && c.units[e.side].chart.isOnDefaults()
		switch {
		case !ran || !c.decides(e):
		case slices.ContainsFunc(needsOf([]*piece{e.piece}), (*piece).readsHistory):
			ran = false
		case !differs:
			// A condition has run even if it hides all its lines. And the defaults alone clear no edit of one,
			// because it exists for other values.
			ran = own.lists[e.branch.List] && e.branch.ElseList == nil && !isForOtherValues
		case isForOtherValues: // the difference may come from another edit
			ran = c.flips(e, results)
		}
		if ran || isDeleted {
			for _, key := range c.keysOf(e) {
				shown[key] = true
			}
		}
	}
}

// isOnDefaults reports whether nothing tells with which values the chart is installed.
func (c *Chart) isOnDefaults() bool { return c.input.IsPublished && len(c.input.Values) == 0 }

// flips reports whether an edited condition chooses other lines than the other side does.
func (c *change) flips(e edit, results [2]*result) bool {
	own, other := results[e.side], results[1-e.side]
	if twin := c.twins[e.piece]; twin != nil && twin.branch != nil && other != nil {
		return own.lists[e.branch.List] != other.lists[twin.branch.List]
	}

	return slices.ContainsFunc(c.units[e.side].pieces, func(p *piece) bool {
		isBelow := slices.ContainsFunc(p.guards, func(g guard) bool { return g.condition == e.piece })
		return isBelow && c.twins[p] != nil && own.ran(p) != other.ran(c.twins[p])
	})
}

var history = regexp.MustCompile(`\.Release\.(IsInstall|IsUpgrade|Revision)\b|(^|[\s({])lookup +["$.(]`)

// ReadsHistory reports whether a template asks about earlier releases, or about the objects of the cluster.
// A rendering shows only the first installation into an empty cluster.
func ReadsHistory(template []byte) bool { return history.Match(template) }

func (p *piece) readsHistory() bool { return p.kind != literal && history.MatchString(p.text) }
