package layout

import (
	"fmt"
	"strings"
	"text/tabwriter"
)

// Answer is one result with its evidence. Empty fields are left out.
type Answer struct {
	Result   string
	Evidence []Fact
	Hint     string // what to do next, without the word "hint"
}

// Fact is one line of evidence. Its items stand below it, in aligned columns.
type Fact struct {
	Text  string
	Items [][]string
}

// Text lays the answer out for a terminal of the given width.
func (a Answer) Text(width int) string {
	var text strings.Builder
	if a.Result != "" {
		text.WriteString(a.Result + "\n")
	}

	for _, fact := range a.Evidence {
		indent := "  "
		if fact.Text != "" {
			text.WriteString(indent + fact.Text + "\n")
			indent += "  "
		}
		text.WriteString(columns(indent, fact.Items))
	}

	if a.Hint != "" {
		text.WriteString("hint: " + a.Hint + "\n")
	}
	return Wrap(text.String(), width)
}

// columns aligns the cells of the rows.
func columns(indent string, rows [][]string) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		_, _ = fmt.Fprintln(table, indent+strings.TrimRight(strings.Join(row, "\t"), "\t")) // a Builder never fails
	}
	_ = table.Flush()
	return text.String()
}
