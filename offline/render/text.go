package render

import (
	"bufio"
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

// letter is a letter of a cell with its meaning and its colour.
type letter struct {
	char            byte
	meaning, colour string
}

var letters = []letter{
	{simulate.Allowed, "allowed", "#5cc49c"},
	{simulate.Ingress, "denied at ingress", "#fbdcc0"},
	{simulate.Egress, "denied at egress", "#d3e2f7"},
	{simulate.Both, "denied at both", "#e0d3e3"},
	{simulate.Nothing, "does not apply", "#f6f6f6"},
}

// corner heads the names of the rows.
const corner = "FROM\\TO"

// letterLegend explains the letters; quote marks each of them.
func letterLegend(quote func(string) string) string {
	var parts []string
	for _, l := range letters {
		parts = append(parts, quote(string(l.char))+" "+l.meaning)
	}
	return strings.Join(parts, ", ")
}

// Legend returns the sentences that explain the letters and the names of tables.
func Legend(tables []simulate.Table) []string {
	return append([]string{letterLegend(printable)}, legend(tables, groupInWords)...)
}

// groupMembers explains the name of a group in the formats that programs read too.
func groupMembers(g simulate.Group) string {
	return g.Name + " stands for " + strings.Join(g.Members, ", ")
}

// groupInWords is groupMembers for people, which does not repeat the name of a block, and shortens long lists of blocks.
func groupInWords(g simulate.Group) string {
	text := groupMembers(g)
	if len(g.Except) > 0 {
		var holes []string
		for _, prefix := range g.Except {
			holes = append(holes, prefix.String())
		}
		text = g.Name + " does not include " + strings.Join(holes, ", ")
	}

	if g.HasBlocks {
		return whytext.ShortList(text)
	}
	return text
}

// legend returns the sentences that explain the names and the split cells of tables.
func legend(tables []simulate.Table, explain func(simulate.Group) string) (out []string) {
	seen := map[string]bool{}
	add := func(text string) {
		if !seen[text] {
			seen[text], out = true, append(out, printable(text))
		}
	}
	for _, t := range tables {
		for _, r := range t.Rows {
			if slices.ContainsFunc(r.Cells, func(c string) bool { return strings.Contains(c, "/") }) {
				add("a cell with two letters differs between the address families: IPv4/IPv6")
			}
		}
		for _, note := range t.Notes {
			add(note)
		}
	}
	for _, t := range tables {
		for _, g := range t.Groups {
			add(explain(g))
		}
	}
	return out
}

// printable replaces line breaks and the control characters of terminals.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, s)
}

// maxHead is the longest head line that holds the names of the columns.
const maxHead = 160

// Text writes aligned tables and a legend whose lines begin with #. The columns of a wide
// table are numbered, and a wide table of one row becomes a list.
func Text(w io.Writer, tables []simulate.Table) error {
	b := bufio.NewWriter(w)
	for _, t := range tables {
		if t.Title != "" {
			fmt.Fprintf(b, "# %s\n", printable(t.Title))
		}
		switch {
		case len(t.Rows) == 0:
			b.WriteString("no policy judges such a connection\n")
		case len(strings.Join(t.Columns, "  ")) <= maxHead:
			grid(b, corner, t.Columns, t.Rows)
		case len(t.Rows) == 1:
			var rows []simulate.Row
			for i, name := range t.Columns {
				rows = append(rows, simulate.Row{Name: name, Cells: t.Rows[0].Cells[i : i+1]})
			}
			grid(b, "TO\\FROM", []string{t.Rows[0].Name}, rows)
		default:
			numbers := make([]string, len(t.Columns))
			for i, name := range t.Columns {
				numbers[i] = strconv.Itoa(i + 1)
				fmt.Fprintf(b, "# column %d: %s\n", i+1, printable(name))
			}
			grid(b, corner, numbers, t.Rows)
		}
		b.WriteByte('\n')
	}
	return comments(b, Legend(tables))
}

// Lab writes the result of Cluster.LabTables in the form of a lab's expected table.
func Lab(w io.Writer, tables []simulate.Table) error {
	b := bufio.NewWriter(w)
	for _, t := range tables {
		grid(b, t.Title, t.Columns, t.Rows)
	}
	return comments(b, legend(tables, groupMembers))
}

func comments(b *bufio.Writer, lines []string) error {
	for _, line := range lines {
		fmt.Fprintf(b, "# %s\n", line)
	}
	return b.Flush()
}

// grid aligns the cells itself, because text/tabwriter would keep a copy of millions of them.
func grid(b *bufio.Writer, title string, columns []string, rows []simulate.Row) {
	rows = append([]simulate.Row{{Name: title, Cells: mapped(columns, printable)}}, rows...)
	widths := make([]int, len(columns)+1)
	for _, r := range rows {
		widths[0] = max(widths[0], len(printable(r.Name)))
		for i, c := range r.Cells {
			widths[i+1] = max(widths[i+1], len(c))
		}
	}
	for _, r := range rows {
		last := printable(r.Name)
		b.WriteString(last)
		for i, c := range r.Cells {
			b.WriteString(strings.Repeat(" ", widths[i]-len(last)+2))
			b.WriteString(c)
			last = c
		}
		b.WriteByte('\n')
	}
}

func mapped(texts []string, f func(string) string) []string {
	out := make([]string, len(texts))
	for i, s := range texts {
		out[i] = f(s)
	}
	return out
}

// CSV writes a head record and a record per row: its name, its cells, and last the members
// of its group. An empty line separates two tables.
func CSV(w io.Writer, tables []simulate.Table) error {
	out := csv.NewWriter(w)
	write := func(first string, cells []string, last string) {
		_ = out.Write(slices.Concat([]string{noFormula(first)}, cells, []string{noFormula(last)})) // Error reports it
	}
	for i, t := range tables {
		if i > 0 {
			_ = out.Write(nil)
		}
		members := map[string]string{}
		for _, g := range t.Groups {
			members[g.Name] = strings.Join(g.Members, ", ")
		}
		write("from", mapped(t.Columns, noFormula), "members")
		for _, r := range t.Rows {
			write(r.Name, r.Cells, members[r.Name])
		}
	}
	out.Flush()
	return out.Error()
}

// noFormula keeps a spreadsheet from evaluating a name.
func noFormula(s string) string {
	if s = printable(s); strings.IndexAny(s, "=+-@") == 0 {
		return "'" + s
	}
	return s
}

// Markdown writes tables and their legend in GitHub's Markdown.
func Markdown(w io.Writer, tables []simulate.Table) error {
	b := bufio.NewWriter(w)
	for _, t := range tables {
		if t.Title != "" {
			fmt.Fprintf(b, "### %s\n\n", plain(t.Title))
		}
		head := mapped(append([]string{corner}, t.Columns...), plain)
		fmt.Fprintf(b, "| %s |\n| --- |%s\n", strings.Join(head, " | "), strings.Repeat(" :-: |", len(t.Columns)))
		for _, r := range t.Rows {
			fmt.Fprintf(b, "| %s | %s |\n", plain(r.Name), strings.Join(r.Cells, " | "))
		}
		b.WriteByte('\n')
	}
	fmt.Fprintf(b, "- %s\n", letterLegend(code))
	for _, line := range legend(tables, groupMembers) {
		fmt.Fprintf(b, "- %s\n", plain(line))
	}
	return b.Flush()
}

// plain escapes the characters that have a meaning inside a line of Markdown.
func plain(s string) string {
	var b strings.Builder
	for _, r := range printable(s) {
		if strings.ContainsRune("\\`*_[]<>|&~#$", r) {
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return b.String()
}

// code makes a code span of Markdown, for use outside of tables.
func code(s string) string { return "`" + strings.ReplaceAll(printable(s), "`", "'") + "`" }
