package cmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirnet/weir/cli/layout"
)

// helpWidth is the most columns that a help takes, also in a pipe.
const helpWidth = 100

// Headings of the flags that several commands share.
const (
	clusterFlagGroup = "Cluster flags"
	filterFlagGroup  = "Filter flags"
	inputFlagGroup   = "Input flags"
	repoFlagGroup    = "Repository flags"
	ownFlagGroup     = "Flags"
	globalFlagGroup  = "Global flags"
)

// flagGroupKey is the annotation that holds the heading of a flag.
const flagGroupKey = "group"

// groupFlags gives a heading in the help to the flags that are added until done is called. A flag keeps its first
// heading, so calls may nest. A function that adds the flags of one subject begins with:
//
//	defer groupFlags(c.Flags(), "Filter flags")()
func groupFlags(flags *pflag.FlagSet, heading string) (done func()) {
	earlier := map[string]bool{}
	flags.VisitAll(func(f *pflag.Flag) { earlier[f.Name] = true })

	return func() {
		flags.VisitAll(func(f *pflag.Flag) {
			if !earlier[f.Name] && f.Annotations[flagGroupKey] == nil {
				_ = flags.SetAnnotation(f.Name, flagGroupKey, []string{heading}) // the flag exists
			}
		})
	}
}

// addCommands adds commands that the parent's help lists under a heading.
func addCommands(parent *cobra.Command, heading string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: heading, Title: heading})
	for _, c := range commands {
		c.GroupID = heading
	}
	parent.AddCommand(commands...)
}

// printHelp prints the summary of a command, then its usage, examples, details and flags. test/compat parses it.
func (a *app) printHelp(c *cobra.Command, _ []string) {
	width := min(cmp.Or(a.width, helpWidth), helpWidth)
	summary := layout.Fill(strings.ToUpper(c.Short[:1])+c.Short[1:]+".\n", width)
	if c.IsAdditionalHelpTopicCommand() {
		c.Print(summary + "\n" + wrapDetails(c.Long, width))
		return
	}

	usage := "Usage:\n  " + c.UseLine() + "\n"
	if c.HasAvailableSubCommands() {
		usage += "  " + c.CommandPath() + " [command]\n"
	}

	sections := []string{summary, layout.Wrap(usage, width)}
	if c.HasExample() {
		sections = append(sections, "Examples:\n"+wrapExamples(c.Example, width))
	}
	if c.Long != "" {
		sections = append(sections, wrapDetails(c.Long, width))
	}
	sections = append(sections, commandSections(c, width)...)
	sections = append(sections, flagSections(c, width)...)
	if c.HasAvailableSubCommands() {
		sections = append(sections, layout.Fill(fmt.Sprintf("Run \"%s [command] --help\" for the help of a command.\n", c.CommandPath()), width))
	}

	c.Print(strings.Join(sections, "\n"))
}

// wrapExamples breaks long examples so that they still run when they are copied. A comment that does not fit behind
// its command moves above it.
func wrapExamples(examples string, width int) string {
	var text strings.Builder
	for line := range strings.SplitSeq(strings.TrimRight(examples, "\n"), "\n") {
		if command, comment, found := strings.Cut(line, " # "); found && len(line) > width {
			if text.Len() > 0 {
				text.WriteString("\n") // or the comment would seem to belong to the example above
			}
			text.WriteString(beside("  # ", "  # ", comment, width))
			line = strings.TrimRight(command, " ")
		}
		text.WriteString(layout.WrapCommand(line, width) + "\n")
	}
	return text.String()
}

// wrapDetails wraps paragraphs, and lists whose items begin with "- ". A paragraph with an indented line is a sample,
// and keeps its layout.
func wrapDetails(details string, width int) string {
	var paragraphs []string
	for paragraph := range strings.SplitSeq(strings.Trim(details, "\n"), "\n\n") {
		lines := strings.Split(paragraph, "\n")
		isSample := strings.Contains("\n"+paragraph, "\n  ")
		for i, line := range lines {
			switch {
			case isSample:
			case strings.HasPrefix(line, "- "):
				lines[i] = layout.Wrap(line, width)
			default:
				lines[i] = layout.Fill(line, width)
			}
		}
		paragraphs = append(paragraphs, strings.Join(lines, "\n")+"\n")
	}
	return strings.Join(paragraphs, "\n")
}

// helpEntry puts the text of a command or flag beside its padded name, or below it if that leaves too little room.
func helpEntry(name, text string, width int) string {
	const leastRoom, indentBelow = 30, "          "
	if width-len(name) < leastRoom {
		return strings.TrimRight(name, " ") + "\n" + beside(indentBelow, indentBelow, text, width)
	}
	return beside(name, strings.Repeat(" ", len(name)), text, width)
}

// beside wraps a text whose first line begins with first, and whose other lines begin with others.
func beside(first, others, text string, width int) string {
	return first + strings.ReplaceAll(layout.Fill(text, width-len(first)), "\n", "\n"+others) + "\n"
}

// commandSections lists the subcommands by group, and last those without one.
func commandSections(c *cobra.Command, width int) (sections []string) {
	rest := &cobra.Group{Title: "Commands"}
	if len(c.Groups()) > 0 {
		rest.Title = "Other commands"
	}

	for _, group := range append(slices.Clone(c.Groups()), rest) {
		var lines strings.Builder
		for _, sub := range c.Commands() {
			if sub.GroupID == group.ID && !sub.Hidden && !sub.IsAdditionalHelpTopicCommand() {
				lines.WriteString(helpEntry(fmt.Sprintf("  %-*s  ", sub.NamePadding(), sub.Name()), sub.Short, width))
			}
		}
		if lines.Len() > 0 {
			sections = append(sections, group.Title+":\n"+lines.String())
		}
	}
	return sections
}

// flagSections lists the command's own flags, then the other subjects by name, and last the flags that many commands have.
func flagSections(c *cobra.Command, width int) (sections []string) {
	groups := map[string]*pflag.FlagSet{}
	var subjects []string
	add := func(f *pflag.Flag, heading string) {
		if f.Hidden {
			return
		}
		if given := f.Annotations[flagGroupKey]; given != nil {
			heading = given[0]
		}
		if groups[heading] == nil {
			groups[heading] = pflag.NewFlagSet(heading, pflag.ContinueOnError)
			subjects = append(subjects, heading)
		}
		groups[heading].AddFlag(forHelp(f))
	}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) { add(f, ownFlagGroup) })
	c.InheritedFlags().VisitAll(func(f *pflag.Flag) { add(f, globalFlagGroup) })

	rank := map[string]int{ownFlagGroup: -1, clusterFlagGroup: 1, globalFlagGroup: 2}
	slices.Sort(subjects)
	slices.SortStableFunc(subjects, func(x, y string) int { return rank[x] - rank[y] })

	const noBreak = "\u00a0" // keeps a default on one line
	for _, heading := range subjects {
		section := heading + ":\n"
		for line := range strings.Lines(groups[heading].FlagUsages()) {
			name, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
			section += helpEntry(name, strings.ReplaceAll(text, "(default ", "(default"+noBreak), width)
		}
		sections = append(sections, strings.ReplaceAll(section, noBreak, " "))
	}
	return sections
}

// forHelp returns a flag as the help shows it. Only a switch that is on by default keeps pflag's [=true|false], because
// the others need no value. A tab marks where the text begins, because pflag's own wrapping gives up at a long word.
func forHelp(f *pflag.Flag) *pflag.Flag {
	shown := *f
	shown.Usage = "\t" + strings.ReplaceAll(f.Usage, "\n", " ")
	if f.Value.Type() == "bool" && f.DefValue == "false" {
		shown.Value = plainSwitch{f.Value}
	}
	return &shown
}

// plainSwitch has the type for which pflag prints no value.
type plainSwitch struct{ pflag.Value }

func (plainSwitch) Type() string     { return "boolfunc" }
func (plainSwitch) IsBoolFlag() bool { return true }
