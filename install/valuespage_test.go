package install

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

const valuesIntroduction = "# Helm values\n\n" +
	"<!-- Written by go generate ./install from install/chart/values.yaml. -->\n\n" +
	"These are the values of the chart, with their defaults. Give them to Helm with `--set NAME=VALUE`, or in a file with `-f`.\n" +
	"`agent.settings` takes the [settings of the agent](settings.md), and wins over values such as `chained.mode` and `encryption`.\n" +
	"If you set a limit in `resources` below the default request, the request is lowered to that limit.\n"

var (
	// A value without a default is a comment with one word after its key.
	topLevelKey = regexp.MustCompile(`(?m)^(\w+):|^# (\w+): \w+$`)
	namedPage   = regexp.MustCompile(`docs/([\w-]+\.md)`)
)

// valuesPage makes a section of each paragraph of values.yaml. The paragraph's leading comment becomes its text.
func valuesPage(t *testing.T, values string) string {
	page := valuesIntroduction
	for paragraph := range strings.SplitSeq(strings.TrimSpace(values), "\n\n") {
		var keys []string
		for _, match := range topLevelKey.FindAllStringSubmatch(paragraph, -1) {
			keys = append(keys, match[1]+match[2])
		}
		require.NotEmpty(t, keys, "this paragraph of values.yaml has no top-level key; remove the empty line before it:\n%s", paragraph)
		start := topLevelKey.FindStringIndex(paragraph)[0]
		text := strings.ReplaceAll("\n"+paragraph[:start], "\n# ", "\n")
		text = strings.TrimSuffix(namedPage.ReplaceAllString(text, "[$1]($1)"), "\n")
		if text != "" {
			text += "\n"
		}
		page += fmt.Sprintf("\n## %s\n%s\n```yaml config\n%s\n```\n", strings.Join(keys, ", "), text, paragraph[start:])
	}
	return page
}

func TestThePageOfValuesIsCurrent(t *testing.T) {
	const path = "../docs/helm-values.md"
	values, err := os.ReadFile("chart/values.yaml")
	require.NoError(t, err)
	want := valuesPage(t, string(values))
	if *update {
		require.NoError(t, atomicfile.Write(path, []byte(want), 0o644))
	}
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, want, string(have), "run go generate ./install")
}
