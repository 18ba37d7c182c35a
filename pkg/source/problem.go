package source

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Problem is a mistake that a person must correct.
type Problem struct {
	File  string
	Line  int    // from 1; 0 unknown
	Field string // path in the object; empty: the file or object as a whole
	Text  string // what is wrong and what to do
	// Warning means that the object is in force in spite of the problem.
	Warning bool
	// NotTaken means, in a warning, that the value of the field is ignored.
	NotTaken bool
	// Parts has the cause and the fix as fields, for Weir's own commands. It may be empty, and lacks a heading of Text such as "not read".
	Parts diagnosis.Parts `json:"-"`
}

// String prints "file:line: field: text", and "file:line: warning: ..." for a warning.
func (p Problem) String() string {
	s := p.File
	if p.Line > 0 {
		s += fmt.Sprintf(":%d", p.Line)
	}
	if p.Warning {
		s += ": warning"
	}
	if p.Field != "" {
		s += ": " + p.Field
	}
	return spell.Printable(s + ": " + p.Text)
}

// Errors returns the problems that are not warnings.
func Errors(problems []Problem) []Problem {
	return slices.DeleteFunc(slices.Clone(problems), func(p Problem) bool { return p.Warning })
}
