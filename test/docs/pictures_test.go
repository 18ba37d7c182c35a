package docs

import (
	"bytes"
	"flag"
	"fmt"
	"html"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/cmd"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

var update = flag.Bool("update", false, "write the pictures and the generated tables of docs/ again")

func TestThePicturesAreCurrent(t *testing.T) {
	guide := readPage(t, "docs/quickstart.md").text
	t.Chdir(top)
	output := func(command string, exit int) string {
		require.Contains(t, guide, command)
		var out, errOut bytes.Buffer
		require.Equal(t, exit, cmd.Execute(strings.Fields(command)[1:], &out, &errOut), "%s", &errOut)
		return out.String()
	}
	const explain = "weir policy explain -f examples/shop scanner api http"
	require.Contains(t, guide, explain)
	screen := testmode.Screen(t, 100, func(terminal *os.File) {
		require.Equal(t, 1, cmd.Execute(strings.Fields(explain)[1:], terminal, terminal))
	})

	for path, want := range map[string]string{
		"docs/table.svg":   output("weir policy table examples/shop -o svg", 0),
		"docs/explain.svg": terminal("$ " + explain + "\n" + screen),
	} {
		if *update {
			require.NoError(t, os.WriteFile(path, []byte(want), 0o644))
		}
		have, err := os.ReadFile(path)
		require.NoError(t, err)
		require.True(t, want == string(have), "%s is stale; run go generate ./test/docs", path)
	}
}

// terminal draws a text as SVG, with the verdicts in colour.
func terminal(text string) string {
	const column, row, margin = 8, 20, 16 // pixels
	colour := strings.NewReplacer(": deny", `: <tspan fill="#ff8a80">deny</tspan>`, ": denied", `: <tspan fill="#ff8a80">denied</tspan>`,
		": allowed", `: <tspan fill="#8be28b">allowed</tspan>`, ": allow", `: <tspan fill="#8be28b">allow</tspan>`)
	var body strings.Builder
	width, y := 0, margin/2
	for line := range strings.Lines(text) {
		indent := len(line) - len(strings.TrimLeft(line, " "))
		width, y = max(width, len(line)*column), y+row
		fmt.Fprintf(&body, "<text x=\"%d\" y=\"%d\">%s</text>\n", margin+indent*column, y, colour.Replace(html.EscapeString(strings.TrimSpace(line))))
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" font-family="monospace" font-size="13" fill="#e6e6e6">
<rect width="100%%" height="100%%" rx="6" fill="#1e2228"/>
%s</svg>
`, width+2*margin, y+margin, &body)
}
