package l7

import (
	"regexp"
	"regexp/syntax"
	"strings"
)

// separator replaces the question mark between path and query. No target contains it.
const separator = '\n'

// nonASCII replaces all characters beyond ASCII, which only a query can contain. Classes stay
// small that way; printing one such as [^/] takes milliseconds.
const nonASCII = 0x80

func narrow(c rune) rune { return min(c, nonASCII) }

var parameters = regexp.MustCompile(`;[^/]*`)

// matchesPath matches path and query. Java servers remove the parameters of each segment, and
// would serve /admin for /admin;.png. So the path must also match without them, unless the
// expression has a semicolon itself.
func (m *httpMatch) matchesPath(r Request) bool {
	p := r.Path()
	if strings.Contains(p, ";") && !strings.Contains(m.path.String(), ";") &&
		!m.matchesTarget(parameters.ReplaceAllString(p, "")+r.Target[len(p):]) {
		return false
	}
	return m.matchesTarget(r.Target)
}

// matchesTarget does not let the query stand in for a part of the path, or `/.*\.png` would
// allow /admin?.png. So either the path alone matches too, or a question mark in the
// expression matches the one that begins the query.
func (m *httpMatch) matchesTarget(target string) bool {
	p, query, hasQuery := strings.Cut(target, "?")
	return m.path.MatchString(target) &&
		(!hasQuery || m.path.MatchString(p) || m.query.MatchString(p+string(separator)+strings.Map(narrow, query)))
}

// queryExpression returns a copy in which question marks match the separator, and wildcards do not.
func queryExpression(re *regexp.Regexp) (*regexp.Regexp, error) {
	tree, err := syntax.Parse(re.String(), syntax.Perl)
	if err != nil {
		return nil, err
	}
	separate(tree)
	return regexp.Compile(tree.String())
}

func separate(re *syntax.Regexp) {
	for _, sub := range re.Sub {
		separate(sub)
	}
	switch re.Op {
	case syntax.OpAnyChar:
		re.Op = syntax.OpAnyCharNotNL
	case syntax.OpCharClass:
		re.Rune = separateClass(re.Rune)
	case syntax.OpLiteral:
		all := syntax.Regexp{Op: syntax.OpConcat}
		for _, c := range re.Rune {
			one := &syntax.Regexp{Op: syntax.OpLiteral, Flags: re.Flags, Rune: []rune{narrow(c)}}
			if c == '?' {
				one = &syntax.Regexp{Op: syntax.OpCharClass, Rune: separateClass([]rune{c, c})}
			}
			all.Sub = append(all.Sub, one)
		}
		*re = all
	}
}

// separateClass takes the sorted ranges of a class. One that has letters, such as [^/], is a
// wildcard; one that has none, such as [/?], names the question mark.
func separateClass(ranges []rune) (out []rune) {
	var question, letters bool
	for i := 0; i < len(ranges); i += 2 {
		first, last := ranges[i], ranges[i+1]
		question, letters = question || first <= '?' && '?' <= last, letters || first <= 'z' && 'a' <= last
		if last > separator {
			out = append(out, narrow(max(first, separator+1)), narrow(last))
		}
		if last >= nonASCII {
			break
		}
	}
	if question && !letters {
		return append([]rune{separator, separator}, out...)
	}
	return out
}
