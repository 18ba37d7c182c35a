package warnings

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/util/spell"
)

// Cause is one problem with all its subjects, as fields that a terminal can lay out.
type Cause struct {
	Title    string // the problem in a few words; empty: it has no short form
	Problem  string // empty: there is only the Sentence
	Subjects []string
	Advice   string

	Sentence string // says it all in its own words, for one line; may be empty
}

// String returns the whole cause on one line.
func (c Cause) String() string {
	if c.Sentence != "" {
		return c.Sentence
	}

	text := c.Problem
	if c.Advice != "" {
		text += "; " + c.Advice
	}
	return text + ": " + strings.Join(c.Subjects, ", ")
}

// Brief returns the title with as many subjects as fit a width, but at least one. It counts the others.
func (c Cause) Brief(width int) string {
	if c.Title == "" {
		return c.String()
	}

	withFirst := func(n int) string { return c.Title + ": " + spell.FirstFew(c.Subjects, n) }
	shown := len(c.Subjects)
	for shown > 1 && len(withFirst(shown)) > width {
		shown--
	}
	return withFirst(shown)
}

// Causes returns what Lines does, as fields.
func (l List) Causes() (causes []Cause) {
	for _, alike := range l.byKind() {
		if slices.ContainsFunc(alike, func(w Warning) bool { return w.Parts == nil }) {
			causes = append(causes, alike.cause())
			continue
		}

		for _, w := range alike {
			cause := *w.Parts
			cause.Sentence = w.Text
			causes = append(causes, cause)
		}
	}
	return causes
}

// cause sums up warnings of one kind.
func (l List) cause() Cause {
	kind := l[0].Kind
	sentences := l.Sentences()
	h, hasHeading := headings[kind]
	if !hasHeading {
		return Cause{Sentence: strings.Join(sentences, ". Also, ")}
	}

	c := h.cause(l.sorted(func(w Warning) string { return w.Subject })...)
	c.Title = titles[kind]
	c.Sentence = c.String()
	if len(sentences) == 1 {
		c.Sentence = sentences[0]
		if c.Title == "" && l[0].Text != "" { // its own sentence may know more than the heading
			c.Problem = ""
		}
	}

	c.Subjects = OwnFirst(l.sorted(func(w Warning) string { return cmp.Or(w.Short, w.Subject) }))
	return c
}

// OwnFirst moves the workloads of kube-system to the end, so that a shortened list names the user's own.
func OwnFirst(subjects []string) []string {
	var own, system []string
	for _, subject := range subjects {
		if strings.HasPrefix(subject, "kube-system/") {
			system = append(system, subject)
		} else {
			own = append(own, subject)
		}
	}
	return append(own, system...)
}

func (h heading) cause(subjects ...string) Cause {
	return Cause{Problem: h.problem, Subjects: subjects, Advice: h.advice}
}
