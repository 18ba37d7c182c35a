package testmode

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var longLine = strings.Repeat("word ", 20) + "x"

func TestLongLinesAndMarkdownAreHardToRead(t *testing.T) {
	for _, line := range []string{longLine, "warning: " + longLine, "### Network policy", "**Newly denied**", "- `shop/api` -> `shop/db`"} {
		require.Equal(t, []string{line}, HardToRead("apiVersion: v1\nkind: Pod\n"+line))
	}
}

func TestASingleWordAndAProductMayBeLong(t *testing.T) {
	require.Empty(t, HardToRead("  "+strings.Repeat("x", 200)))
	require.Empty(t, HardToRead("# "+longLine+"\napiVersion: v1\nmetadata:\n  note: "+longLine))
	require.Empty(t, HardToRead("{\n  \"text\": \""+longLine+"\"\n}"))
}
