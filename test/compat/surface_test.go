package compat

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// surface is one interface of a version, as statements that can be compared as text.
type surface struct {
	offers  map[string]bool   // what callers may rely on; a later version must have each
	demands map[string]demand // what callers must obey; a later version may add one only to a new offer
}

type demand struct {
	offer      string
	strictness float64 // of a numeric bound
}

func newSurface() surface { return surface{map[string]bool{}, map[string]demand{}} }

func (s surface) offer(format string, args ...any) { s.offers[fmt.Sprintf(format, args...)] = true }

func (s surface) demand(offer, what string, strictness float64) {
	s.demands[offer+" "+what] = demand{offer, strictness}
}

func breaks(released, current surface) (found []string) {
	for offer := range released.offers {
		if !current.offers[offer] {
			found = append(found, "gone: "+offer)
		}
	}
	for text, now := range current.demands {
		before, existed := released.demands[text]
		_, forbidden := released.demands[strings.TrimSuffix(now.offer, "[]")+" obeys false"] // nothing is stricter
		if released.offers[now.offer] && !forbidden && (!existed || now.strictness > before.strictness) {
			found = append(found, "stricter: "+text)
		}
	}
	slices.Sort(found)
	return found
}

type object = map[string]any

// as returns the value if it has the type, and otherwise the zero value.
func as[T any](value any) T {
	typed, _ := value.(T)
	return typed
}

func compact(value any) string {
	text, _ := json.Marshal(value) // it came from JSON
	return string(text)
}

// schemaReader adds the JSON schemas of one document to a surface.
type schemaReader struct {
	surface
	document object
	output   bool     // callers read the values instead of writing them
	entered  []string // references on the way to the present schema
}

func (r schemaReader) resolve(value any) object {
	reference := as[string](as[object](value)["$ref"])
	if reference == "" {
		return as[object](value)
	}
	target := r.document
	for _, key := range strings.Split(reference, "/")[1:] {
		target = as[object](target[key])
	}
	return target
}

func (r schemaReader) read(path string, value any) {
	r.offer("%s", path)
	if reference := as[string](as[object](value)["$ref"]); reference != "" {
		if slices.Contains(r.entered, reference) {
			return
		}
		r.entered = append(slices.Clone(r.entered), reference)
	}
	// A condition binds the writer of a value, and so is an offer to its reader.
	condition := func(what string) {
		if r.output {
			r.offer("%s %s", path, what)
		} else {
			r.demand(path, what, 0)
		}
	}
	for keyword, v := range r.resolve(value) {
		switch keyword {
		case "description", "title", "example", "deprecated", "$schema", "definitions", "x-enum-varnames":
		case "properties":
			for name, property := range as[object](v) {
				r.read(path+"."+name, property)
			}
		case "items":
			r.read(path+"[]", v)
		case "additionalProperties":
			if v == false {
				condition("has no other fields")
			} else {
				r.read(path+".*", v)
			}
		case "enum":
			condition("is one of a list")
			for _, choice := range as[[]any](v) {
				r.offer("%s may be %s", path, compact(choice))
			}
		case "required":
			for _, name := range as[[]any](v) {
				condition(fmt.Sprint("requires ", name))
			}
		case "x-kubernetes-validations":
			for _, validation := range as[[]any](v) {
				condition(fmt.Sprint("obeys ", as[object](validation)["rule"]))
			}
		case "minimum", "minLength", "minItems", "minProperties":
			r.demand(path, keyword, as[float64](v))
		case "maximum", "maxLength", "maxItems", "maxProperties":
			r.demand(path, keyword, -as[float64](v))
		case "default", "nullable", "x-kubernetes-preserve-unknown-fields":
			if r.output && keyword == "nullable" {
				r.demand(path, "may be null", 0)
			} else {
				r.offer("%s %s %s", path, keyword, compact(v))
			}
		default:
			condition(keyword + " " + compact(v))
		}
	}
}

// offerShape adds the fields of a JSON value with their types.
func (s surface) offerShape(path string, value any) {
	switch v := value.(type) {
	case object:
		s.offer("%s is an object", path)
		for key, field := range v {
			if strings.ContainsAny(key, "./:") { // an address or a label, not the name of a field
				key = "*"
			}
			s.offerShape(path+"."+key, field)
		}
	case []any:
		s.offer("%s is a list", path)
		for _, item := range v {
			s.offerShape(path+"[]", item)
		}
	case nil:
	default:
		s.offer("%s is a %T", path, v)
	}
}

func TestSchemasBreakOnlyWhereACallerWouldNotice(t *testing.T) {
	for name, c := range map[string]struct {
		before, after             string
		breaksInput, breaksOutput bool
	}{
		"a new field":                   {"properties: {}", "properties: {a: {type: object, required: [b]}}", false, false},
		"a removed field":               {"properties: {a: {}}", "properties: {}", true, true},
		"another type":                  {"items: {type: string}", "items: {type: integer}", true, true},
		"a field becomes required":      {"{}", "required: [a]", true, false},
		"a field becomes optional":      {"required: [a]", "{}", false, true},
		"one more choice":               {"enum: [a]", "enum: [a, b]", false, false},
		"one choice less":               {"enum: [a, b]", "enum: [a]", true, true},
		"a wider range":                 {"{minimum: 2, maximum: 3}", "{minimum: 1, maximum: 4}", false, false},
		"a narrower range":              {"maximum: 3", "maximum: 2", true, true},
		"a forbidden field gets a use":  {"x-kubernetes-validations: [{rule: 'false'}]", "x-kubernetes-validations: [{rule: a}]", false, true},
		"a new pattern":                 {"{}", "pattern: a", true, false},
		"a value may become null":       {"{}", "nullable: true", false, true},
		"another description":           {"description: a", "description: b", false, false},
		"a recursive schema is renamed": {"{$ref: '#/a', a: {items: {$ref: '#/a'}}}", "{$ref: '#/b', b: {items: {$ref: '#/b'}}}", false, false},
	} {
		for output, want := range map[bool]bool{false: c.breaksInput, true: c.breaksOutput} {
			read := func(text string) surface {
				r := schemaReader{surface: newSurface(), output: output}
				require.NoError(t, yaml.Unmarshal([]byte(text), &r.document))
				r.read("body", r.document)
				return r.surface
			}
			found := breaks(read(c.before), read(c.after))
			require.Equal(t, want, len(found) > 0, "%s, output %t: %q", name, output, found)
		}
	}
}
