package labels

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Filter says which labels take part in an identity. The rule that matches the
// longest part of the key, from its start, decides; on a tie a configured rule
// beats a built-in one, then an exclusion beats an inclusion. A label that no
// rule matches takes part unless the configuration has an inclusion. Labels of
// the reserved source, the pod's namespace and the cluster always take part, and so do
// the keys given to With. A Filter is immutable.
type Filter struct {
	rules   []filterRule
	onlyInc bool     // the configuration has an inclusion
	keys    []string // take part whatever the rules say
}

type filterRule struct {
	source  string         // empty: every source
	expr    *regexp.Regexp // nil: the rule matches needs at the start of a key
	needs   string         // every match contains it
	exclude bool
	builtIn bool
}

// The built-in rules, as regular expressions anchored at the start of the key.
var (
	defaultInclude = []string{
		`io\.kubernetes\.pod\.namespace`,
		`io\.cilium\.k8s\.namespace\.labels`,
		`app\.kubernetes\.io`,
		`io\.cilium\.k8s\.policy\.cluster`,
		`io\.cilium\.k8s\.policy\.serviceaccount`,
	}
	defaultExclude = []string{
		`io\.kubernetes`,
		`kubernetes\.io`,
		`.*beta\.kubernetes\.io`,
		`k8s\.io`,
		`pod-template-generation`,
		`pod-template-hash`,
		`controller-revision-hash`,
		`controller-uid`,
		`annotation.*`,
		`etcd_node`,
		`statefulset\.kubernetes\.io/pod-name`,
		`apps\.kubernetes\.io/pod-index`,
		`batch\.kubernetes\.io/job-completion-index`,
		`batch\.kubernetes\.io/controller-uid`,
		`topology\.kubernetes\.io`,
		// These tell Weir how to treat a namespace, and must not give its pods new identities at that moment.
		`io\.cilium\.k8s\.namespace\.labels\.weir\.dev/enforce`,
		`io\.cilium\.k8s\.namespace\.labels\.weir\.dev/open`,
	}
)

// DefaultFilter returns the built-in rules alone.
func DefaultFilter() *Filter {
	return &Filter{rules: slices.Clone(builtInRules())}
}

// builtInRules compiles the expressions once.
var builtInRules = sync.OnceValue(func() (rules []filterRule) {
	for _, e := range defaultInclude {
		rules = append(rules, builtInRule(e, false))
	}
	for _, e := range defaultExclude {
		rules = append(rules, builtInRule(e, true))
	}
	return rules
})

// builtInRule avoids the expression where it can, because a comparison of texts is much faster.
func builtInRule(expr string, exclude bool) filterRule {
	r := filterRule{builtIn: true, exclude: exclude}
	rest, anywhere := strings.CutPrefix(expr, ".*")
	var literal bool
	if r.needs, literal = regexp.MustCompile(rest).LiteralPrefix(); anywhere || !literal {
		r.expr = regexp.MustCompile("^(?:" + expr + ")")
		r.expr.Longest()
	}
	return r
}

// ParseFilter adds rules to the built-in ones. Each is [!][source:][!]regex:
// the expression (RE2 syntax) is anchored at the start of the key, "!" excludes.
// Once one rule includes, labels that no rule matches are left out. An empty
// list is DefaultFilter.
func ParseFilter(rules []string) (*Filter, error) {
	f := DefaultFilter()
	for _, text := range rules {
		r, err := parseFilterRule(text)
		if err != nil {
			return nil, fmt.Errorf("label filter rule %q: %w; write [source:][!]prefix, the prefix as a regular expression", text, err)
		}
		f.rules = append(f.rules, r)
		f.onlyInc = f.onlyInc || !r.exclude
	}
	return f, nil
}

func parseFilterRule(text string) (filterRule, error) {
	var r filterRule
	rest, not := strings.CutPrefix(text, "!")
	r.exclude = not
	if i := strings.IndexByte(rest, ':'); i >= 0 && isWord(rest[:i]) {
		if i == 0 {
			return r, fmt.Errorf("the source before ':' is empty")
		}
		r.source, rest = rest[:i], rest[i+1:]
	}
	if rest, not = strings.CutPrefix(rest, "!"); not {
		if r.exclude {
			return r, fmt.Errorf("two '!'")
		}
		r.exclude = true
	}
	if r.source == SourceAny {
		r.source = ""
	}
	if r.source == SourceReserved {
		return r, fmt.Errorf("labels of the source reserved always take part in an identity")
	}
	if rest == "" {
		return r, fmt.Errorf("nothing to match")
	}
	re, err := regexp.Compile("^(?:" + rest + ")")
	if err != nil {
		return r, err
	}
	re.Longest()
	r.expr = re
	return r, nil
}

// isWord reports whether s can be a source, so that the ':' of "(?:a|b)" is not
// taken for the end of one.
func isWord(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_')
	})
}

// Split divides a set: identity takes part in the identity, information does
// not. A nil Filter lets every label take part.
func (f *Filter) Split(a LabelArray) (identity, information LabelArray) {
	if !slices.ContainsFunc(a, func(l Label) bool { return !f.Relevant(l) }) {
		return a, nil
	}
	for _, l := range a {
		if f.relevant(l) {
			identity = append(identity, l)
		} else {
			information = append(information, l)
		}
	}
	return slices.Clone(identity), information // without spare room, because the set stays in memory
}

// With returns a filter that also lets the labels with these keys take part.
func (f *Filter) With(keys ...string) *Filter {
	if f == nil || len(keys) == 0 {
		return f
	}
	return &Filter{rules: f.rules, onlyInc: f.onlyInc, keys: slices.Concat(f.keys, keys)}
}

// Keeping returns a filter that also lets the keys of a set take part.
func (f *Filter) Keeping(a LabelArray) *Filter {
	for _, l := range a {
		if !f.Relevant(l) {
			f = f.With(l.Key)
		}
	}
	return f
}

// Hidden returns the keys of pod labels that a selector names and the filter leaves out.
// The selector works only on identities made by f.With(keys...).
func (f *Filter) Hidden(s Selector) (keys []string) {
	for _, r := range s.requirements {
		if (r.Source == SourceK8s || r.Source == SourceAny) && !f.Relevant(Label{Source: SourceK8s, Key: r.Key}) && !slices.Contains(keys, r.Key) {
			keys = append(keys, r.Key)
		}
	}
	return keys
}

// Fits reports whether identity is the identity of the set all, under the rules of the
// filter and any choice of keys for With.
func (f *Filter) Fits(identity, all LabelArray) bool {
	if f != nil {
		f = &Filter{rules: f.rules, onlyInc: f.onlyInc}
	}
	split, _ := f.Keeping(identity).Split(all)
	return split.Equal(identity)
}

// Relevant reports whether a label takes part in identities.
// A nil Filter lets every label take part.
func (f *Filter) Relevant(l Label) bool { return f == nil || f.relevant(l) }

func (f *Filter) relevant(l Label) bool {
	if l.Source == SourceReserved || l.Source == SourceK8s && (l.Key == KeyPodNamespace || l.Key == KeyCluster) || slices.Contains(f.keys, l.Key) {
		return true
	}
	best, found := -1, &filterRule{exclude: f.onlyInc}
	for i := range f.rules {
		r := &f.rules[i]
		if length := r.match(l); length > best || length == best && length >= 0 && r.beats(found) {
			best, found = length, r
		}
	}
	return !found.exclude
}

// match returns how many bytes of the label's key the rule matches; -1: it does not match.
func (r *filterRule) match(l Label) int {
	switch {
	case r.source != "" && r.source != l.Source:
	case r.expr == nil:
		if strings.HasPrefix(l.Key, r.needs) {
			return len(r.needs)
		}
	case strings.Contains(l.Key, r.needs):
		if loc := r.expr.FindStringIndex(l.Key); loc != nil {
			return loc[1]
		}
	}
	return -1
}

// beats breaks a tie of length.
func (r *filterRule) beats(o *filterRule) bool {
	if r.builtIn != o.builtIn {
		return o.builtIn
	}
	return r.exclude && !o.exclude
}
