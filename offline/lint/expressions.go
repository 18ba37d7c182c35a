package lint

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/types"
)

// expressions checks the regular expressions of HTTP rules.
func (l *linter) expressions(p part) {
	for _, r := range p.rules {
		if r.L7 == nil {
			continue
		}
		for i, m := range r.L7.HTTP {
			at := fmt.Sprintf("%s.http[%d].", p.l7Path(r), i)
			if start := literalStart(m.Method); start != strings.ToUpper(start) || start != "" && !l7.IsToken(start) {
				l.report(p, NeverMatches, at+"method", "write methods in capitals, and several as GET|POST", "no usual method matches %q", m.Method)
			}
			if reason, fix := wrongPath(m.Path); reason != "" && (reason != otherReadings || !allowsEachReading(r.L7.HTTP, m.Path)) {
				l.report(p, NeverMatches, at+"path", fix, "%q %s", m.Path, reason)
			}
			otherPort := slices.IndexFunc(r.Ports, func(p types.Port) bool { return p.Name == "" && p.Port != 80 })
			if strings.Contains(m.Host, "://") || strings.HasSuffix(m.Host, "/") {
				l.report(p, NeverMatches, at+"host", "write only the name", "%q is a URL, but a host has no scheme and no path", m.Host)
			} else if m.Host != "" && otherPort >= 0 && !strings.Contains(m.Host, ":") && !strings.HasSuffix(m.Host, ".*") {
				l.report(p, HostWithoutPort, at+"host", "append (:[0-9]+)? if the policy must also work with other implementations",
					"clients send the host with the port %d, and %q matches only because Weir ignores it", r.Ports[otherPort].Port, m.Host)
			}
		}
	}
}

// literalStart returns a text with which every match of an expression starts.
func literalStart(expr string) string {
	re, err := regexp.Compile(strings.TrimPrefix(expr, "^"))
	if err != nil {
		return ""
	}
	start, _ := re.LiteralPrefix()
	return start
}

const otherReadings = "allows nothing, because a path must match in escaped form, and also with //, dot segments and %2F resolved"

// allowsEachReading reports whether the elements together allow a path that begins as expr does.
func allowsEachReading(elements []types.HTTPMatch, expr string) bool {
	var paths types.L7Rule
	for _, m := range elements {
		paths.HTTP = append(paths.HTTP, types.HTTPMatch{Path: m.Path})
	}
	set, err := l7.Compile(types.L7Set{Parser: types.ParserHTTP, Rules: []types.L7Rule{paths}})
	return err == nil && slices.ContainsFunc([]string{"", "xx"}, func(rest string) bool {
		d, _ := l7.Receive("GET", literalStart(expr)+rest, "", nil).Match(set)
		return d.Allowed
	})
}

// wrongPath says why an expression does not match the paths that its author means; "" if it may.
func wrongPath(expr string) (reason, fix string) {
	start := literalStart(expr)
	switch {
	case strings.HasSuffix(expr, "/*") || strings.Contains(expr, "/*/"):
		return "is a regular expression, in which /* matches only slashes", "write /.* for everything below a path, or /[^/]+ for one segment"
	case start == "" || start == "*":
		return "", ""
	case start[0] != '/':
		return "matches nothing, because every path starts with /", "begin the expression with /"
	}
	start += "xx" // the expression may continue a final dot or escape
	if r, err := l7.NewRequest("GET", start, "", nil); !strings.Contains(start[max(0, len(start)-4):], "%") && (err != nil || r.Target != start) {
		return otherReadings, "allow each reading, as in /a(%2F|/)b, and escape spaces and letters outside ASCII"
	}
	return "", ""
}

// l7Path is the field that holds the L7 part of a rule.
func (p part) l7Path(r *types.Rule) string {
	if isTLS(r) {
		return p.rulePath(r) + r.Ref.PartPath() + ".serverNames"
	}
	return p.rulePath(r) + r.Ref.PartPath() + ".rules"
}
