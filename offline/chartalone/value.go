package chartalone

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"text/template"
)

// datum is a part of what a template sees.
type datum struct {
	name    string // such as .Values.image.tag; empty for the whole
	key     string // the last part of the name
	content any
	parent  *datum // nil for the whole
}

func (d datum) child(key string) datum {
	out := datum{name: d.name + "." + key, key: key, parent: &d}
	v := reflect.Indirect(reflect.ValueOf(d.content))

	var found reflect.Value
	switch v.Kind() {
	case reflect.Map:
		if v.Type().Key() == reflect.TypeFor[string]() {
			found = v.MapIndex(reflect.ValueOf(key))
		}
	case reflect.Struct:
		found = v.FieldByName(key)
	case reflect.Slice:
		if i, err := strconv.Atoi(key); err == nil && i >= 0 && i < v.Len() {
			found = v.Index(i)
		}
	}

	if found.IsValid() && found.CanInterface() {
		out.content = found.Interface()
	}
	if file, ok := out.content.([]byte); ok {
		out.content = string(file)
	}
	return out
}

// path returns the keys that lead to the datum. Unlike in the name, a key may have dots.
func (d datum) path() []string {
	if d.parent == nil {
		return nil
	}
	return append(d.parent.path(), d.key)
}

// keys returns those of a table, or the positions of a list.
func (d datum) keys() (keys []string) {
	switch v := reflect.ValueOf(d.content); v.Kind() {
	case reflect.Map:
		for _, key := range v.MapKeys() {
			keys = append(keys, key.String())
		}
		slices.Sort(keys)
	case reflect.Slice:
		for i := range v.Len() {
			keys = append(keys, strconv.Itoa(i))
		}
	}
	return keys
}

// isContext reports whether the datum is one that templates pass on without a look at its content.
func (d datum) isContext() bool { return d.name == "" || d.name == ".Values" || d.name == ".Chart" }

// eachString visits the texts in tables and lists.
func eachString(content any, visit func(string)) {
	if text, ok := content.(string); ok {
		visit(text)
		return
	}
	d := datum{content: content}
	for _, key := range d.keys() {
		eachString(d.child(key).content, visit)
	}
}

// depth says how much of a datum a piece depends on.
type depth int

const (
	truth depth = iota // whether it is empty
	keys               // its keys, or its length
	whole
)

// read is the dependence of a piece on a datum.
type read struct {
	datum
	depth depth
}

// String returns what the piece sees.
func (r read) String() string {
	if r.depth == truth {
		isTrue, _ := template.IsTrue(r.content)
		return strconv.FormatBool(isTrue)
	}
	if keys := r.keys(); r.depth != whole && len(keys) > 0 {
		return "entries " + strings.Join(keys, ", ")
	}

	text, err := json.Marshal(r.content)
	if err != nil {
		return fmt.Sprint(r.content)
	}
	return string(text)
}

// read records that a piece depends on a value.
func (p *piece) read(v value, depth depth) {
	p.needs = append(p.needs, v.from...)
	for _, d := range v.data {
		known := slices.ContainsFunc(p.reads, func(r read) bool { return r.name == d.name && r.depth == depth })
		if !known {
			p.reads = append(p.reads, read{d, depth})
		}
	}
	if depth == whole || v.isParsed {
		for _, key := range slices.Sorted(maps.Keys(v.fields)) {
			p.read(v.fields[key], whole)
		}
	}
}

// value is all that an expression may yield, in any branch. No method changes one.
type value struct {
	data     []datum
	fields   map[string]value // of a dict or list that the template makes; anyKey holds those with computed keys
	literals []string
	computed bool     // a function has made a text of it
	from     []*piece // they have a part in it
	text     *page    // if it is the very result of an include
	isParsed bool     // from a text, so its fields also decide which keys it has
}

const anyKey = "\x00"

func (v value) union(other value) value {
	v.text = nil
	v.isParsed = v.isParsed || other.isParsed
	v.computed = v.computed || other.computed
	v.data = joined(v.data, other.data, func(d datum) string { return d.name })
	v.literals = joined(v.literals, other.literals, func(text string) string { return text })
	v.from = joined(v.from, other.from, func(p *piece) *piece { return p })

	if len(other.fields) > 0 {
		fields := maps.Clone(other.fields)
		for key, own := range v.fields {
			fields[key] = own.union(fields[key])
		}
		v.fields = fields
	}
	return v
}

// joined returns the items of both lists, each once.
func joined[T any, K comparable](a, b []T, key func(T) K) []T {
	if len(a) == 0 {
		return b
	}
	if len(b) == 0 {
		return a
	}

	known := map[K]bool{}
	for _, item := range a {
		known[key(item)] = true
	}
	out := slices.Clip(a)
	for _, item := range b {
		if !known[key(item)] {
			out = append(out, item)
		}
	}
	return out
}

func (v value) field(keys ...string) value {
	for _, key := range keys {
		next := value{from: v.from}
		for _, d := range v.data {
			next.data = append(next.data, d.child(key))
		}
		v = next.union(v.fields[key]).union(v.fields[anyKey])
	}
	return v
}

// elements returns any entry of a table or list.
func (v value) elements() value {
	out := value{from: v.from}
	for _, d := range v.data {
		for _, key := range d.keys() {
			out.data = append(out.data, d.child(key))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(v.fields)) {
		out = out.union(v.fields[key])
	}
	return out
}

// names returns the keys that belong to elements.
func (v value) names() value {
	out := value{from: v.from, computed: len(v.fields) > 0}
	for _, d := range v.data {
		out.literals = append(out.literals, d.key)
	}
	return out
}

// strings returns the texts that the value may be.
func (v value) strings() []string {
	texts := slices.Clone(v.literals)
	for _, d := range v.data {
		if text, ok := d.content.(string); ok {
			texts = append(texts, text)
		}
	}
	return texts
}

func (v value) withoutContexts() value {
	v.data = slices.DeleteFunc(slices.Clone(v.data), datum.isContext)
	v.fields = maps.Clone(v.fields)
	for key, field := range v.fields {
		v.fields[key] = field.withoutContexts()
	}
	return v
}
