package main

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirnet/weir/cli/cmd"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "reference:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("%d arguments given; usage: reference FILE", len(args))
	}
	page, err := Page()
	if err != nil {
		return err
	}
	return atomicfile.Write(args[0], page, 0o644)
}

// Page makes the text of docs/cli.md.
func Page() ([]byte, error) {
	// Defaults of flags may come from the environment, which must not show in the page.
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "WEIR_") {
			if err := os.Unsetenv(name); err != nil {
				return nil, err
			}
		}
	}
	var b bytes.Buffer
	b.WriteString("<!-- Written by go generate ./cli/reference from the commands. Do not edit. -->\n\n# Commands\n")
	write(&b, cmd.Root(), map[string]*cobra.Command{})
	return b.Bytes(), nil
}

// write adds a command and those below it. Flags and long paragraphs that commands share
// are printed once; said holds the command under which each was printed.
func write(b *bytes.Buffer, c *cobra.Command, said map[string]*cobra.Command) {
	fmt.Fprintf(b, "\n## %s\n\n%s", title(c), prose(strings.ToUpper(c.Short[:1])+c.Short[1:]+"."))
	children := slices.DeleteFunc(slices.Clone(c.Commands()), func(c *cobra.Command) bool { return c.Hidden })
	if len(children) == 0 && c.Use != c.Name() {
		fmt.Fprintf(b, "\n`%s %s`\n", c.Parent().CommandPath(), c.Use)
	}
	writeExamples(b, c.Example)
	writeDetails(b, c, said)

	if len(children) > 0 {
		b.WriteString("\n")
	}
	for _, child := range children {
		fmt.Fprintf(b, "- [%s](%s): %s\n", strings.TrimPrefix(title(child), title(c)+" "), anchor(child), child.Short)
	}
	writeFlags(b, c, said)

	for _, child := range children {
		write(b, child, said)
	}
}

// writeDetails adds the long text of a command, and of a long paragraph that was printed before only its first sentence and a link.
func writeDetails(b *bytes.Buffer, c *cobra.Command, said map[string]*cobra.Command) {
	if c.Long == "" {
		return
	}

	paragraphs := strings.Split(strings.Trim(c.Long, "\n"), "\n\n")
	for i, p := range paragraphs {
		if first := said[p]; first != nil {
			sentence, _, _ := strings.Cut(p, ". ")
			paragraphs[i] = fmt.Sprintf("%s ([more](%s)).", sentence, anchor(first))
		} else if len(p) > longParagraph && strings.Contains(p, ". ") {
			said[p] = c
		}
	}

	details := prose(strings.Join(paragraphs, "\n\n"))
	b.WriteString("\n" + strings.ReplaceAll(details, `"weir help input"`, "[weir help input](#weir-help-input)"))
}

// writeExamples adds a block for the examples that test/docs runs in a lab, and one for those that can only be parsed there.
func writeExamples(b *bytes.Buffer, examples string) {
	const run, parsed = "TestExamplesOfTheHelp", "TestExamplesThatCannotRunAreWellFormed"
	blocks := map[string]string{}
	for line := range strings.Lines(examples) {
		test := run
		if cannotRun.MatchString(line) {
			test = parsed
		}
		blocks[test] += strings.TrimSuffix(strings.TrimPrefix(line, "  "), "\n") + "\n"
	}

	for _, test := range []string{run, parsed} {
		if blocks[test] != "" {
			fmt.Fprintf(b, "\n```sh test=%s\n%s```\n", test, blocks[test])
		}
	}
}

// cannotRun matches the examples that cannot run in that lab, among them those that start a lab of their own.
var cannotRun = regexp.MustCompile(`\((needs a cluster|needs root|until interrupted)\)`)

// longParagraph is the length, in bytes, above which a link is better than a repetition.
const longParagraph = 200

// title is what a user types to run a command, or to read a topic of the help.
func title(c *cobra.Command) string {
	if c.IsAdditionalHelpTopicCommand() {
		return "weir help " + c.Name()
	}
	return c.CommandPath()
}

func anchor(c *cobra.Command) string { return "#" + strings.ReplaceAll(title(c), " ", "-") }

// prose turns a help text into Markdown. A paragraph with an indented line keeps its layout.
func prose(help string) string {
	paragraphs := strings.Split(strings.Trim(help, "\n"), "\n\n")
	for i, p := range paragraphs {
		if strings.Contains("\n"+p, "\n  ") {
			paragraphs[i] = "    " + strings.ReplaceAll(p, "\n", "\n    ")
		} else {
			paragraphs[i] = escape(p)
		}
	}
	return strings.Join(paragraphs, "\n\n") + "\n"
}

var escape = strings.NewReplacer("|", `\|`, "<", `\<`, "*", `\*`).Replace

// writeFlags adds a table of the command's new flags, and links to those that were explained before.
func writeFlags(b *bytes.Buffer, c *cobra.Command, said map[string]*cobra.Command) {
	var rows, links []string
	c.NonInheritedFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		row := flagRow(f)
		if first := said[row]; first != nil {
			links = append(links, fmt.Sprintf("[`--%s`](%s)", f.Name, anchor(first)))
		} else {
			said[row], rows = c, append(rows, row)
		}
	})
	if len(rows) > 0 {
		head := "flag"
		if c.HasAvailableSubCommands() {
			head = "flag of all these commands"
		}
		fmt.Fprintf(b, "\n| %s | meaning |\n| --- | --- |\n%s", head, strings.Join(rows, ""))
	}
	if len(links) > 0 {
		fmt.Fprintf(b, "\nShared flags: %s.\n", strings.Join(links, ", "))
	}
}

func flagRow(f *pflag.Flag) string {
	name := "--" + f.Name
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	value, usage := pflag.UnquoteUsage(f)
	if f.NoOptDefVal == "" {
		name += " " + value
	}
	usage = escape(strings.ReplaceAll(usage, "\n", " "))
	if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
		usage += " (default `" + f.DefValue + "`)"
	}
	return fmt.Sprintf("| `%s` | %s |\n", name, usage)
}
