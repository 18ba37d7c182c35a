package cmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/cli/folder"
	"github.com/weirnet/weir/cli/internal/recording"
	"github.com/weirnet/weir/cli/internal/workspace"
	"github.com/weirnet/weir/internal/history"
	"github.com/weirnet/weir/internal/offline/amend"
	"github.com/weirnet/weir/internal/offline/census"
	"github.com/weirnet/weir/internal/offline/inventory"
	"github.com/weirnet/weir/internal/offline/traffic"
	"github.com/weirnet/weir/pkg/offline/simulate"
	"github.com/weirnet/weir/pkg/spell"
)

// takeCensus counts the pods of a folder that was read with its cluster, except those that were made from selectors.
func takeCensus(f *folder.Folder, cluster *inventory.Inventory, record *history.Record) *census.Census {
	sketch := f.Sketch
	sketch.Pods = slices.DeleteFunc(slices.Clone(sketch.Pods), func(p simulate.SketchedPod) bool { return strings.HasSuffix(p.Name, folder.Inferred) })
	return census.New(sketch, cluster, traffic.Pods(record.Rows()))
}

// removeGone is weir policy unused --remove.
func (a *app) removeGone(o *offline, path string, pods *census.Census, record *history.Record) (err error) {
	options := o.options()
	var files recording.PolicyFiles
	if options.Namespace.Given {
		files.Namespace = options.Namespace
	}
	if options.Namespace, err = files.DefaultNamespace(o.live.cluster()); err != nil {
		return err
	}

	edited, err := amend.Open(path, workspace.Renderer(options))
	if err != nil {
		return err
	}
	removal, err := edited.Remove(pods)
	if err != nil {
		return err
	}
	changes, err := edited.Save(nil)
	if err != nil {
		return a.withRefusedChanges(err)
	}

	var warnings, commands []string
	for _, policy := range removal.Left {
		warnings = append(warnings, policy.Placed()+" has rules for a workload that is gone, but cannot be edited; remove them by hand")
	}
	for _, policy := range removal.Deleted {
		commands = append(commands, fmt.Sprintf("kubectl delete %s %s -n %s --ignore-not-found", strings.ToLower(policy.Kind), policy.Name, policy.Namespace))
	}

	for _, w := range warnings {
		_, _ = fmt.Fprintln(a.errOut, "warning:", printable(w))
	}
	coverage := record.Summary("")
	answer := map[string]any{
		"gone":     append([]string{}, removal.Gone...),
		"files":    append([]amend.Change{}, changes...),
		"commands": append([]string{}, commands...),
		"coverage": coverage,
	}
	return a.show(answer, func() error {
		defer printCoverage(a.out, coverage)
		return writePrintable(a.out, describeRemoval(removal.Gone, changes, commands))
	})
}

func describeRemoval(gone []string, changes []amend.Change, commands []string) (lines []string) {
	if len(changes) == 0 {
		return []string{"nothing was removed; the rules of idle workloads stay"}
	}

	for _, name := range gone {
		lines = append(lines, "gone: "+name)
	}
	for _, c := range changes {
		lines = append(lines, describeChange(c))
	}

	lines = append(lines,
		spell.Count(len(changes), "file")+" changed; the rules of idle workloads stay",
		"pods that are only made on demand, such as a Job's or an operator's, look gone unless the record has a run; check the difference before you apply it")
	if commands != nil {
		lines = append(lines, "kubectl apply deletes no policy, so also run:")
	}
	return append(lines, commands...)
}
