package cmd

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/offline/amend"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

const outputDirFlag = "output-dir"

// maxListedFiles keeps the output of --per-namespace on one screen.
const maxListedFiles = 3

// maxNewlyClosed is the number of namespaces that a later run names.
const maxNewlyClosed = 12

// outputDirectory is where weir policy suggest writes its files.
type outputDirectory struct {
	path     string
	replaces bool     // the earlier suggestions
	command  []string // the words of this run
	*amend.Folder
}

// openOutputDirectory reads the directory of the flag, and enters its policies into the layout. It returns nil without the flag.
func (a *app) openOutputDirectory(c *cobra.Command, q *historyQuery, asksAgents bool, layout *proposal.Layout) (*outputDirectory, error) {
	flag := c.Flags().Lookup(outputDirFlag)
	if !flag.Changed {
		return nil, nil
	}
	path := flag.Value.String()
	if path == "" {
		return nil, usageError{"--output-dir is empty; give a directory"}
	}
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		return nil, fmt.Errorf("reading --output-dir: %s is a file; give a directory", path)
	}

	folder, err := a.openFolder(c, path, q, asksAgents)
	if err == nil {
		layout.Existing, err = folder.Policies()
	}
	if err != nil {
		return nil, fmt.Errorf("reading --output-dir: %w", err)
	}

	layout.Files = true
	return &outputDirectory{path, !layout.Grow, repeatedWords(c, a.args), folder}, nil
}

// writeSuggestion writes the files that have changed. answer is for -o json.
func (a *app) writeSuggestion(dir *outputDirectory, p proposal.Proposal, record *history.Record, answer map[string]any) error {
	if err := dir.Suggest(p); err != nil {
		return a.withRefusedChanges(err)
	}
	if dir.replaces {
		if err := dir.CheckRemovals(func() ([]amend.User, error) { return workspace.Users(workspace.Options{}, dir.path) }); err != nil {
			return err
		}
	}

	changes, err := dir.Save(traffic.Pods(record.Rows()))
	if err != nil {
		return a.withRefusedChanges(err)
	}

	written := []string{}
	for _, change := range changes {
		written = append(written, change.Path)
	}

	answer["files"] = written
	return a.show(answer, func() error {
		var lines []string
		for _, note := range p.Notes {
			lines = append(lines, "note: "+note)
		}
		isBrief := len(p.Coarse) > 0 && len(changes) > maxListedFiles
		for _, change := range changes {
			if change.IsDeleted {
				lines = append(lines, "deleted "+change.Path)
			} else if !isBrief || change.IsUnlisted {
				lines = append(lines, "wrote "+change.Path+remarkIfUnlisted(change))
			}
		}

		lines = append(lines, growthLines(p)...)
		total := fmt.Sprintf("%s in %s; %s changed", spell.Count(len(p.Policies), "policy"), dir.path, spell.Count(len(written), "file"))
		out := a.stdout()
		if !out.isTerminal() {
			return cmp.Or(out.printTotal(lines, total, closingLines(p)...), dir.printOffer(out, p.Offer))
		}
		return cmp.Or(out.printTotal(lines, total, effectLines(p)...), printSuperseded(out, p), dir.printOffer(out, p.Offer))
	})
}

// printOffer gives the command of this run once more, with the offered flags.
func (dir *outputDirectory) printOffer(out stream, offer proposal.Offer) error {
	if len(offer) == 0 {
		return nil
	}
	return out.printCommands(offer.Problem()+"; if you trust them, run:", strings.Join(slices.Concat(dir.command, offer.Flags()), " "))
}

// repeatedWords returns the command line for a shell. It hides a token, and leaves out --replace, with which a second run would
// drop the edits that the user has made meanwhile.
func repeatedWords(c *cobra.Command, args []string) []string {
	words := []string{c.Root().CommandPath()}
	for i, arg := range args {
		flag, _, hasValue := strings.Cut(arg, "=")
		switch {
		case flag == "--replace":
		case flag == "--token" && hasValue:
			words = append(words, flag, "TOKEN")
		case i > 0 && args[i-1] == "--token":
			words = append(words, "TOKEN")
		default:
			words = append(words, shellWord(arg))
		}
	}
	return words
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

func shellWord(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// printSuperseded gives the commands that delete former policies in a form that can be copied from a terminal.
func printSuperseded(out stream, p proposal.Proposal) error {
	if len(p.Superseded) == 0 {
		return nil
	}

	var policies, commands []string
	for _, old := range p.Superseded {
		policies = append(policies, old.String()+remarkOnFile(old))
		commands = append(commands, deleteCommand(old))
	}
	return cmp.Or(out.answer("superseded:", policies, ""), out.printCommands("after you apply, run:", commands...))
}

// growthLines sums up a run that has kept earlier suggestions.
func growthLines(p proposal.Proposal) []string {
	if !p.HasGrown {
		return nil
	}

	added, kept := 0, 0
	for _, policy := range p.Policies {
		all := len(policy.Comments[types.Ingress]) + len(policy.Comments[types.Egress])
		if policy.IsKept {
			kept += all - policy.Added[types.Ingress] - policy.Added[types.Egress]
		}
		added += all
	}

	const format = "added %s, and kept the earlier %d; --replace drops those that this record lacks"
	return []string{fmt.Sprintf(format, spell.Count(added-kept, "rule"), kept)}
}

// closingLines end a suggestion with the objects to delete, and with what stays open.
func closingLines(p proposal.Proposal) (lines []string) {
	for _, old := range p.Superseded {
		lines = append(lines, fmt.Sprintf("superseded: %s; after you apply, run %s%s", old, deleteCommand(old), remarkOnFile(old)))
	}
	return append(lines, effectLines(p)...)
}

func deleteCommand(old types.Resource) string {
	command := "kubectl delete " + strings.ToLower(old.Kind) + " " + old.Name
	if old.Namespace != "" {
		command += " -n " + old.Namespace
	}
	return command
}

func remarkOnFile(old types.Resource) string {
	if old.File == "" {
		return ""
	}
	return ", and see that " + old.File + " no longer has it"
}

// effectLines say what a suggestion closes, and what stays open. A later run leaves out what the first has said.
func effectLines(p proposal.Proposal) (lines []string) {
	if len(p.Retired) > 0 {
		lines = append(lines, "a group replaces "+spell.Count(len(p.Retired), "policy")+" of single namespaces; in the cluster, those end with their namespaces")
	}
	if p.HasGrown && len(p.NewlyClosed) > 0 {
		lines = append(lines, "also closes: "+spell.FirstFew(p.NewlyClosed, maxNewlyClosed))
	}

	add := func(prefix string, effects []string) {
		for _, effect := range effects {
			if !p.HasGrown || !slices.Contains(p.Standing, effect) {
				lines = append(lines, prefix+effect)
			}
		}
	}
	add("closes: ", p.Closes)
	add("stays open: ", p.Open)
	return lines
}

func suggestionAsJSON(r suggest.Result) map[string]any {
	policies := []any{}
	for _, p := range r.Objects {
		policies = append(policies, p.Value)
	}

	superseded := []string{}
	for _, old := range r.Proposal.Superseded {
		superseded = append(superseded, old.String())
	}
	return map[string]any{
		"policies":      policies,
		"notes":         append([]string{}, r.Notes...),
		"warnings":      append([]string{}, r.Warnings...),
		"closes":        append([]string{}, r.Proposal.Closes...),
		"open":          append([]string{}, r.Proposal.Open...),
		"superseded":    superseded,
		"proposedFlags": append([]string{}, r.Proposal.Offer.Flags()...),
	}
}
