package cmd

import "github.com/spf13/cobra"

// aloneFlag adds --alone to a command that has the flags of input.
func (in *input) aloneFlag(c *cobra.Command) *cobra.Command {
	defer groupFlags(c.Flags(), repoFlagGroup)()
	c.Flags().BoolVar(&in.parsed.Alone, "alone", false, "render each policy of a chart, even if the chart fails or switches it off")
	return c
}
