package cmd

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/layout"
)

// print writes whole lines, and wraps them on a terminal.
func (a *app) print(text string) error {
	_, err := io.WriteString(a.out, layout.Wrap(text, a.width))
	return err
}

// printWarning writes a line to the standard error, and wraps it on a terminal.
func printWarning(c *cobra.Command, warning any) {
	c.PrintErrln(layout.Wrap(fmt.Sprint(warning), terminalWidth(c.ErrOrStderr())))
}

// printResult writes the line of a result and its evidence. The result comes first, except in a pipe, whose last line scripts read.
func (a *app) printResult(result, evidence string) error {
	if a.width == 0 {
		return a.print(evidence + result + "\n")
	}
	return a.print(paragraphs(result+"\n", evidence))
}

// paragraphs puts an empty line between those texts that are not empty.
func paragraphs(texts ...string) string {
	var all []string
	for _, text := range texts {
		if trimmed := strings.Trim(text, "\n"); trimmed != "" {
			all = append(all, trimmed+"\n")
		}
	}
	return strings.Join(all, "\n")
}

// indented puts two spaces before each line that is not empty.
func indented(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if line != "\n" {
			b.WriteString("  ")
		}
		b.WriteString(line)
	}
	return b.String()
}

// hasColours reports whether the output is a terminal that wants colours.
func (a *app) hasColours() bool {
	// The old console of Windows prints escape sequences as text. Windows Terminal and others set one of these variables.
	isOldConsole := runtime.GOOS == "windows" && os.Getenv("WT_SESSION")+os.Getenv("TERM") == ""
	return terminalWidth(a.out) > 0 && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb" && !isOldConsole
}

// verdictGrid returns a truth table without rows, which has colours if the terminal wants them.
func (a *app) verdictGrid(corner string, columns []string) layout.Grid {
	grid := layout.Grid{Corner: corner, Columns: columns}
	if a.hasColours() {
		grid.Paint = verdictColours.Replace
	}
	return grid
}

// verdictColours paints the letters of a cell.
var verdictColours = func() *strings.Replacer {
	const red, green, yellow, faint = "31", "1;32", "33", "2"

	var pairs []string
	for letter, colour := range map[string]string{".": green, "I": red, "E": red, "B": red, "R": yellow, "?": yellow, "-": faint} {
		pairs = append(pairs, letter, "\x1b["+colour+"m"+letter+"\x1b[0m")
	}
	return strings.NewReplacer(pairs...)
}()
