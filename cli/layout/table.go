package layout

import (
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	gap       = 2   // between two columns
	emptyCell = "-" // has no value
)

// Table aligns rows below their head. If they are too wide, the columns without any value are left out.
// Those that still have no room move to a line below each row, where every value follows its name.
func Table(head []string, rows [][]string, width int) string {
	all := append([][]string{head}, rows...)
	widths := widthsOf(all)
	isTooWide := width > 0 && total(widths, gap) > width

	var kept, moved, keptWidths []int
	for i := range widths {
		hasValue := slices.ContainsFunc(rows, func(row []string) bool { return hasValueAt(row, i) })
		switch {
		case isTooWide && !hasValue && len(rows) > 0:
		case !isTooWide || len(kept) == 0 || (len(moved) == 0 && total(keptWidths, gap)+gap+widths[i] <= width):
			kept, keptWidths = append(kept, i), append(keptWidths, widths[i])
		default:
			moved = append(moved, i)
		}
	}

	var text strings.Builder
	for n, row := range all {
		var cells []string
		for _, i := range kept {
			cells = append(cells, cellAt(row, i))
		}
		text.WriteString(aligned(cells, keptWidths, gap, nil))

		below := ""
		for _, i := range moved {
			if n > 0 && hasValueAt(row, i) {
				below += "  " + cellAt(head, i) + ": " + row[i]
			}
		}
		if below != "" {
			text.WriteString(below + "\n")
		}
	}
	return Wrap(text.String(), width)
}

func cellAt(row []string, i int) string {
	if i < len(row) {
		return row[i]
	}
	return ""
}

func hasValueAt(row []string, i int) bool { return cellAt(row, i) != "" && row[i] != emptyCell }

// widthsOf returns the width of each column.
func widthsOf(rows [][]string) (widths []int) {
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	return widths
}

// total returns the width of a line with such columns.
func total(widths []int, gap int) int {
	sum := 0
	for _, width := range widths {
		sum += width + gap
	}
	return sum - gap
}

// aligned returns one line of a table. paint may be nil; it gets all cells but the first, and what it adds takes no room.
func aligned(cells []string, widths []int, gap int, paint func(cell string) string) string {
	var line strings.Builder
	for i, cell := range cells {
		padding := strings.Repeat(" ", max(0, widths[i]-utf8.RuneCountInString(cell))+gap)
		if paint != nil && i > 0 {
			cell = paint(cell)
		}
		line.WriteString(cell + padding)
	}
	return strings.TrimRight(line.String(), " ") + "\n"
}
