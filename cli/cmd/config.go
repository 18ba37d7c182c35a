package cmd

import (
	"maps"
	"slices"

	"github.com/spf13/cobra"
)

func (a *app) config() *cobra.Command {
	return group("config", "read and change the settings of the running agent",
		&cobra.Command{Use: "list", Short: "print all settings in force", Args: exactArgs(0), RunE: a.configList},
		&cobra.Command{Use: "set NAME VALUE", Short: "change deny-response or service-cidrs without a restart", Args: exactArgs(2), RunE: a.configSet,
			Example: "  weir config set deny-response reject --live --node worker-1   # (needs a cluster)",
			Long: "The change applies within a moment. It survives restarts and reboots, " +
				"until the agent is started with another value for this setting. If VALUE is a list, separate its items with commas."})
}

func (a *app) configList(c *cobra.Command, _ []string) error {
	values, err := a.agent().Settings(c.Context())
	if err != nil {
		return err
	}
	var lines [][]string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		lines = append(lines, []string{name, values[name]})
	}
	return a.show(values, func() error { return a.rows("NAME VALUE", lines) })
}

func (a *app) configSet(c *cobra.Command, args []string) error {
	return a.agent().ChangeSettings(c.Context(), map[string]string{args[0]: args[1]})
}
