package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/lint"
)

// generatedText matches the part of a page that a test writes. Its groups are the two comments around that part.
var generatedText = regexp.MustCompile(`(?s)(<!-- generated: [^\n]* -->\n).*?(<!-- end of generated text -->)`)

// requireGenerated fails unless the generated part of a page is want. With -update, it writes that part first.
func requireGenerated(t *testing.T, name, want string) {
	t.Helper()
	have := readPage(t, name).text
	parts := generatedText.FindAllStringSubmatch(have, -1)
	require.Len(t, parts, 1, "%s must have one generated part", name)

	whole, opening, closing := parts[0][0], parts[0][1], parts[0][2]
	current := strings.Replace(have, whole, opening+"\n"+want+"\n"+closing, 1)
	if *update {
		require.NoError(t, os.WriteFile(filepath.Join(top, name), []byte(current), 0o644))
		return
	}
	require.True(t, have == current, "%s is stale; run go generate ./test/docs", name)
}

func TestTheTableOfLintCodesIsCurrent(t *testing.T) {
	var table strings.Builder
	table.WriteString("| code | name | severity | meaning |\n| --- | --- | --- | --- |\n")
	for _, code := range lint.Codes() {
		severity := string(code.Severity())
		if code.FailsWhenNew() {
			severity += ", fails when new"
		}
		fmt.Fprintf(&table, "| %s | %s | %s | %s |\n", code.ID, code.Name, severity, code.Short)
	}
	requireGenerated(t, "docs/lint.md", table.String())
}

// The table comes from lint.Codes, so a code that this list lacks would be missing there.
func TestEveryLintCodeOfTheSourceIsListed(t *testing.T) {
	var declared []string
	for path, text := range sources() {
		if strings.HasPrefix(path, "offline/lint/") && !strings.HasSuffix(path, "_test.go") {
			declared = append(declared, found(`Code{\s*(?:ID: *)?"(WL\d{3})"`, text)...)
		}
	}

	var listed []string
	for _, code := range lint.Codes() {
		listed = append(listed, code.ID)
	}
	assert.ElementsMatch(t, declared, listed)
}
