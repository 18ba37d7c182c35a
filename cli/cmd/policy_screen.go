package cmd

import (
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"github.com/weirnet/weir/cli/layout"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/render"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/util/spell"
)

// terminalWidth returns 0 for a file or a pipe.
func terminalWidth(w io.Writer) int {
	if e, ok := w.(erasing); ok {
		w = e.w
	}
	if f, ok := w.(*os.File); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil {
			return width
		}
	}
	return 0
}

// tablesOnScreen lays out truth tables and their legend for the terminal. It also reports whether each is in one piece.
func (a *app) tablesOnScreen(tables []simulate.Table) (text string, whole bool) {
	var pieces []string
	for _, t := range tables {
		blocks := []string{"no policy judges such a connection\n"}
		if len(t.Rows) > 0 {
			blocks = a.gridOf(t).Blocks(a.width)
		}
		if t.Title != "" {
			blocks[0] = layout.Wrap(spell.Printable(t.Title)+":\n", a.width) + blocks[0]
		}
		pieces = append(pieces, blocks...)
	}

	legend := layout.Wrap(strings.Join(render.Legend(tables), "\n")+"\n", a.width)
	return strings.Join(append(pieces, legend), "\n"), len(pieces) == len(tables)
}

// gridOf turns a table of one row into a list, because a staircase would be as high and harder to read.
func (a *app) gridOf(t simulate.Table) layout.Grid {
	if len(t.Rows) == 1 && len(t.Columns) > 1 {
		grid := a.verdictGrid(`TO\FROM`, []string{spell.Printable(t.Rows[0].Name)})
		for i, name := range t.Columns {
			grid.Rows = append(grid.Rows, []string{spell.Printable(name), t.Rows[0].Cells[i]})
		}
		return grid
	}

	grid := a.verdictGrid(`FROM\TO`, nil)
	for _, name := range t.Columns {
		grid.Columns = append(grid.Columns, spell.Printable(name))
	}
	for _, row := range t.Rows {
		grid.Rows = append(grid.Rows, append([]string{spell.Printable(row.Name)}, row.Cells...))
	}
	return grid
}

// fits reports whether the terminal has room for each table in one piece.
func (a *app) fits(tables []simulate.Table) bool {
	if len(tables[0].Columns) > a.width {
		return false
	}
	_, whole := a.tablesOnScreen(tables)
	return whole
}

func markUncertain(t *simulate.Table) {
	const note = "? is uncertain: denied (.? allowed), but only for want of labels that a made-up pod lacks"
	for _, row := range t.Rows {
		for _, i := range row.Uncertain {
			if !strings.ContainsAny(row.Cells[i], ".R") {
				row.Cells[i] = ""
			}
			row.Cells[i] += "?"

			if !slices.Contains(t.Notes, note) {
				t.Notes = append(t.Notes, note)
			}
		}
	}
}

func (a *app) printSummary(f *folder.Folder, c *simulate.Cluster) error {
	if err := simulate.WriteSummary(a.out, simulate.Summary(c, f.RemoteReleases), a.width); err != nil {
		return err
	}

	legend := "# --pod NAME shows the connections of one workload, and -o table all\n"
	if a.width > 0 {
		legend += "# -o summary prints the lists in full into a pipe or a file\n"
	}
	if f.Partial || len(f.Gaps) > 0 {
		legend += "# parts of the input were not read; pods with ~ are made up, and so uncertain\n"
	}
	return a.print(legend)
}
