package cmd

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write docs/settings.md and the flags of the chart again")

func settingsPage() string {
	var b strings.Builder
	b.WriteString("<!-- Written by go generate ./daemon/cmd from the flags. Do not edit. -->\n\n# Settings of the agent\n\n" + settingsHelp + "\n\n" +
		"The agent reads its settings when it starts, and refuses unknown ones. [Running a node](node.md) has an example.\n" +
		"Some settings can be [changed while it runs](operations.md#changing-settings).\n\n" +
		"| setting | default | meaning |\n| --- | --- | --- |\n")
	(&Config{}).flags().VisitAll(func(f *pflag.Flag) {
		value := machineDefaults[f.Name]
		if value == "" && f.DefValue != "" && f.DefValue != "[]" {
			value = "`" + f.DefValue + "`"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", f.Name, value, strings.ReplaceAll(f.Usage, "|", `\|`))
	})
	return b.String()
}

func TestTheSettingsPageIsCurrent(t *testing.T) {
	const path = "../../docs/settings.md"
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(settingsPage()), 0o644))
	}
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, settingsPage(), string(have), "run go generate ./daemon/cmd")
}
