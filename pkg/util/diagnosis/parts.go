package diagnosis

import (
	"cmp"

	"github.com/weirnet/weir/pkg/util/spell"
)

// Kind marks the problems that some caller treats in a way of their own. It is zero for all others.
type Kind int

// The kinds.
const (
	Unsupported      Kind = iota + 1 // a form that is valid in Calico, and that Weir cannot judge
	MissingService                   // a rule refers to a Service that the input lacks
	Excludable                       // a file that cannot be read, and whose LastResort is to exclude it
	MissingBlocklist                 // a deny rule refers to a CIDR group that the input lacks
)

// Parts is a problem before it becomes a sentence.
type Parts struct {
	Kind       Kind
	Cause      string // what is wrong
	Fix        string // what to do about it; may be empty
	LastResort string // general advice after Fix, which a command may drop or replace; may be empty
	Service    string // for MissingService: NAMESPACE/NAME
}

// String returns the whole sentence.
func (p Parts) String() string { return join(p.Cause, p.Advice()) }

// Advice returns all that follows the cause.
func (p Parts) Advice() string { return join(p.Fix, p.LastResort) }

// WithoutLastResort returns the sentence for a command that has another way to go on.
func (p Parts) WithoutLastResort() string { return join(p.Cause, p.Fix) }

// Or takes the whole sentence for the cause if a problem has none.
func (p Parts) Or(sentence string) Parts {
	p.Cause = cmp.Or(p.Cause, sentence)
	return p
}

// Printable escapes the control characters that the input may have put into the sentence.
func (p Parts) Printable() Parts {
	p.Cause = spell.Printable(p.Cause)
	p.Fix = spell.Printable(p.Fix)
	p.LastResort = spell.Printable(p.LastResort)
	return p
}

func join(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + "; " + second
}
