package chartalone

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"helm.sh/helm/v4/pkg/chart/common"
)

// switches holds values that replace those of a release, by their dotted paths in the top chart. No method changes one.
type switches map[string]setting

type setting struct {
	path  []string
	value any
}

func (s switches) with(path []string, value any) switches {
	return s.and(switches{strings.Join(path, "."): {path, value}})
}

func (s switches) and(other switches) switches {
	out := switches{}
	maps.Copy(out, s)
	maps.Copy(out, other)
	return out
}

// names returns a table before its entries.
func (s switches) names() []string { return slices.Sorted(maps.Keys(s)) }

// list has the form of helm's flag --set-json.
func (s switches) list() (out []string) {
	for _, name := range s.names() {
		out = append(out, name+"="+compact(s[name].value))
	}
	return out
}

func (s switches) String() string { return strings.Join(s.list(), ",") }

// absolute turns the path of a value of the member into one of the top chart.
func (m *member) absolute(path []string) []string {
	if path[0] == common.GlobalKey {
		return path
	}
	return slices.Concat(m.prefix, path)
}

// applyTo changes the values of the member with a prefix.
func (s switches) applyTo(values any, prefix []string) {
	for _, name := range s.names() {
		switch path := s[name].path; {
		case path[0] == common.GlobalKey:
			setValue(values, path, cloneValue(s[name].value))
		case len(path) > len(prefix) && slices.Equal(path[:len(prefix)], prefix):
			setValue(values, path[len(prefix):], cloneValue(s[name].value))
		}
	}
}

// setValue returns a table or list with a value below it. It changes one that exists in place.
func setValue(in any, path []string, value any) any {
	if len(path) == 0 {
		return value
	}

	switch in := in.(type) {
	case common.Values:
		return setValue(map[string]any(in), path, value)
	case map[string]any:
		in[path[0]] = setValue(in[path[0]], path[1:], value)
		return in
	case []any:
		if i, err := strconv.Atoi(path[0]); err == nil && i >= 0 && i < len(in) {
			in[i] = setValue(in[i], path[1:], value)
		}
		return in
	}
	return setValue(map[string]any{}, path, value)
}

// forHelm returns the switches as a file of values. Helm merges no lists, so a change inside one repeats all of it.
func (s switches) forHelm(ofRelease any) map[string]any {
	all := cloneValue(ofRelease)
	s.applyTo(all, nil)

	out := map[string]any{}
	for _, name := range s.names() {
		d := datum{content: all}
		for _, key := range s[name].path {
			if _, isList := d.content.([]any); !isList {
				d = d.child(key)
			}
		}
		setValue(out, d.path(), d.content)
	}
	return out
}

// variable is a value on which some pieces depend, with the others that are worth trying.
type variable struct {
	path    []string
	current any
	choices []any
}

var literalOperand = regexp.MustCompile(`"([\w./:-]+)"|[ (](\d{1,5})\b`)

// variablesOf returns the values that pieces read, also through variables and definitions. foreign says that they
// depend on the cluster or on the history of the release too.
func (u *unit) variablesOf(pieces ...*piece) (all []variable, foreign bool) {
	positions := map[string]int{}
	for _, p := range sourcesOf(pieces) {
		foreign = foreign || p.readsCluster()
		for _, r := range p.reads {
			path := r.path()
			if len(path) < 2 || path[0] != "Values" {
				continue
			}
			if _, known := positions[r.name]; !known {
				positions[r.name] = len(all)
				all = append(all, variable{path: u.member.absolute(path[1:]), current: r.content})
			}
			v := &all[positions[r.name]]
			v.choices = joined(v.choices, choicesFor(r, p), compact)
		}
	}
	return all, foreign
}

func (p *piece) isLoop() bool { return strings.HasPrefix(p.text, "range ") }

func (p *piece) readsCluster() bool {
	return p.readsHistory() || strings.Contains(p.text, ".Capabilities")
}

// sourcesOf is like needsOf, but leaves out the conditions around the given pieces themselves.
func sourcesOf(pieces []*piece) []*piece {
	around := map[*piece]bool{}
	for _, p := range pieces {
		for _, g := range p.guards {
			around[g.condition] = true
		}
	}
	for _, p := range pieces {
		delete(around, p)
	}
	return closure(pieces, around)
}

var comparison = regexp.MustCompile(`\b(eq|ne|lt|le|gt|ge|has|hasKey|hasPrefix|hasSuffix|contains|regexMatch)\b`)

// choicesFor returns the values that may make a piece decide otherwise: empty for not empty and the reverse,
// and whatever the piece compares with.
func choicesFor(r read, p *piece) (choices []any) {
	isTrue, _ := template.IsTrue(r.content)
	_, isNumber := r.content.(float64)
	compares := r.depth != truth && comparison.MatchString(p.text)

	if _, isBool := r.content.(bool); isBool {
		return []any{!isTrue}
	}
	switch {
	case r.depth == whole && !compares:
		return nil
	case isTrue:
		choices = append(choices, emptyLike(r.content))
	case r.content == nil && p.isLoop():
		choices = append(choices, []any{exampleText})
	case r.content == nil && !slices.Contains(r.parent.keys(), r.key): // a declared null is rarely a switch
		choices = append(choices, true, false) // hasKey tells false from nothing
	default:
		choices = append(choices, formsLike(r.content)[0])
	}

	_, isText := r.content.(string)
	_, isList := r.content.([]any)
	for _, m := range literalOperand.FindAllStringSubmatch(p.text, -1) {
		number, err := strconv.ParseFloat(m[2], 64)
		switch {
		case !compares:
		case err == nil && (isNumber || r.content == nil):
			choices = append(choices, number, number+1)
		case err != nil && (isText || r.content == nil) && r.content != m[1]:
			choices = append(choices, m[1])
		case err != nil && isList:
			choices = append(choices, []any{m[1]})
		}
	}
	return choices
}

func emptyLike(v any) any {
	switch v.(type) {
	case string:
		return ""
	case float64:
		return 0.0
	case []any:
		return []any{}
	}
	return nil // Helm would merge an empty table
}

const exampleText = "example"

// formsLike returns examples of the parts of policies that have the type of a value. The solver takes
// the first that makes a valid policy.
func formsLike(v any) []any {
	type table = map[string]any
	const (
		cidr = "198.18.0.0/24"
		port = 40000.0
	)
	labels := table{exampleText: exampleText}
	selector := table{"matchLabels": labels}
	peer := table{"podSelector": selector}

	scalars := []any{exampleText, port, cidr, "198.18.0.1", "TCP", "example.test:40000"}
	tables := []any{labels, selector, peer, table{"cidr": cidr}, table{"port": port}}
	rules := []any{
		table{"from": []any{peer}},
		table{"to": []any{peer}},
		table{"fromEndpoints": []any{selector}},
		table{"toEndpoints": []any{selector}},
		table{"matchName": "example.test"},
		table{"key": exampleText, "operator": "Exists"},
		table{"name": exampleText, "namespace": exampleText, "port": port, "containerPort": port, "protocol": "TCP", "cidr": cidr},
	}
	var lists []any
	for _, entry := range slices.Concat(scalars, tables, rules) {
		lists = append(lists, []any{entry})
	}

	switch v.(type) {
	case bool:
		return nil
	case float64:
		return []any{port}
	case string:
		return scalars
	case []any:
		return slices.Concat(lists, tables)
	case map[string]any: // charts often have an empty table as the default of a list
		return slices.Concat(tables, lists)
	}
	return slices.Concat(scalars, tables, lists)
}
