package migration

import (
	"cmp"
	"fmt"
	"slices"
)

// Class says what becomes of a setting or an object.
type Class string

// The classes of findings.
const (
	Works       Class = "works"
	Tuning      Class = "tuning" // it is dropped, and no function is lost
	Step        Class = "step"
	Unsupported Class = "unsupported"
	Unknown     Class = "unknown" // or unread
)

var mildestFirst = []Class{Works, Tuning, Step, Unsupported, Unknown}

// Finding is a statement about some settings or objects.
type Finding struct {
	Class    Class    `json:"class"`
	Subjects []string `json:"subjects"`
	Text     string   `json:"text,omitempty"` // what happens, and after a semicolon what to do
}

// Report is the result of Check.
type Report struct {
	Verdict  Class          `json:"verdict"` // the gravest class
	Source   string         `json:"source"`  // of Cilium's settings
	Findings []Finding      `json:"findings"`
	Unseen   []string       `json:"unseen"` // what the verdict does not cover
	Values   map[string]any `json:"values"` // for Weir's chart
}

// add joins the findings that have the same text.
func (r *Report) add(class Class, subject, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if i := slices.IndexFunc(r.Findings, func(f Finding) bool { return f.Class == class && f.Text == text }); i < 0 {
		r.Findings = append(r.Findings, Finding{class, []string{subject}, text})
	} else if f := &r.Findings[i]; !slices.Contains(f.Subjects, subject) {
		f.Subjects = append(f.Subjects, subject)
	}
}

func (r *Report) conclude() {
	slices.SortStableFunc(r.Findings, func(a, b Finding) int {
		return cmp.Compare(slices.Index(mildestFirst, a.Class), slices.Index(mildestFirst, b.Class))
	})
	r.Verdict = Works
	for _, f := range r.Findings {
		r.Verdict = f.Class
	}
}
