package speaker

import "cmp"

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

// AllProblems has one for each of the Warnings.
func (s Status) AllProblems() []Problem { return withFields(s.Warnings, s.Problems) }

// AllProblems has one for each of the Warnings.
func (p Plan) AllProblems() []Problem { return withFields(p.Warnings, p.Problems) }

func (p *Plan) warn(problem Problem) {
	p.Warnings = append(p.Warnings, problem.String())
	p.Problems = append(p.Problems, problem)
}

// withFields returns the problem of each warning. The files of 0.7.0 and earlier have warnings without fields,
// so the whole text is their subject.
func withFields(warnings []string, problems []Problem) (all []Problem) {
	byText := map[string]Problem{}
	for _, p := range problems {
		byText[p.String()] = p
	}

	for _, warning := range warnings {
		all = append(all, cmp.Or(byText[warning], Problem{Subject: warning}))
	}
	return all
}
