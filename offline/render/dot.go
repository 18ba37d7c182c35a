package render

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Dot writes one graph for Graphviz. An arrow is an allowed connection, labelled with its ports.
func Dot(w io.Writer, tables []simulate.Table) error {
	b := bufio.NewWriter(w)
	b.WriteString("strict digraph policies {\n  rankdir=LR\n  labeljust=l\n  node [shape=box, style=rounded]\n")
	b.WriteString(`  label="an arrow is an allowed connection\l"`)
	for _, line := range legend(tables, groupMembers) {
		for _, part := range spell.Wrap(line, "", legendWidth) {
			fmt.Fprintf(b, "\n    + \"%s\\l\"", dotText(part))
		}
	}
	b.WriteByte('\n')
	for _, t := range tables {
		for i, to := range t.Destinations {
			if i == 0 || to != t.Destinations[i-1] {
				fmt.Fprintf(b, "  \"%s\"\n", dotText(to))
			}
		}
		for _, r := range t.Rows {
			fmt.Fprintf(b, "  \"%s\"\n", dotText(r.Name))
			arrows(b, t, r)
		}
	}
	b.WriteString("}\n")
	return b.Flush()
}

// arrows relies on the columns of a destination being adjacent.
func arrows(b *bufio.Writer, t simulate.Table, r simulate.Row) {
	var ports []string
	for i, to := range t.Destinations {
		port := strings.TrimPrefix(t.Columns[i][len(to):], ":")
		if strings.IndexByte(r.Cells[i], simulate.Limited) >= 0 {
			port += " " + string(simulate.Limited)
		}
		const open = string(simulate.Allowed) + string(simulate.Limited)
		switch at := strings.IndexAny(r.Cells[i], open); {
		case at < 0:
		case len(r.Cells[i]) == 1, at != strings.LastIndexAny(r.Cells[i], open):
			ports = append(ports, port)
		case at == 0:
			ports = append(ports, port+" (IPv4)")
		default:
			ports = append(ports, port+" (IPv6)")
		}
		if last := i+1 == len(t.Destinations) || t.Destinations[i+1] != to; last && ports != nil {
			fmt.Fprintf(b, "  \"%s\" -> \"%s\" [label=\"%s\"]\n", dotText(r.Name), dotText(to), strings.Join(ports, `\n`))
			ports = nil
		}
	}
}

var dotEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "&", "&amp;")

func dotText(s string) string { return dotEscapes.Replace(printable(s)) }

// legendWidth is the length of a line of a picture's legend, in characters.
const legendWidth = 110
