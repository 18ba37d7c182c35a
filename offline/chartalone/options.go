package chartalone

import (
	"regexp"
	"slices"
	"strings"
	"text/template"
)

var (
	plainCondition = regexp.MustCompile(`^(if|with) \$?\.Values(\.\w+)+$`)
	plainInsertion = regexp.MustCompile(`^\s*\{\{ (to(Yaml|Json) [$.\w]+|[$.\w]+ \| to(Yaml|Json))( \| n?indent \d+)? }}$`)
)

// dropEmptyOptions drops the edits that add an option such as extraIngress, which only inserts what a user gives.
// Nobody gives it yet, and a made-up rule would tell nothing about the chart.
func (c *change) dropEmptyOptions(r Release) {
	if slices.Contains(c.units[:], nil) || !r.hasHelm() {
		return
	}

	var dropped []*piece
	for _, e := range c.edits {
		if !c.testsUnusedValue(e) {
			continue
		}
		if body, ok := c.units[after].insertionsUnder(e.piece); ok {
			dropped = slices.Concat(dropped, body, []*piece{e.piece})
		}
	}

	c.edits = slices.DeleteFunc(c.edits, func(e edit) bool {
		return slices.ContainsFunc(dropped, func(p *piece) bool {
			return p == e.piece || (e.kind == closing && slices.Contains(p.needs, e.piece))
		})
	})
}

// testsUnusedValue reports whether an edit is a new condition on an empty value, whose name the old side did not know.
func (c *change) testsUnusedValue(e edit) bool {
	if e.side != after || e.kind != condition || !plainCondition.MatchString(e.text) || e.branch.ElseList != nil || c.decides(e) {
		return false
	}
	if len(e.reads) != 1 {
		return false
	}

	value := e.reads[0]
	isSet, _ := template.IsTrue(value.content)
	return !isSet && !c.units[before].chart.mentions(value.key)
}

func (c *Chart) mentions(word string) bool {
	for text := range c.texts { // a packed chart has no files
		if strings.Contains(text, word) {
			return true
		}
	}
	return c.input.Mentions == nil || c.input.Mentions(word)
}

// insertionsUnder returns the pieces under a condition, if they do nothing but print the value that it tests.
func (u *unit) insertionsUnder(head *piece) (body []*piece, ok bool) {
	for _, p := range u.pieces {
		if !slices.Contains(p.guards, guard{head, true}) {
			continue
		}
		if !plainInsertion.MatchString(p.text) || len(p.reads) != 1 || p.reads[0].name != head.reads[0].name {
			return nil, false
		}
		body = append(body, p)
	}
	return body, true
}
