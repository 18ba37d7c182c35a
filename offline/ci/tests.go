package ci

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/offline/testfile"
	"github.com/weirnet/weir/pkg/util/spell"
)

// maxRemovedShown limits the notes about removed expectations, because a few lists stand for thousands.
const maxRemovedShown = 50

func (r *run) test(context.Context) (Step, error) {
	step, err := r.testHead()
	if err != nil {
		return Step{}, err
	}

	base, err := r.readBase()
	if err != nil {
		return step, nil //nolint:nilerr // the step diff reports it
	}
	unmet, met := removedExpectations(base, r.head)
	removed := slices.Concat(unmet, met)
	if len(removed) > 0 {
		step.Summary += "; the change removes " + spell.Count(len(removed), "expectation")
		step.Summary += fmt.Sprintf(", of which HEAD does not meet %d", len(unmet))
		step.Remarks = append(step.Remarks, removed[:min(len(removed), maxRemovedShown)]...)
	}
	return step, nil
}

// removedExpectations returns a note for each expectation that no test of head has any more:
// those that head would fail, and those that it still meets.
func removedExpectations(base, head *folder.Folder) (unmet, met []Remark) {
	name := func(e testfile.Expectation) string {
		e.Rule = "" // a renamed policy removes no expectation
		return testfile.Asked{Expectation: e}.Name()
	}
	known := map[string]bool{}
	for _, t := range head.Tests {
		for _, e := range t.Expectations {
			known[name(e)] = true
		}
	}

	var removed []*testfile.File
	for _, t := range base.Tests {
		rest := *t
		rest.Expectations = slices.DeleteFunc(slices.Clone(t.Expectations), func(e testfile.Expectation) bool { return known[name(e)] })
		if len(rest.Expectations) > 0 {
			removed = append(removed, &rest)
		}
	}

	outcomes, _ := testfile.RunAll(removed, head.Sketch, nil) // only a recheck can fail
	for n, o := range outcomes {
		for i, e := range removed[n].Expectations {
			note := Remark{Rule: "test", Level: lint.Note, File: o.Suite.Path, Line: e.Line, Text: "removed: " + name(e)}
			switch {
			case o.Err != nil:
				note.Text += "; the test does not fit HEAD"
				unmet = append(unmet, note)
			case !o.Asked[i].Passed():
				note.Text += "; HEAD does not meet it: " + o.Asked[i].Problem
				unmet = append(unmet, note)
			default:
				met = append(met, note)
			}
		}
	}
	return unmet, met
}

func (r *run) testHead() (Step, error) {
	report, unmet := runTests(r.head)
	if len(report.Suites) == 0 {
		return Step{Result: Skipped, Summary: "HEAD has no PolicyTest"}, nil
	}

	step := Step{Suites: report.Suites}
	if _, failed := report.Count(); failed > 0 && r.newOnly {
		base, err := r.readBase()
		if err != nil {
			return Step{}, err
		}
		before, _ := runTests(base)
		step.Old = dropOldFailures(report.Suites, before.Suites)
	}

	for _, suite := range report.Suites {
		for _, c := range suite.Cases {
			if c.Problem != "" {
				remark := Remark{Rule: "test", Level: lint.Error, File: suite.Path, Line: c.Line, Text: c.Name + "\n" + c.Detail}
				remark.Failure = unmet[c]
				step.Remarks = append(step.Remarks, remark)
			}
		}
	}

	passed, failed := report.Count()
	step.Result = resultOf(failed > 0)
	step.Summary = fmt.Sprintf("%s passed, %d failed", spell.Count(passed, "expectation"), failed)
	return step, nil
}

// runTests returns the report, and the answers behind the cases that fail. A test that cannot be read or run counts as failed.
func runTests(f *folder.Folder) (report testfile.Report, unmet map[testfile.Case]*testfile.Asked) {
	unmet = map[testfile.Case]*testfile.Asked{}
	for _, b := range f.Broken {
		report.Suites = append(report.Suites, testfile.Broken(filepath.Base(b.Path), b.Path, b.Err))
	}

	outcomes, _ := testfile.RunAll(f.Tests, f.Sketch, nil) // only a recheck can fail
	for _, o := range outcomes {
		for i, one := range o.Asked {
			if !one.Passed() {
				unmet[o.Suite.Cases[i]] = &one
			}
		}
		report.Suites = append(report.Suites, o.Suite)
	}
	return report, unmet
}

// dropOldFailures removes from head the expectations that fail in base in the same way, and returns their number.
func dropOldFailures(head, base []testfile.Suite) (dropped int) {
	key := func(s testfile.Suite, c testfile.Case) string {
		return gate.WithoutPositions(s.Name + "\n" + c.Name + "\n" + c.Problem)
	}

	failedBefore := map[string]bool{}
	for _, suite := range base {
		for _, c := range suite.Cases {
			failedBefore[key(suite, c)] = c.Problem != ""
		}
	}

	for i, suite := range head {
		kept := slices.DeleteFunc(suite.Cases, func(c testfile.Case) bool { return failedBefore[key(suite, c)] })
		dropped += len(suite.Cases) - len(kept)
		head[i].Cases = kept
	}
	return dropped
}
