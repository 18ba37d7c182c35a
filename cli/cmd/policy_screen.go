package cmd

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"github.com/weirnet/weir/cli/folder"
	"github.com/weirnet/weir/internal/offline/summary"
	"github.com/weirnet/weir/pkg/offline/render"
	"github.com/weirnet/weir/pkg/offline/simulate"
)

// terminalWidth returns 0 for a file or a pipe.
func terminalWidth(w io.Writer) int {
	if f, ok := w.(*os.File); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil {
			return width
		}
	}
	return 0
}

// fits reports whether no row of the tables would wrap. The legend may.
func fits(tables []simulate.Table, width int) bool {
	if len(tables[0].Columns) > width {
		return false
	}

	var text strings.Builder
	if err := render.Text(&text, tables); err != nil {
		return false
	}
	return !slices.ContainsFunc(strings.Split(text.String(), "\n"), func(line string) bool { return len(line) > width && line[0] != '#' })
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
	if err := summary.Write(a.out, summary.Of(c, f.RemoteReleases), a.width); err != nil {
		return err
	}

	legend := "# --pod NAME shows the connections of one workload, and -o table all\n"
	if a.width > 0 {
		legend += "# -o summary prints the lists in full into a pipe or a file\n"
	}
	if f.Partial || len(f.Gaps) > 0 {
		legend += "# parts of the input were not read; pods with ~ are made up, and so uncertain\n"
	}
	_, err := fmt.Fprint(a.out, legend)
	return err
}
