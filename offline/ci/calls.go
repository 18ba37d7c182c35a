package ci

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/util/spell"
)

// CallsStep is the name of the step, and the rule of its remarks.
const CallsStep = "calls"

// calls names the routes, monitors and configured addresses that the change adds, and that the policies of HEAD deny.
// Like a verdict that closes, they fail the run only if every difference does: the cluster may have further policies.
func (r *run) calls(context.Context) (Step, error) {
	denied, err := r.newDeniedCalls()
	if err != nil {
		return Step{}, err
	}

	step := Step{Result: Passed, Summary: "the policies deny " + spell.Count(len(denied), "new call")}
	level := lint.Warning
	if len(denied) > 0 && r.failOnDiff == "any" {
		step.Result, level = Failed, lint.Error
	}

	for _, call := range denied {
		text := "the policies deny " + staged.WarningOf(call).Short
		if call.Controller != nil {
			text += fmt.Sprintf("; %s is taken for the controller, because it may call other backends", call.Client.ShortName())
		}
		step.Remarks = append(step.Remarks, Remark{Rule: CallsStep, Level: level, File: r.sides.Head.Name(), Text: text})
	}
	return step, nil
}

// newDeniedCalls leaves out the calls to outside hosts, which are only possible ones.
func (r *run) newDeniedCalls() ([]inventory.Call, error) {
	policies := r.head.Sketch
	policies.Policies = allowall.Without(policies.Policies)
	if len(policies.Policies) == 0 {
		return nil, nil
	}

	head, err := inventoryOf(r.sides.Head)
	if err != nil {
		return nil, err
	}
	denied, err := staged.DeniedWithoutRecord(head, policies)
	denied = slices.DeleteFunc(denied, func(c inventory.Call) bool { return c.Host != "" })
	if err != nil || len(denied) == 0 {
		return nil, err
	}

	base, err := inventoryOf(r.sides.Base)
	isOld := map[string]bool{}
	for _, call := range base.ExpectedCalls(nil) {
		isOld[call.Key()] = true
	}
	return slices.DeleteFunc(denied, func(c inventory.Call) bool { return isOld[c.Key()] }), err
}

func inventoryOf(side *workspace.Side) (*inventory.Inventory, error) {
	documents, err := side.Documents()
	objects, _ := inventory.OfDocuments(documents) // an object that no API server takes makes no call
	return objects, err
}
