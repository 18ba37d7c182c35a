package warnings

import (
	"fmt"
	"maps"
	"slices"
)

// Warning needs a Subject if its kind has a heading, and otherwise a Text.
type Warning struct {
	Kind    Kind
	Subject string // a workload or a call
	Text    string // a whole sentence, for the only warning of its kind
	IsGone  bool   // its pods will not come back

	Short     string // Subject without the kind of its workload, as the rest of an answer has it; may be empty
	Namespace string // of its workload, if that decides whether it matters
	Parts     *Cause // Text as fields, for a kind without a heading; may be nil
}

// List has warnings in any order.
type List []Warning

// Of returns a warning for each text.
func Of(kind Kind, texts ...string) (list List) {
	for _, text := range texts {
		list = append(list, Warning{Kind: kind, Text: text})
	}
	return list
}

// AddOf is Add for a workload of a namespace.
func (l *List) AddOf(namespace string, kind Kind, subject string) {
	*l = append(*l, Warning{Kind: kind, Subject: subject, Namespace: namespace})
}

// WideningAdvice says how to end what Widening reports.
const WideningAdvice = "weir policy suggest --live --output-dir DIR leaves those pods out, unless they are the whole namespace; then keep only one of the two"

// Widening says that Weir's policy for a namespace adds to one of the user's.
func Widening(ofNamespace, own fmt.Stringer) Warning {
	return Warning{
		Kind:    WidenedByNamespace,
		Subject: fmt.Sprintf("%s (%s)", ofNamespace, own),
		Text:    fmt.Sprintf("%s also opens the pods that %s isolates; %s", ofNamespace, own, WideningAdvice),
	}
}

// Add appends a warning that its heading explains.
func (l *List) Add(kind Kind, subject string) { *l = append(*l, Warning{Kind: kind, Subject: subject}) }

// String returns the sentence of a warning that stands alone.
func (w Warning) String() string {
	if w.Text != "" {
		return w.Text
	}
	return headings[w.Kind].cause(w.Subject).String()
}

// Sentences returns one for each warning, sorted.
func (l List) Sentences() []string { return l.sorted(Warning.String) }

func (l List) sorted(textOf func(Warning) string) (texts []string) {
	for _, w := range l {
		texts = append(texts, textOf(w))
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

// Lines returns one for each kind, and leaves out what is gone.
func (l List) Lines() (lines []string) {
	for _, alike := range l.byKind() {
		lines = append(lines, alike.cause().String())
	}
	return lines
}

// byKind returns a list for each kind, the most harmful first. It leaves out what is gone.
func (l List) byKind() (lists []List) {
	byKind := map[Kind]List{}
	for _, w := range l {
		if !w.IsGone {
			byKind[w.Kind] = append(byKind[w.Kind], w)
		}
	}

	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		lists = append(lists, byKind[kind])
	}
	return lists
}
