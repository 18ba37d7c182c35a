package ci

import (
	"context"
	"sync"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/source"
)

// Rules say what fails the gate. The fields are the flags of the same name.
type Rules struct {
	NewOnly        workspace.Flag[bool]
	FailOnDiff     workspace.Flag[string] // one of gate.DiffLevels
	Ignore         []string               // codes of lint
	AcceptSettings bool
	Replay         *Replay // nil: there is no such step

	Begin func(step string) // is called before each step; may be nil
}

// run is the gate at work on one environment.
type run struct {
	sides      *workspace.Pair
	rules      Rules
	newOnly    bool   // of the rules or the settings
	failOnDiff string // likewise
	chosen     *run   // in the run for another environment, that for the chosen one

	// What the step validate leaves for the later ones. The last two are set only with newOnly.
	head      *folder.Folder
	baseEmpty bool
	refused   []source.Problem // the wrong objects of HEAD, which BASE has too

	baseOnce func() (*folder.Folder, error) // see readBase

	// What the step diff leaves.
	base         *folder.Folder
	others       *Step // nil unless it has compared other environments
	changedRules []rulediff.Change
	knowsRules   bool // else only the files can tell them
}

// Run judges a change.
func Run(ctx context.Context, sides *workspace.Pair, rules Rules) Report {
	settings := sides.Head.Settings()
	r := &run{
		sides:      sides,
		rules:      rules,
		newOnly:    rules.NewOnly.Or(settings.NewOnly),
		failOnDiff: rules.FailOnDiff.Or(settings.FailOnDiff),
	}
	if r.newOnly {
		r.sides = sides.Quiet() // the step validate has the new warnings
	}

	steps := r.runSteps(ctx, r.plan())
	if r.base != nil {
		if calls := r.runStep(ctx, plannedStep{CallsStep, r.calls}); calls.Result != Passed || len(calls.Remarks) > 0 {
			steps = append(steps, calls)
		}
	}
	if r.others != nil {
		steps = append(steps, *r.others)
	}
	if len(sides.SettingsEdits) > 0 {
		steps = append(steps, r.runStep(ctx, plannedStep{"settings", r.checkSettings}))
	}

	report := newReport(steps)
	report.BaseLabel = sides.Base.Label()
	report.Rules = r.changedRules
	if !r.knowsRules {
		report.Rules = sides.WrittenRules(ctx)
	}
	return report
}

// NotRun returns the report for a change that could not be opened.
func NotRun(ctx context.Context, cause error, rules Rules) Report {
	r := &run{rules: rules}
	plan := r.plan()
	plan[0].run = func(context.Context) (Step, error) { return Step{}, cause }
	return newReport(r.runSteps(ctx, plan))
}

// plannedStep is a step that has yet to run.
type plannedStep struct {
	name string
	run  func(context.Context) (Step, error)
}

// plan returns the steps for the chosen environment.
func (r *run) plan() []plannedStep {
	plan := []plannedStep{
		{"validate", r.validate},
		{"lint", r.lint},
		{"test", r.test},
		{"diff", r.diff},
	}
	if r.rules.Replay != nil {
		plan = append(plan, plannedStep{"replay", r.replay})
	}
	return plan
}

// runSteps skips the rest if the first step does not pass, because answers about a part of the policies would mislead.
func (r *run) runSteps(ctx context.Context, plan []plannedStep) []Step {
	steps := []Step{r.runStep(ctx, plan[0])}
	for _, planned := range plan[1:] {
		if steps[0].Result == Passed {
			steps = append(steps, r.runStep(ctx, planned))
		} else {
			steps = append(steps, Step{Name: planned.name, Result: Skipped, Summary: "needs a valid HEAD"})
		}
	}
	return steps
}

func (r *run) runStep(ctx context.Context, planned plannedStep) Step {
	if r.rules.Begin != nil {
		r.rules.Begin(planned.name)
	}

	step, err := planned.run(ctx)
	if err != nil {
		step = Step{Result: Error, Summary: "could not run", Error: err.Error()}
	}

	step.Name = planned.name
	return step
}

// readBase leaves out the wrong objects with newOnly, so that a change can repair them.
// It reads only once, so that no warning is repeated.
func (r *run) readBase() (*folder.Folder, error) {
	if r.baseOnce == nil {
		read := r.sides.Base.ReadComplete
		if r.newOnly {
			read = r.sides.Base.Read
		}
		r.baseOnce = sync.OnceValues(read)
	}
	return r.baseOnce()
}
