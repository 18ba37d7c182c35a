package l7

import (
	"regexp"
	"regexp/syntax"
)

// separator replaces the question mark between path and query. No target contains it.
const separator = '\n'

// matchesPath matches path and query. The query must not stand in for a part of the path, or
// `/.*\.png` would allow /admin?.png. So either the path alone matches too, or a question mark
// in the expression matches the one that begins the query.
func (m *httpMatch) matchesPath(r Request) bool {
	p := r.Path()
	return m.path.MatchString(r.Target) &&
		(len(p) == len(r.Target) || m.path.MatchString(p) || m.query.MatchString(p+string(separator)+r.Target[len(p)+1:]))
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
			one := &syntax.Regexp{Op: syntax.OpLiteral, Flags: re.Flags, Rune: []rune{c}}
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
			out = append(out, max(first, separator+1), last)
		}
	}
	if question && !letters {
		return append([]rune{separator, separator}, out...)
	}
	return out
}
