package k8s

import (
	"fmt"
	"strings"

	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/pkg/util/spell"
)

// FieldError says which field of which object was refused, why, and what to do.
type FieldError struct {
	File            string // empty where the object came without a file
	Line            int    // in File, from 1; 0 unknown
	Kind            string // empty where the text is no object
	Namespace, Name string
	Path            string // "spec.egress[0].toFQDNs"; empty: the whole object
	Problem         string // the value, what is wrong with it and what to do

	// Parts has Problem as fields, for Weir's own commands. It may be empty.
	Parts diagnosis.Parts `json:"-"`
}

// Error prints "file:line: kind namespace/name: path: problem", leaving out
// what is not known.
func (e *FieldError) Error() string {
	var parts []string
	if e.File != "" && e.Line > 0 {
		parts = append(parts, fmt.Sprintf("%s:%d", e.File, e.Line))
	} else if e.File != "" {
		parts = append(parts, e.File)
	}
	if e.Kind != "" {
		name := e.Name
		if e.Namespace != "" {
			name = e.Namespace + "/" + name
		}
		parts = append(parts, strings.TrimSpace(e.Kind+" "+name))
	}
	if e.Path != "" {
		parts = append(parts, e.Path)
	}
	return spell.Printable(strings.Join(append(parts, e.Problem), ": "))
}

// Errors returns the single errors that errors.Join has put together, at any depth; none for nil.
func Errors(err error) (single []error) {
	switch e := err.(type) {
	case nil:
		return nil
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			single = append(single, Errors(inner)...)
		}
		return single
	}
	return []error{err}
}
