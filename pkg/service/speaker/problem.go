package speaker

import "strings"

// Problem is a warning of the speaker.
type Problem struct {
	Subject string `json:"subject"` // what is wrong; it stays the same while the problem lasts
	Cause   string `json:"cause,omitempty"`
	Fix     string `json:"fix,omitempty"`

	CutsTraffic bool `json:"cutsTraffic,omitempty"`
}

// Text is the problem without its fix.
func (p Problem) Text() string {
	if p.Cause == "" {
		return p.Subject
	}
	return p.Subject + ": " + p.Cause
}

// String is the form that Status.Warnings has.
func (p Problem) String() string {
	if p.Fix == "" {
		return p.Text()
	}
	return p.Text() + "; " + p.Fix
}

// AllProblems has one for each of the Warnings. Those of a stored plan, and all of a speaker up to 0.5.0, come without
// fields, and are read as "SUBJECT: CAUSE; FIX".
func (s Status) AllProblems() []Problem {
	withFields := map[string]Problem{}
	for _, p := range s.Problems {
		withFields[p.String()] = p
	}

	var all []Problem
	for _, warning := range s.Warnings {
		p, ok := withFields[warning]
		if !ok {
			text, fix, _ := strings.Cut(warning, "; ")
			subject, cause, _ := strings.Cut(text, ": ")
			p = Problem{Subject: subject, Cause: cause, Fix: fix}
		}
		all = append(all, p)
	}
	return all
}
