package cmd

import (
	"io"
	"slices"
	"strings"

	"github.com/weirnet/weir/cli/layout"
	"github.com/weirnet/weir/offline/warnings"
)

// stream is the standard output or the standard error of a command that reports on traffic or on a cluster.
//
// A terminal gets the layout of package layout. A pipe gets each fact whole on one line, because scripts search for lines.
// All text passes printable, because it has names from the cluster and from the network.
type stream struct {
	io.Writer
	width int // of the terminal; 0: there is none
}

func (a *app) stdout() stream { return stream{a.out, a.width} }
func (a *app) stderr() stream { return stream{a.errOut, a.errWidth} }

func (s stream) isTerminal() bool { return s.width > 0 }

// print writes lines, which it wraps for a terminal.
func (s stream) print(lines ...string) error {
	var text strings.Builder
	for _, line := range lines {
		text.WriteString(layout.Wrap(printable(line), s.width) + "\n")
	}
	_, err := io.WriteString(s, text.String())
	return err
}

// printCommands writes a line, and below it commands of the shell that can be copied.
func (s stream) printCommands(line string, commands ...string) error {
	if !s.isTerminal() {
		return s.print(append([]string{line}, commands...)...)
	}

	text := layout.Answer{Hint: line}.Text(s.width)
	for _, command := range commands {
		text += layout.WrapCommand("  "+printable(command), s.width) + "\n"
	}
	_, err := io.WriteString(s, text)
	return err
}

// answer writes a result, its evidence and a hint. Each may be empty.
func (s stream) answer(result string, evidence []string, hint string) error {
	answer := layout.Answer{Result: printable(result), Hint: printable(hint)}
	for _, fact := range evidence {
		answer.Evidence = append(answer.Evidence, layout.Fact{Text: printable(fact)})
	}
	_, err := io.WriteString(s, answer.Text(s.width))
	return err
}

// printTotal writes a list and the line that sums it up. That is the result, so a terminal has it first.
func (s stream) printTotal(list []string, total string, more ...string) error {
	if s.isTerminal() {
		return s.answer(total, slices.Concat(list, more), "")
	}
	return s.print(slices.Concat(list, []string{total}, more)...)
}

// printFinding writes a problem with the step that mends it, which may be empty.
func (s stream) printFinding(problem string, evidence []string, next string) error {
	if s.isTerminal() {
		return s.answer(problem, evidence, next)
	}
	if next != "" {
		evidence = append(evidence, "next: "+next)
	}
	return s.answer(problem, evidence, "")
}

// warn writes warnings that have no fields. A failed write of a warning fails no command.
func (s stream) warn(texts ...string) {
	for _, text := range texts {
		_ = s.print("warning: " + text)
	}
}

// printCauses writes warnings or notes in full, each after a prefix.
func (s stream) printCauses(prefix string, causes []warnings.Cause) {
	for _, c := range causes {
		switch {
		case !s.isTerminal() || c.Problem == "":
			_ = s.print(prefix + c.String())
		case len(c.Subjects) == 0:
			_ = s.answer(prefix+c.Problem, nil, c.Advice)
		default:
			_ = s.answer(prefix+c.Problem+":", packed(c.Subjects, s.width-len("  ,")), c.Advice)
		}
	}
}

// packed joins items by commas into lines of a width, and breaks none of them.
func packed(items []string, width int) (lines []string) {
	for _, item := range items {
		last := len(lines) - 1
		switch {
		case last < 0:
			lines = []string{item}
		case len(lines[last]+", "+item) <= width:
			lines[last] += ", " + item
		default:
			lines[last] += ","
			lines = append(lines, item)
		}
	}
	return lines
}
