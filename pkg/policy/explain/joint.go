package explain

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/types"
)

// JointChanges searches the changes of one direction for a connection that is judged several times,
// such as before and after a translation. The connection passes if all parts allow it.
// After a change, no part has the connection's present verdict in that direction.
func JointChanges(dir types.Direction, parts ...Explanation) []Change {
	c := joint{dir: dir, parts: parts, verdict: jointVerdict(parts)}

	for _, part := range parts {
		if c.needsChange(part) && !part.canChange(dir) {
			return nil
		}
	}
	return slices.Concat(c.labelChange(), c.ruleChange())
}

func jointVerdict(parts []Explanation) types.Verdict {
	if slices.ContainsFunc(parts, func(e Explanation) bool { return e.Verdict == types.Deny }) {
		return types.Deny
	}
	return types.Allow
}

func (e Explanation) judgement(dir types.Direction) *Judgement {
	if dir == types.Egress {
		return e.Egress
	}
	return e.Ingress
}

// canChange reports whether other labels or rules are the way to reverse the verdict of a direction.
func (e Explanation) canChange(dir types.Direction) bool {
	switch j := e.judgement(dir); {
	case e.Policies == nil, e.From.unidentified(), e.To.unidentified():
	case j.closed(), j.Rule.Ref.Kind == types.KindHostBuiltIn, e.policyOf(j).Mode == types.ModeNever:
	case j.Proxy != nil: // the list of allowed requests says more
	case e.Verdict == types.Deny && e.To.Unnamed != "": // the client needs a lookup
	default:
		return true
	}
	return false
}

// joint tests changes of one direction against all parts of a connection.
type joint struct {
	dir     types.Direction
	parts   []Explanation
	verdict types.Verdict // of the connection, before any change
}

func (c joint) needsChange(part Explanation) bool {
	j := part.judgement(c.dir)
	return j != nil && j.Verdict == c.verdict
}

func (c joint) searchIn(part Explanation) search {
	return search{x: part.index, q: part.Question, j: part.judgement(c.dir)}
}

// labelChange returns at most one change. A label counts in every part, also in those that need no change.
func (c joint) labelChange() []Change {
	var candidates []candidate
	for _, part := range c.parts {
		if c.needsChange(part) {
			candidates = append(candidates, c.searchIn(part).labelChanges()...)
		}
	}

	for _, next := range cheapest(candidates) {
		var after []Explanation
		for _, part := range c.parts {
			after = append(after, explain(next.try(part.index, part.Question)))
		}

		if !slices.ContainsFunc(after, c.needsChange) {
			next.change.Alone = jointVerdict(after) != c.verdict
			return []Change{next.change}
		}
	}
	return nil
}

// ruleChange returns at most one change. A rule names the peer and port of one part, so each part may need its own.
func (c joint) ruleChange() []Change {
	var found Change
	var texts []string
	after := slices.Clone(c.parts)

	for i, part := range c.parts {
		if !c.needsChange(part) {
			continue
		}

		var ok bool
		found, after[i], ok = c.smallestRuleChange(part)
		if !ok {
			return nil
		}
		if !slices.Contains(texts, found.Text) {
			texts = append(texts, found.Text)
		}
	}

	if len(texts) == 0 {
		return nil
	}
	if len(texts) > 1 {
		found = Change{Kind: ChangeRule, Text: strings.Join(texts, " and ")}
	}
	found.Alone = c.verdict == types.Allow || jointVerdict(after) == types.Allow
	return []Change{found}
}

func (c joint) smallestRuleChange(part Explanation) (found Change, after Explanation, ok bool) {
	for _, next := range cheapest(c.searchIn(part).ruleChanges()) {
		if next.try == nil {
			return next.change, part, true
		}

		after = explain(next.try(part.index, part.Question))
		if !c.needsChange(after) {
			return next.change, after, true
		}
	}
	return Change{}, part, false
}

// cheapest returns the candidates to test, in their order.
func cheapest(all []candidate) []candidate {
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Compare(a.cost, b.cost) })
	return all[:min(len(all), maxTries)]
}
