package cmd

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/pkg/util/spell"
)

// meantCommand returns what a user may have meant by a word that is no subcommand of c, or "". The very word elsewhere
// in the tree wins over a similar one: "weir up" means "weir lab up", not "weir ui".
func meantCommand(c *cobra.Command, word string) string {
	paths := map[string][]string{}
	collectCommandPaths(c.Root(), paths)
	if found := paths[word]; found != nil {
		return alternatives(found)
	}

	var siblings []string
	for _, sub := range c.Commands() {
		siblings = append(siblings, sub.Name())
	}
	if near := spell.Near(word, siblings); near != "" {
		return near
	}

	return alternatives(paths[spell.Near(word, slices.Sorted(maps.Keys(paths)))])
}

// collectCommandPaths adds the whole names of the commands below c, by their last word.
func collectCommandPaths(c *cobra.Command, paths map[string][]string) {
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			paths[sub.Name()] = append(paths[sub.Name()], sub.CommandPath())
			collectCommandPaths(sub, paths)
		}
	}
}

// alternatives returns "a, b or c".
func alternatives(words []string) string {
	last := len(words) - 1
	if last < 1 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:last], ", ") + " or " + words[last]
}
