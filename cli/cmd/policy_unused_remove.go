package cmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/amend"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/spell"
)

// takeCensus counts the pods of a folder that was read with its cluster, except those that were made from selectors.
func takeCensus(f *folder.Folder, cluster *inventory.Inventory, record *history.Record) *amend.Census {
	return amend.NewCensus(withoutInferred(f.Sketch), cluster, traffic.Pods(record.Rows()))
}

func withoutInferred(sketch simulate.Sketch) simulate.Sketch {
	sketch.Pods = slices.DeleteFunc(slices.Clone(sketch.Pods), func(p simulate.SketchedPod) bool { return strings.HasSuffix(p.Name, folder.Inferred) })
	return sketch
}

// optionsWithoutGuess returns options that put the objects without a namespace into amend.UnknownNamespace, unless -n or
// the settings name one. The context's namespace says nothing about where a deployer puts them.
func optionsWithoutGuess(o *offline) workspace.Options {
	options := o.options()
	if !options.Namespace.Given {
		options.Namespace.Value = amend.UnknownNamespace
	}
	return options
}

// withoutGuessed leaves out the policies of a path whose namespace was guessed, so that their workloads are not called gone.
func withoutGuessed(o *offline, args []string, policies []*types.Policy) []*types.Policy {
	if len(args) == 0 || folder.IsStream(args[0]) {
		return policies
	}
	deployed, _ := workspace.Renderer(optionsWithoutGuess(o))(args[0]) // the path has just been read

	guessed := map[objects.Place]bool{}
	for _, p := range deployed.Policies {
		if p.Namespace == amend.UnknownNamespace {
			guessed[objects.Place{File: p.File, Line: p.Line}] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(policies), func(p *types.Policy) bool {
		return guessed[objects.Place{File: p.Resource.File, Line: p.Resource.Line}]
	})
}

// removeGone is weir policy unused --remove.
func (a *app) removeGone(o *offline, path string, pods *amend.Census, record *history.Record) error {
	options := optionsWithoutGuess(o)
	edited, err := amend.Open(path, workspace.Renderer(options))
	if err != nil {
		return err
	}
	removal, err := edited.Remove(pods, func() ([]amend.User, error) { return workspace.Users(options, path) })
	if err != nil {
		return err
	}
	changes, err := edited.Save(nil)
	if err != nil {
		return a.withRefusedChanges(err)
	}

	var commands []string
	warnings := describeKept(removal.Kept)
	for _, policy := range removal.Left {
		warnings = append(warnings, policy.Placed()+" has rules for a workload that is gone, but cannot be edited; remove them by hand")
	}
	for _, policy := range removal.Deleted {
		if !pods.HasNamespace(policy.Namespace) { // its policies went with it
			continue
		}
		commands = append(commands, fmt.Sprintf("kubectl delete %s %s -n %s --ignore-not-found", strings.ToLower(policy.Kind), policy.Name, policy.Namespace))
	}

	a.stderr().warn(warnings...)
	coverage := record.Summary("")
	answer := map[string]any{
		"gone":     append([]string{}, removal.Gone...),
		"files":    append([]amend.Change{}, changes...),
		"commands": append([]string{}, commands...),
		"kept":     append([]amend.Kept{}, removal.Kept...),
		"coverage": coverage,
	}
	return a.show(answer, func() error {
		defer printCoverage(a.stdout(), coverage)
		return printRemoval(a.stdout(), removal.Gone, changes, commands, len(warnings) > 0)
	})
}

// describeKept returns one line for each reason.
func describeKept(kept []amend.Kept) (lines []string) {
	paths := map[string][]string{}
	gone := map[string][]string{}
	for _, k := range kept {
		paths[k.Why] = append(paths[k.Why], k.Path)
		gone[k.Why] = append(gone[k.Why], k.Gone...)
	}

	for _, why := range slices.Sorted(maps.Keys(paths)) {
		rules := "all rules"
		if names := slices.Compact(slices.Sorted(slices.Values(gone[why]))); len(names) > 0 {
			rules = "the rules for " + strings.Join(names, " ")
		}

		files := slices.Compact(slices.Sorted(slices.Values(paths[why])))
		lines = append(lines, fmt.Sprintf("%s stay in %s: %s", rules, spell.FirstFew(files, 5), why))
	}
	return lines
}

func printRemoval(out stream, gone []string, changes []amend.Change, commands []string, hasWarned bool) error {
	if len(changes) == 0 && hasWarned {
		return out.print("nothing was removed; the warnings say why")
	}
	if len(changes) == 0 {
		return out.print("nothing was removed; the rules of idle workloads stay")
	}

	var lines []string
	for _, name := range gone {
		lines = append(lines, "gone: "+name)
	}
	for _, c := range changes {
		lines = append(lines, describeChange(c))
	}

	err := out.printTotal(lines, spell.Count(len(changes), "file")+" changed; the rules of idle workloads stay",
		"pods that are only made on demand, such as a Job's or an operator's, look gone unless the record has a run; check the difference before you apply it")
	if err != nil || commands == nil {
		return err
	}
	return out.printCommands("kubectl apply deletes no policy, so also run:", commands...)
}
