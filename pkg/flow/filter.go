package flow

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// These limits bound the memory of a compiled list of filters, and its time for each flow.
const (
	maxValues  = 1000 // in a list; also of its filters
	maxLength  = 1024 // bytes of a value
	maxProgram = 2000 // instructions and bounds of character ranges in a regular expression
)

// Filter holds conditions: the accepted values by the name of their field. A flow matches
// if it has one of the values in every field. A field without values is no condition.
// docs/flows.md lists the fields.
type Filter map[string][]string

// test is a compiled condition.
type test = func(*Flow) bool

// CompileFilters returns a function that reports whether a flow matches some filter of allow and
// none of deny. An empty allow matches every flow. The function is safe for concurrent use.
// The error names an unknown field or a wrong value.
func CompileFilters(allow, deny []Filter) (func(*Flow) bool, error) {
	if len(allow) == 0 {
		allow = []Filter{{}}
	}
	allowed, err := compileList(allow, true)
	if err != nil || len(deny) == 0 {
		return allowed, err
	}
	denied, err := compileList(deny, false)
	if err != nil {
		return nil, err
	}
	return func(f *Flow) bool { return allowed(f) && !denied(f) }, nil
}

// FilterFields returns the names of all fields, sorted.
func FilterFields() []string { return slices.Sorted(maps.Keys(fields())) }

// compileList compiles alternatives. ofLoss is the result of a condition that a notice of
// lost events cannot answer.
func compileList(list []Filter, ofLoss bool) (test, error) {
	if len(list) > maxValues {
		return nil, fmt.Errorf("there are more than %d filters; use prefixes or patterns", maxValues)
	}
	var alternatives []test
	values := 0
	for _, f := range list {
		var all []test
		for _, name := range slices.Sorted(maps.Keys(f)) {
			if values += len(f[name]); values > maxValues {
				return nil, fmt.Errorf("the filters have more than %d values; use prefixes or patterns", maxValues)
			}
			t, err := compileField(name, f[name], ofLoss)
			if err != nil {
				return nil, err
			}
			if len(f[name]) > 0 {
				all = append(all, t)
			}
		}
		alternatives = append(alternatives, func(f *Flow) bool {
			return !slices.ContainsFunc(all, func(t test) bool { return !t(f) })
		})
	}
	return anyOf(alternatives), nil
}

func compileField(name string, values []string, ofLoss bool) (test, error) {
	parse, known := fields()[name]
	if !known {
		return nil, fmt.Errorf("the filter field %q is not supported; use one of %s", name, strings.Join(FilterFields(), ", "))
	}
	tests := make([]test, len(values))
	for i, value := range values {
		if len(value) > maxLength {
			return nil, fmt.Errorf("filter field %s: a value has more than %d bytes; use a prefix or a pattern", name, maxLength)
		}
		var err error
		if tests[i], err = parse(value); err != nil {
			return nil, fmt.Errorf("filter field %s, value %q: %w", name, value, err)
		}
	}
	match := anyOf(tests)
	if name == "type" {
		return match, nil
	}
	ofAgent := name == "node_name" || name == "node_labels" || name == "uuid"
	return func(f *Flow) bool {
		if f.Type == Lost {
			return ofLoss
		}
		return (ofAgent || f.HasPeers()) && match(f)
	}, nil
}

func anyOf(tests []test) test {
	if len(tests) == 1 {
		return tests[0]
	}
	return func(f *Flow) bool { return slices.ContainsFunc(tests, func(t test) bool { return t(f) }) }
}
