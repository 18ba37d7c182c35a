package labels

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"
)

// Operator is how a requirement compares, with the meaning of Kubernetes label
// selectors.
type Operator uint8

const (
	// In matches a label whose value is one of Values.
	In Operator = iota
	// NotIn matches what In does not, so also a set without the key.
	NotIn
	// Exists matches a label with any value.
	Exists
	// DoesNotExist matches a set without the key.
	DoesNotExist

	// The further operators are Calico's. Each negation also matches a set without the key.

	// Contains matches a label whose value has one of Values as a part.
	Contains
	// DoesNotContain matches what Contains does not.
	DoesNotContain
	// StartsWith matches a label whose value begins with one of Values.
	StartsWith
	// DoesNotStartWith matches what StartsWith does not.
	DoesNotStartWith
	// EndsWith matches a label whose value ends in one of Values.
	EndsWith
	// DoesNotEndWith matches what EndsWith does not.
	DoesNotEndWith
)

// Demands reports whether the operator matches only sets that have the key. Each such operator is
// followed by its negation.
func (o Operator) Demands() bool { return o&1 == 0 }

// Negation returns the operator that matches all other sets.
func (o Operator) Negation() Operator { return o ^ 1 }

// ComparesPart reports whether Values are parts of a value, and not whole ones.
func (o Operator) ComparesPart() bool { return o >= Contains }

// String prints "in", "notin", "exists", "!", or words such as "starts with".
func (o Operator) String() string {
	switch o {
	case In:
		return "in"
	case NotIn:
		return "notin"
	case Exists:
		return "exists"
	case DoesNotExist:
		return "!"
	case Contains:
		return "contains"
	case StartsWith:
		return "starts with"
	case EndsWith:
		return "ends with"
	case DoesNotContain, DoesNotStartWith, DoesNotEndWith:
		return "not " + o.Negation().String()
	}
	return "operator" + strconv.Itoa(int(o))
}

// Requirement is one condition on a set of labels.
type Requirement struct {
	Source   string // SourceAny (or empty) looks at every source
	Key      string
	Operator Operator
	Values   []string // not of Exists and DoesNotExist; In without values matches nothing
}

// Selector is the conjunction of its requirements. The zero value matches
// everything. It is immutable.
type Selector struct {
	requirements []Requirement
	key          string
}

// NewSelector makes a selector. The order of requirements and values and
// repetitions make no difference.
func NewSelector(rs ...Requirement) Selector {
	out := make([]Requirement, 0, len(rs))
	for _, r := range rs {
		if r.Source == "" {
			r.Source = SourceAny
		}
		if r.Operator != Exists && r.Operator != DoesNotExist {
			r.Values = slices.Clone(r.Values)
			slices.Sort(r.Values)
			r.Values = slices.Compact(r.Values)
		} else {
			r.Values = nil
		}
		out = append(out, r)
	}
	slices.SortFunc(out, compareRequirements)
	out = slices.CompactFunc(out, func(a, b Requirement) bool { return compareRequirements(a, b) == 0 })
	if len(out) == 0 {
		return Selector{}
	}
	key := make([]byte, 0, 256)
	for _, r := range out {
		key = append(append(key, escapeName(r.Source)...), ':')
		key = append(append(key, escapeName(r.Key)...), '=')
		key = append(key, r.Operator.String()...)
		for _, v := range r.Values {
			key = append(append(key, ':'), escapeName(v)...)
		}
		key = append(key, ';')
	}
	return Selector{requirements: out, key: string(key)}
}

// Equals returns a selector for one label.
func Equals(l Label) Selector {
	return NewSelector(Requirement{Source: l.Source, Key: l.Key, Operator: In, Values: []string{l.Value}})
}

func compareRequirements(a, b Requirement) int {
	return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Key, b.Key),
		cmp.Compare(a.Operator, b.Operator), slices.Compare(a.Values, b.Values))
}

// Matches reports whether every requirement holds for the set.
func (s Selector) Matches(a LabelArray) bool {
	for i := range s.requirements {
		if !s.requirements[i].matches(a) {
			return false
		}
	}
	return true
}

func (r *Requirement) matches(a LabelArray) bool {
	found := false
	if r.Source != SourceAny {
		i := a.search(r.Source, r.Key)
		found = i >= 0 && r.holds(a[i].Value)
	} else {
		for i := range a {
			if a[i].Key == r.Key && r.holds(a[i].Value) {
				found = true
				break
			}
		}
	}
	return found == r.Operator.Demands()
}

// Accepts reports whether the requirement holds if its label has this value, or is missing.
// Values must be sorted, as those of a Selector are.
func (r Requirement) Accepts(value string, exists bool) bool {
	return (exists && r.holds(value)) == r.Operator.Demands()
}

// holds is the positive half of the operator, for a label that exists.
func (r *Requirement) holds(value string) bool {
	if r.Operator == Exists || r.Operator == DoesNotExist {
		return true
	}
	if r.Operator.ComparesPart() {
		return r.holdsPart(value)
	}
	_, ok := slices.BinarySearch(r.Values, value)
	return ok
}

func (r *Requirement) holdsPart(value string) bool {
	has := strings.Contains
	switch r.Operator {
	case StartsWith, DoesNotStartWith:
		has = strings.HasPrefix
	case EndsWith, DoesNotEndWith:
		has = strings.HasSuffix
	}
	return slices.ContainsFunc(r.Values, func(part string) bool { return has(value, part) })
}

// With returns a selector that demands more.
func (s Selector) With(rs ...Requirement) Selector {
	return NewSelector(slices.Concat(s.requirements, rs)...)
}

// Requirements returns a copy, in canonical order.
func (s Selector) Requirements() []Requirement {
	out := slices.Clone(s.requirements)
	for i := range out {
		out[i].Values = slices.Clone(out[i].Values)
	}
	return out
}

// All yields the requirements in canonical order, without a copy; their values are not to be changed.
func (s Selector) All() iter.Seq[Requirement] { return slices.Values(s.requirements) }

// IsEmpty reports whether the selector matches everything because it demands nothing.
func (s Selector) IsEmpty() bool { return len(s.requirements) == 0 }

// Key is the canonical form: two selectors with the same requirements have the
// same Key and no others do. The zero value has "".
func (s Selector) Key() string { return s.key }

// String prints the selector for people: "k8s:app=web, any:tier in (a,b), !any:x".
func (s Selector) String() string {
	return s.Text(func(r Requirement) string { return r.Source + ":" + r.Key })
}

// Text prints the selector with a name in place of the source and key of each requirement.
func (s Selector) Text(name func(Requirement) string) string {
	if s.IsEmpty() {
		return "everything"
	}
	parts := make([]string, len(s.requirements))
	for i, r := range s.requirements {
		parts[i] = r.Text(name(r))
	}
	return strings.Join(parts, ", ")
}

// WrittenKey returns the key of a requirement without what the translation of a policy has added.
func (r Requirement) WrittenKey() string {
	key := r.Key
	if label, ok := strings.CutPrefix(key, KeyNamespaceLabels+"."); ok {
		key = "namespace label " + label
	} else if key == KeyPodNamespace {
		key = "namespace"
	}

	if r.Source == SourceK8s || r.Source == SourceAny {
		return key
	}
	return r.Source + ":" + key
}

// Text prints the requirement with a name in place of its source and key.
func (r Requirement) Text(name string) string {
	switch {
	case r.Operator == Exists:
		return name
	case r.Operator == DoesNotExist:
		return "!" + name
	case r.Operator == In && len(r.Values) == 1:
		return name + "=" + r.Values[0]
	case r.Operator == NotIn && len(r.Values) == 1:
		return name + "!=" + r.Values[0]
	}
	return name + " " + r.Operator.String() + " (" + strings.Join(r.Values, ",") + ")"
}
