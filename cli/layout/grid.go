package layout

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// Grid is a table whose cells are much shorter than the names of its columns.
type Grid struct {
	Corner  string // heads the names of the rows
	Columns []string
	Rows    [][]string               // each has a name, and then a cell for each column
	Paint   func(cell string) string // adds colours; may be nil
}

// Blocks lays the grid out with the name of each column above it. If the names have no room side by side, they form a staircase:
//
//	          shop/web:8080/TCP
//	          |  shop/db:5432/TCP
//	FROM\TO   |  |
//	shop/web  -  I
//
// There is more than one block only if even that is too wide. Each has some of the columns then.
func (g Grid) Blocks(width int) []string {
	all := append([][]string{append([]string{g.Corner}, g.Columns...)}, g.Rows...)
	if widths := widthsOf(all); width <= 0 || total(widths, gap) <= width {
		return []string{aligned(all[0], widths, gap, nil) + g.body(0, len(g.Columns), widths, gap)}
	}

	widths := widthsOf(append([][]string{append([]string{g.Corner}, slices.Repeat([]string{"|"}, len(g.Columns))...)}, g.Rows...))
	if g.stairsEnd(0, widths, gap, width) == len(g.Columns) {
		return []string{g.stairs(0, len(g.Columns), widths, gap)}
	}

	const narrowGap = 1
	var blocks []string
	for first := 0; first < len(g.Columns); {
		end := max(first+1, g.stairsEnd(first, widths, narrowGap, width))
		blocks = append(blocks, g.stairs(first, end, widths, narrowGap))
		first = end
	}
	return blocks
}

// stairsEnd returns the first column that has no room in a staircase which begins at first.
func (g Grid) stairsEnd(first int, widths []int, gap, width int) int {
	at := widths[0] + gap
	for i := first; i < len(g.Columns); i++ {
		if at+max(widths[i+1], utf8.RuneCountInString(g.Columns[i])) > width {
			return i
		}
		at += widths[i+1] + gap
	}
	return len(g.Columns)
}

// stairs prints the columns from first to before end.
func (g Grid) stairs(first, end int, widths []int, gap int) string {
	widths = append([]int{widths[0]}, widths[first+1:end+1]...)

	var text strings.Builder
	for i, name := range g.Columns[first:end] {
		text.WriteString(aligned(slices.Concat([]string{""}, slices.Repeat([]string{"|"}, i), []string{name}), widths, gap, nil))
	}
	text.WriteString(aligned(append([]string{g.Corner}, slices.Repeat([]string{"|"}, end-first)...), widths, gap, nil))
	return text.String() + g.body(first, end, widths, gap)
}

func (g Grid) body(first, end int, widths []int, gap int) string {
	var text strings.Builder
	for _, row := range g.Rows {
		text.WriteString(aligned(append([]string{row[0]}, row[first+1:end+1]...), widths, gap, g.Paint))
	}
	return text.String()
}
