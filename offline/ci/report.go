package ci

import (
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/testfile"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

// Results of a step, and of the whole run.
const (
	Passed  = "passed"
	Skipped = "skipped"
	Failed  = "failed"
	Error   = "error" // the step could not do its work
)

// Report is the outcome of a run. It is also the JSON of weir policy ci.
type Report struct {
	Result string            `json:"result"` // Passed, Failed or Error: the worst of the steps
	Rules  []rulediff.Change `json:"changedRules,omitempty"`
	Steps  []Step            `json:"steps"`

	BaseLabel string `json:"-"` // stands before the names of the base's files; may be empty
}

// Step is the outcome of one step.
type Step struct {
	Name    string               `json:"name"`
	Result  string               `json:"result"`
	Summary string               `json:"summary"` // one line
	Remarks []Remark             `json:"remarks,omitempty"`
	Error   string               `json:"error,omitempty"`
	Diff    *simulate.Difference `json:"diff,omitempty"`
	Old     int                  `json:"old,omitempty"` // the remarks that NewOnly leaves out

	Alone        []AloneDiff       `json:"judgedAlone,omitempty"`     // of the step diff
	Variants     []VariantDiff     `json:"withOtherValues,omitempty"` // of the step diff
	Unread       []string          `json:"unreadFiles,omitempty"`     // of the step diff
	Environments []EnvironmentDiff `json:"environments,omitempty"`    // of the step others
	Suites       []testfile.Suite  `json:"-"`                         // of the step test
}

// Remark is a problem, a finding or a failed test, with its place.
type Remark struct {
	Rule  string        `json:"rule"` // a lint code, the name of a step, or NotJudgedRule
	Level lint.Severity `json:"level"`
	File  string        `json:"file"`
	Line  int           `json:"line,omitempty"` // from 1; 0: not known
	Text  string        `json:"text"`           // may have several lines

	// What Text was made of, where that is known.
	Parts   diagnosis.Parts `json:"-"`
	Failure *testfile.Asked `json:"-"` // an expectation that is not met

	commonText string // in the step others: Text without the name of the environment
}

// partsOf returns the cause of a problem and the advice. Unless these are its whole text, all of it counts as the cause.
func partsOf(p source.Problem) diagnosis.Parts {
	if p.Parts.String() != p.Text {
		p.Parts = diagnosis.Parts{Cause: p.Text}
	}
	if p.Field != "" {
		p.Parts.Cause = p.Field + ": " + p.Parts.Cause
	}
	return p.Parts.Printable()
}

// EnvironmentDiff is what a change does in another environment than the chosen one.
type EnvironmentDiff struct {
	Name string              `json:"name"`
	Diff simulate.Difference `json:"diff"`
}

// HasDiff reports whether the step has a difference to show.
func (s Step) HasDiff() bool {
	return s.Diff != nil && (!s.Diff.Empty() || len(s.Diff.Rewritten) > 0)
}

func newReport(steps []Step) Report {
	report := Report{Result: Passed, Steps: steps}
	for _, step := range steps {
		report.Result = worse(report.Result, step.Result)
	}
	return report
}

// worse counts a skipped step as passed.
func worse(a, b string) string {
	switch {
	case a == Error || b == Error:
		return Error
	case a == Failed || b == Failed:
		return Failed
	}
	return Passed
}

func resultOf(failed bool) string {
	if failed {
		return Failed
	}
	return Passed
}
