package render

import (
	"bufio"
	"fmt"
	"html/template"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
)

const page = `<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<title>Who reaches whom</title>
<style>
body { font: 13px monospace; color: #1f2328; background: white }
th { position: sticky; background: white; font-weight: normal; text-align: left; white-space: nowrap }
thead th { top: 0; vertical-align: bottom; z-index: 1 }
thead th:first-child { left: 0; z-index: 2 }
thead span { writing-mode: vertical-rl; rotate: 180deg }
tbody th { left: 0; padding-right: 1em }
tbody tr:hover { font-weight: bold; outline: 1px solid }
td { min-width: 1.6em; height: 1.6em; text-align: center }
{{.Colours}}</style>
</head>
<body>
<h1>Who reaches whom</h1>
<p>{{.Letters}}</p>
{{range .Tables}}{{with .Title}}<h2>{{printable .}}</h2>
{{end}}<table>
<thead><tr><th>` + corner + `</th>{{range .Columns}}<th scope="col"><span>{{printable .}}</span></th>{{end}}</tr></thead>
<tbody>
{{range .Rows}}<tr><th scope="row">{{printable .Name}}</th>{{cells .Cells}}</tr>
{{end}}</tbody>
</table>
{{end}}<ul>
{{range .Legend}}<li>{{.}}</li>
{{end}}</ul>
</body>
</html>
`

// HTML writes a page that needs no other file and no script. The names of rows and columns
// stay in sight while it scrolls.
func HTML(w io.Writer, tables []simulate.Table) error {
	elements := map[string]string{} // by cell; a template action per cell would take seconds
	for _, t := range tables {
		for _, r := range t.Rows {
			for _, cell := range r.Cells {
				if elements[cell] == "" {
					elements[cell] = fmt.Sprintf(`<td class="c%x">%s</td>`, cell, markup(cell))
				}
			}
		}
	}
	var colours strings.Builder
	for _, cell := range slices.Sorted(maps.Keys(elements)) {
		background := colour(cell)
		if v4, v6, split := strings.Cut(cell, "/"); split {
			background = fmt.Sprintf("linear-gradient(to right, %s 50%%, %s 50%%)", colour(v4), colour(v6))
		}
		fmt.Fprintf(&colours, ".c%x { background: %s }\n", cell, background)
	}
	t, err := template.New("page").Funcs(template.FuncMap{"printable": printable, "cells": func(cells []string) template.HTML {
		return template.HTML(strings.Join(mapped(cells, func(cell string) string { return elements[cell] }), ""))
	}}).Parse(page)
	if err != nil {
		return err
	}
	b := bufio.NewWriter(w)
	if err := t.Execute(b, map[string]any{
		"Tables": tables, "Colours": template.CSS(colours.String()), "Letters": letterLegend(printable), "Legend": legend(tables, groupInWords),
	}); err != nil {
		return err
	}
	return b.Flush()
}
