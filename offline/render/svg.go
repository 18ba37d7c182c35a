package render

import (
	"bytes"
	"fmt"
	"html"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Sizes in pixels.
const (
	cellSize = 24
	fontSize = 12
)

// textWidth is an upper estimate for a monospaced font.
func textWidth(s string) int { return len(s) * fontSize * 62 / 100 }

// onGrid rounds up to whole cells.
func onGrid(n int) int { return (n + cellSize - 1) / cellSize * cellSize }

// picture is the body of an SVG. Each kind of cell is a pattern, so that a run of equal
// cells is one rectangle and a large table stays small.
type picture struct {
	bytes.Buffer
	width, y int
	cells    map[string]bool
}

// SVG draws tables as coloured grids, with the legend below them.
func SVG(w io.Writer, tables []simulate.Table) error {
	p := &picture{y: cellSize, cells: map[string]bool{}}
	for _, t := range tables {
		p.table(t)
	}
	x := cellSize
	for _, l := range letters {
		p.run(x, string(l.char), 1)
		p.text(x+cellSize+4, l.meaning)
		x += onGrid(textWidth(l.meaning) + cellSize*3/2)
	}
	p.y += cellSize * 5 / 4
	for _, line := range legend(tables, groupInWords) {
		for i, part := range spell.Wrap(line, "", legendWidth) {
			p.text(cellSize*(1+min(i, 1)), part)
			p.y += fontSize * 3 / 2
		}
	}
	_, err := fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" font-family="monospace" font-size="%[3]d" fill="#1f2328">
<title>Who reaches whom</title>
<defs>
%[4]s</defs>
<rect width="%[1]d" height="%[2]d" fill="white"/>
%[5]s</svg>
`, p.width+cellSize, p.y+cellSize, fontSize, p.patterns(), p.Bytes())
	return err
}

func (p *picture) table(t simulate.Table) {
	if t.Title != "" {
		p.text(cellSize, t.Title)
		p.y += cellSize
	}
	left, head := textWidth(corner), 0
	for _, r := range t.Rows {
		left = max(left, textWidth(r.Name))
	}
	left = onGrid(left + cellSize*3/2)
	for i, name := range t.Columns {
		slanted := textWidth(name) * 71 / 100 // width and height at 45 degrees
		head, p.width = max(head, slanted), max(p.width, left+(i+1)*cellSize+slanted)
	}
	p.y += max(0, onGrid(head)-cellSize)
	p.text(cellSize, corner)
	p.y += cellSize
	for i, name := range t.Columns {
		fmt.Fprintf(p, "<text transform=\"translate(%d %d) rotate(-45)\">%s</text>\n", left+i*cellSize+cellSize/2, p.y-4, markup(name))
	}
	for _, r := range t.Rows {
		p.text(cellSize, r.Name)
		for first, i := 0, 1; i <= len(r.Cells); i++ {
			if i == len(r.Cells) || r.Cells[i] != r.Cells[first] {
				p.run(left+first*cellSize, r.Cells[first], i-first)
				first = i
			}
		}
		p.y += cellSize
	}
	p.y += cellSize
}

// baseline centres a text in a row.
const baseline = cellSize/2 + fontSize/3

func (p *picture) text(x int, s string) {
	fmt.Fprintf(p, "<text x=\"%d\" y=\"%d\">%s</text>\n", x, p.y+baseline, markup(s))
	p.width = max(p.width, x+textWidth(s))
}

func (p *picture) run(x int, cell string, n int) {
	fmt.Fprintf(p, "<rect x=\"%d\" y=\"%d\" width=\"%d\" height=\"%d\" fill=\"url(#c%x)\"/>\n", x, p.y, n*cellSize, cellSize, cell)
	p.cells[cell] = true
}

// patterns draws each kind of cell; one with two letters has two halves.
func (p *picture) patterns() string {
	var b strings.Builder
	for _, cell := range slices.Sorted(maps.Keys(p.cells)) {
		fmt.Fprintf(&b, `<pattern id="c%x" width="%d" height="%[2]d" patternUnits="userSpaceOnUse">`, cell, cellSize)
		parts := strings.Split(cell, "/")
		width := (cellSize - 2) / len(parts)
		for i, part := range parts {
			fmt.Fprintf(&b, `<rect x="%d" y="1" width="%d" height="%d" fill="%s"/><text x="%d" y="%d" text-anchor="middle">%s</text>`,
				1+i*width, width, cellSize-2, colour(part), 1+i*width+width/2, baseline, markup(part))
		}
		b.WriteString("</pattern>\n")
	}
	return b.String()
}

func colour(char string) string {
	if char == string(simulate.Limited) { // a note explains it, in the tables that have it
		return "#bfe6a8"
	}
	for _, l := range letters {
		if string(l.char) == char {
			return l.colour
		}
	}
	return "white"
}

// markup escapes a text for XML and HTML.
func markup(s string) string { return html.EscapeString(printable(s)) }
