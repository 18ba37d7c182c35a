package cmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

func (a *app) log() *cobra.Command {
	return group("log", "read the agent's log, and change its levels",
		&cobra.Command{Use: "show", Short: "print the newest 256 KiB of the running agent's log", Args: exactArgs(0), RunE: a.logShow},
		&cobra.Command{Use: "level [LEVELS]", Short: "print or change the log level of each module", Args: atMostArgs(1), RunE: a.logLevel,
			Long: "LEVELS is a list such as warn,policy=debug. The levels are debug, info, warn and error. " +
				"A level without a module applies to all other modules.\n\n" +
				"A change lasts until the agent restarts. The audit trail (msg=Change) is written at every level."})
}

func (a *app) logShow(c *cobra.Command, _ []string) error {
	log, err := a.agent().Log(c.Context())
	if err != nil {
		return err
	}
	return a.show(log.Lines, func() error {
		_, err := fmt.Fprintln(a.out, strings.Join(log.Lines, "\n"))
		return err
	})
}

func (a *app) logLevel(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		if err := a.agent().SetLogLevels(c.Context(), args[0]); err != nil {
			return err
		}
	}
	log, err := a.agent().Log(c.Context())
	if err != nil {
		return err
	}
	var lines [][]string
	for _, module := range slices.Sorted(maps.Keys(log.Levels)) {
		lines = append(lines, []string{module, log.Levels[module]})
	}
	return a.show(log.Levels, func() error { return a.rows("MODULE LEVEL", lines) })
}
