package cmd

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/layout"
)

// moreFormats is the annotation in which a command lists further values of --output,
// separated by spaces.
const moreFormats = "formats"

// checkFormat refuses a value of --output that the command does not know.
func (a *app) checkFormat(c *cobra.Command) error {
	known := strings.Fields("table json " + c.Annotations[moreFormats])
	if last := len(known) - 1; !slices.Contains(known, a.format) {
		return usageError{fmt.Sprintf("--output %q is not known; give %s or %s", a.format, strings.Join(known[:last], ", "), known[last])}
	}
	return nil
}

// show prints v as JSON if --output asks for it, otherwise it calls table.
func (a *app) show(v any, table func() error) error {
	if a.format != "json" {
		return table()
	}
	return a.printJSON(v)
}

// printJSON prints v as JSON; an empty list is [], never null.
func (a *app) printJSON(v any) error {
	if list := reflect.ValueOf(v); list.Kind() == reflect.Slice && list.IsNil() {
		v = []any{}
	}
	enc := json.NewEncoder(a.out)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// rows prints a table to the standard output.
func (a *app) rows(head string, lines [][]string) error { return a.stdout().rows(head, lines) }

// rows prints lines of cells under a head line, in aligned columns. On a terminal they fit its width.
func (s stream) rows(head string, lines [][]string) error {
	if s.isTerminal() {
		_, err := fmt.Fprint(s, layout.Table(strings.Fields(head), lines, s.width))
		return err
	}
	w := tabwriter.NewWriter(s, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, strings.Join(strings.Fields(head), "\t"))
	for _, line := range lines {
		fmt.Fprintln(w, strings.Join(line, "\t"))
	}
	return w.Flush()
}

// or returns s, or "-" where it is empty.
func or(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// joined prints a list for a cell.
func joined(parts []string) string { return or(strings.Join(parts, ",")) }
