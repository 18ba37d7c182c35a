package render

import (
	"encoding/csv"
	"encoding/xml"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/simulate"
)

func sample(name string) []simulate.Table {
	return []simulate.Table{{
		Columns: []string{name + ":80/TCP", name + ":53/UDP", "world:all"}, Destinations: []string{name, name, "world"},
		Rows:   []simulate.Row{{Name: name, Cells: []string{"B", "B", "E"}}, {Name: "world", Cells: []string{".", "I/.", "-"}}},
		Groups: []simulate.Group{{Name: name, Members: []string{"x/a", "x/b"}}},
	}}
}

func written[T any](t *testing.T, write func(io.Writer, T) error, v T) string {
	var b strings.Builder
	require.NoError(t, write(&b, v))
	r, closed := io.Pipe()
	require.NoError(t, r.Close())
	require.ErrorIs(t, write(closed, v), io.ErrClosedPipe)
	return b.String()
}

func TestTextIsAlignedAndHasALegend(t *testing.T) {
	require.Equal(t, `FROM\TO  x/a+1:80/TCP  x/a+1:53/UDP  world:all
x/a+1    B             B             E
world    .             I/.           -

# . allowed, I denied at ingress, E denied at egress, B denied at both, - does not apply
# a cell with two letters differs between the address families: IPv4/IPv6
# x/a+1 stands for x/a, x/b
`, written(t, Text, sample("x/a+1")))
	wide := sample(strings.Repeat("n", 80))
	require.Regexp(t, `# column 3: world:all\nFROM\\TO +1  2    3\n`, written(t, Text, wide))
	wide[0].Rows = wide[0].Rows[1:]
	require.Regexp(t, `^TO\\FROM +world\nn+:80/TCP  \.\nn+:53/UDP  I/\.\n`, written(t, Text, wide))
}

func TestTheLegendShortensLongListsOfBlocksButNotOfPods(t *testing.T) {
	blocks := slices.Repeat([]string{"198.18.0.0/24"}, 1000)
	pods := append(slices.Repeat([]string{"shop/web"}, 1000), "shop/last")
	lines := Legend([]simulate.Table{{Groups: []simulate.Group{
		{Name: "198.18.0.0/24+999", Members: blocks, HasBlocks: true},
		{Name: "shop/web+1000", Members: pods},
	}}})

	require.Less(t, len(lines[1]), 400)
	require.Contains(t, lines[1], "-o json")
	require.Contains(t, lines[2], "shop/last")
}

func TestAGraphHasArrowsOnlyForAllowedConnections(t *testing.T) {
	require.Equal(t, []string{`"world" -> "a" [label="80/TCP\n53/UDP (IPv6)"]`}, regexp.MustCompile(`".* -> .*`).FindAllString(written(t, Dot, sample("a")), -1))
}

func TestEveryFormatEscapesNames(t *testing.T) {
	const clean = "=<b>\"|`,&\ufffd\ufffd\\"
	tables := sample("=<b>\"|`,&\n\x1b\\")
	require.Contains(t, written(t, Text, tables), "\n"+clean+"  B")
	require.Contains(t, written(t, Markdown, tables), "\n| =\\<b\\>\"\\|\\`,\\&\ufffd\ufffd\\\\ | B | B | E |\n")
	require.Contains(t, written(t, Dot, tables), "-> \"=<b>\\\"|`,&amp;\ufffd\ufffd\\\\\" [")

	records, err := csv.NewReader(strings.NewReader(written(t, CSV, tables))).ReadAll()
	require.NoError(t, err)
	require.Equal(t, []string{"'" + clean, "B", "B", "E", "x/a, x/b"}, records[1])

	var picture struct {
		Texts []string   `xml:"text"`
		Rects []struct{} `xml:"rect"`
	}
	require.NoError(t, xml.Unmarshal([]byte(written(t, SVG, tables)), &picture))
	require.Subset(t, picture.Texts, []string{clean, clean + ":80/TCP", clean + " stands for x/a, x/b"})
	require.Len(t, picture.Rects, 11, "the background, five runs of cells, five letters of the legend")

	var page struct {
		Names []string `xml:"body>table>tbody>tr>th"`
		Cells []string `xml:"body>table>tbody>tr>td"`
	}
	decoder := xml.NewDecoder(strings.NewReader(written(t, HTML, tables)))
	decoder.Strict, decoder.AutoClose = false, xml.HTMLAutoClose
	require.NoError(t, decoder.Decode(&page))
	require.Equal(t, []string{clean, "world"}, page.Names)
	require.Equal(t, []string{"B", "B", "E", ".", "I/.", "-"}, page.Cells)
}

func TestTheSummaryBeginsWithTheMostDangerousAndFitsAComment(t *testing.T) {
	names := slices.Repeat([]string{"`\n**forged**\n" + strings.Repeat("n", 300)}, 5)
	d := simulate.Difference{NotAsked: 1, Gone: names, Routes: []simulate.RouteChange{{Old: names}},
		Isolations: []simulate.IsolationChange{{Pod: "a", Isolated: true}, {Pod: "b"}}}
	for i := range 200 {
		d.Changes = append(d.Changes, simulate.Change{Risk: simulate.Risk(3 - i%4), From: names, To: names, Old: simulate.Outcome{Rules: names}})
	}
	comment := written(t, DiffSummary, d)
	require.Less(t, len(comment), 45_000)
	require.Contains(t, comment, " more\n")
	for _, text := range []string{comment, written(t, DiffText, d)} {
		require.Equal(t, []string{"**Newly allowed from outside**", "**No longer isolated**", "**Newly allowed to outside**", "**Without verdicts**",
			"**Newly allowed inside the cluster**", "**Newly denied**", "**Changed backends**", "**Newly isolated**", "**Added or removed**"},
			regexp.MustCompile(`(?m)^\*\*.*`).FindAllString(text, -1))
		require.Contains(t, text, "### Network policy: 205 changes: 50 newly allowed from outside, 1 no longer isolated, ")
	}
}
