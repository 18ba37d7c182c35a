package ci

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/util/spell"
)

// compareOthers checks the other environments that the change touches, and leaves the outcome in r.others.
// It also returns those without policies, which have nothing to check.
func (r *run) compareOthers(ctx context.Context) ([]workspace.Environment, error) {
	environments, err := r.sides.OtherEnvironments(ctx)
	if err != nil || len(environments) == 0 {
		return nil, err
	}
	defer workspace.CollectLess()()

	sum := Step{Name: "others", Result: Passed}
	compared := 0
	for _, e := range environments {
		if !e.HasPolicies {
			continue
		}

		other := r.inEnvironment(e)
		plan := []plannedStep{{"validate", other.validate}, {"lint", other.lint}, {"diff", other.compare}}
		if e.IsPeer {
			plan = plan[:2]
		}
		for _, step := range other.runSteps(ctx, plan) {
			sum.include(spell.Printable(e.Name), step)
		}
		r.refused = append(r.refused, other.refused...)
		compared++
	}

	if compared > 0 {
		sum.Summary = fmt.Sprintf("%s touched, %d with differences", spell.Count(compared, "other environment"), len(sum.Environments))
		r.others = &sum
	}
	return environments, nil
}

// inEnvironment returns a fresh run with the same rules.
func (r *run) inEnvironment(e workspace.Environment) *run {
	rules := r.rules
	rules.Begin = nil // its steps are a part of the step diff
	return &run{sides: e.Pair, rules: rules, newOnly: r.newOnly, failOnDiff: r.failOnDiff, chosen: r}
}

// include adds a step of one environment. A remark that several share names the first.
func (s *Step) include(environment string, step Step) {
	s.Result = worse(s.Result, step.Result)
	if step.Error != "" {
		s.Error = strings.TrimSpace(s.Error + "\nin " + environment + ": " + step.Error)
	}

	for _, remark := range step.Remarks {
		known := slices.ContainsFunc(s.Remarks, func(r Remark) bool {
			return r.File == remark.File && r.Line == remark.Line && r.Level == remark.Level && r.commonText == remark.Text
		})
		if !known {
			remark.commonText = remark.Text
			remark.Text += " (in " + environment + ")"
			if remark.Parts.Cause != "" {
				remark.Parts.Cause += " (in " + environment + ")"
			}
			s.Remarks = append(s.Remarks, remark)
		}
	}

	if step.HasDiff() {
		s.Environments = append(s.Environments, EnvironmentDiff{Name: environment, Diff: *step.Diff})
	}
}
