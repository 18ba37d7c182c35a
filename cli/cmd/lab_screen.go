//go:build linux

package cmd

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/cli/layout"
)

// briefWidth is the number of columns of "lab demo --brief" in a pipe, and the most on a terminal.
const briefWidth = 120

// briefColumns returns the width for "lab demo --brief".
func (a *app) briefColumns() int {
	if a.width > 0 {
		return min(a.width, briefWidth)
	}
	return briefWidth
}

// briefTables formats only the first table.
func (a *app) briefTables(tables []lab.Table) string {
	if len(tables) == 0 {
		return ""
	}

	text := a.labGrid(tables[0], a.briefColumns())
	for _, other := range tables[1:] {
		text += other.Title + " was probed and compared too\n"
	}
	return text
}

// briefExplanation makes paths relative to the working directory, or else to the lab's, and wraps long lines.
func (a *app) briefExplanation(text, labDir string) string {
	for _, dir := range []string{".", labDir} {
		if abs, err := filepath.Abs(dir); err == nil {
			text = strings.ReplaceAll(text, "("+abs+"/", "(")
		}
	}
	return layout.Wrap(strings.TrimSpace(text), a.briefColumns())
}

// labGrid lays out a measured table for a width.
func (a *app) labGrid(t lab.Table, width int) string {
	grid := a.verdictGrid(t.Title, t.Columns)
	for _, row := range t.Rows {
		grid.Rows = append(grid.Rows, append([]string{row.Name}, row.Cells...))
	}
	return strings.Join(grid.Blocks(width), "\n")
}

// printProbed prints the answer of "weir lab probe" on a terminal. It leaves out the rules of the denied cells, which fill several screens.
func (a *app) printProbed(p lab.Outcome, hostPods []string) error {
	for _, t := range p.Tables {
		if _, err := fmt.Fprintln(a.out, a.labGrid(t, a.width)); err != nil {
			return err
		}
	}

	var text strings.Builder
	text.WriteString(". allowed, I denied at ingress, E denied at egress, B denied at both, - not probed, ? no answer\n")
	p.Tables, p.Denials = nil, nil
	if err := p.Write(&text); err != nil {
		return err
	}
	for _, line := range hostPods {
		text.WriteString(line + "\n")
	}
	return a.print(text.String() + "hint: weir why explains a cell, and weir lab probe | less lists the rules of all denied cells\n")
}
