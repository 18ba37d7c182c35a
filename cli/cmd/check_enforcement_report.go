package cmd

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/cli/recording"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/util/spell"
)

const (
	// briefWarningWidth is the length of a shortened warning where there is no terminal.
	briefWarningWidth = 100
	// failingWarningLines is the length of one that fails the check.
	failingWarningLines = 4
	// maxMendingCommands is the number of clients that get their own command.
	maxMendingCommands = 5
)

// printRecordedCaveats returns errNo if --require-settled is not met.
func (a *app) printRecordedCaveats(recorded recording.Outcome, q *enforcementFlags) error {
	out := a.stdout()
	if a.format == "json" {
		out = a.stderr()
	}

	for _, line := range recorded.Withdrawn {
		_ = out.print("no longer allowed: " + line)
	}

	if a.format != "table" {
		out.printCauses("warning: ", recorded.ByKind.Causes())
		_ = out.print(recorded.Coverage.Lines()...)
		return q.reportSettled(out, recorded.Settled, false)
	}

	// What the record lacks cannot be cut by files that take nothing away.
	var err error
	hasMore := printBriefWarnings(out, recorded.Result)
	if !recorded.OnlyAdds {
		_ = out.print(recorded.Coverage.Caveats()...)
	}
	if !recorded.OnlyAdds || q.requireSettled {
		err = q.reportSettled(out, recorded.Settled, false)
	}

	if commands := mendingCommands(recorded, q); commands != nil {
		_ = out.printCommands("to allow these calls, or with --dismiss to deny them, run:", commands...)
	} else if hasMore && recorded.Fails() {
		_ = out.answer("", nil, "-o wide says what to do")
	}
	return err
}

// printBriefWarnings gives each kind a line, and counts those that do not bear on the result.
// It reports whether a line was shortened.
func printBriefWarnings(out stream, r staged.Result) (isShortened bool) {
	var failing, others, idle warnings.List
	for _, w := range r.ByKind {
		switch {
		case w.Kind.FailsCheck():
			failing = append(failing, w)
		case w.Kind.IsOfRecord() && r.OnlyAdds:
			idle = append(idle, w)
		default:
			others = append(others, w)
		}
	}

	width := cmp.Or(out.width, briefWarningWidth) - len("warning: ")
	warn := func(list warnings.List, width int) {
		for _, c := range list.Causes() {
			out.warn(c.Brief(width))
			isShortened = isShortened || c.Title != ""
		}
	}
	warn(failing, failingWarningLines*width)
	warn(others, width)

	if n := len(idle.Causes()); n > 0 {
		_ = out.print("-o wide has " + spell.Count(n, "more warning"))
	}
	return isShortened
}

// mendingCommands returns those that write the rules for the expected calls that fail the check.
func mendingCommands(recorded recording.Outcome, q *enforcementFlags) (commands []string) {
	if !q.live.chosen() {
		return nil
	}

	choices := map[string][]string{} // by client
	for _, call := range recorded.Expected {
		client := "CALLER"
		if call.HasClient() {
			client = call.Client.String()
		}
		if staged.WarningOf(call).Kind.FailsCheck() && !slices.Contains(choices[client], call.Choice()) {
			choices[client] = append(choices[client], call.Choice())
		}
	}

	clients := slices.Sorted(maps.Keys(choices))
	for _, client := range clients[:min(len(clients), maxMendingCommands)] {
		commands = append(commands, fmt.Sprintf("weir policy suggest --live --configured --for %s --to %s %s",
			client, strings.Join(slices.Sorted(slices.Values(choices[client])), ","), fileFlags(q.files, recorded.PolicyFiles)))
	}
	return commands
}

// fileFlags returns the flags by which weir policy suggest reads the paths of a check, and changes the first that has policies.
func fileFlags(paths, policyFiles []string) string {
	into := ""
	var flags []string
	for _, path := range paths {
		own := filepath.Clean(path)
		isInside := func(file string) bool {
			return own == "." || strings.HasPrefix(filepath.Clean(file), own+string(filepath.Separator))
		}
		if into == "" && workspace.IsFolder(path) && slices.ContainsFunc(policyFiles, isInside) {
			into = path
		} else {
			flags = append(flags, "-f", path)
		}
	}
	return strings.Join(append(flags, "--into", cmp.Or(into, "DIR")), " ")
}
