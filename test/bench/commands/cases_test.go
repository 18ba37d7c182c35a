package main

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/cmd"
	"github.com/weirnet/weir/cli/ui"
)

func nameOf(c *cobra.Command) string { return strings.TrimPrefix(c.CommandPath(), "weir ") }

// leavesOf returns the commands that have none below them.
func leavesOf(c *cobra.Command) (names []string) {
	if !c.HasSubCommands() {
		return []string{nameOf(c)}
	}
	for _, child := range c.Commands() {
		names = append(names, leavesOf(child)...)
	}
	return names
}

func TestEachCommandAndRouteHasACaseOrAnExemption(t *testing.T) {
	root := cmd.Root()
	all := slices.Concat(leavesOf(root), (&ui.Page{}).Routes(), (&ui.Page{Folder: &ui.FolderView{}}).Routes())

	measured := map[string]bool{}
	for _, c := range cases {
		command, _, err := root.Find(strings.Fields(c.command))
		require.NoError(t, err, c)
		measured[nameOf(command)] = true
		if route, _, _ := strings.Cut(c.request, "?"); route != "" {
			require.Contains(t, all, route)
			measured[route] = true
		}
	}

	exempt := map[string]bool{}
	for _, group := range slices.Concat(slices.Collect(maps.Values(exemptions))...) {
		members := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !strings.HasPrefix(name+" ", group+" ") })
		require.NotEmpty(t, members, "the exemption %q names nothing", group)
		for _, name := range members {
			exempt[name] = true
		}
	}

	for _, name := range all {
		require.NotEqual(t, measured[name], exempt[name], "%q needs either a case or an exemption in cases.go", name)
	}
}

func TestTheWorstRowComesFirst(t *testing.T) {
	const start = 50 * time.Millisecond
	rowOf := func(name string, small, large cost) *row { return &row{name: name, costs: []cost{small, large}} }
	rows := []*row{
		rowOf("linear", cost{cpu: 150 * time.Millisecond, output: 10}, cost{cpu: 1050 * time.Millisecond, output: 100}),
		rowOf("large output", cost{cpu: 100 * time.Millisecond, output: 10}, cost{cpu: 2050 * time.Millisecond, output: 1000}),
		rowOf("quadratic", cost{cpu: 150 * time.Millisecond, output: 10}, cost{cpu: 4050 * time.Millisecond, output: 100}),
		rowOf("stopped", cost{cpu: time.Second, problem: stopped}, cost{}),
	}

	var table strings.Builder
	require.NoError(t, writeTable(&table, rows, []int{30, 300}, start))
	require.Equal(t, `CASE          30 WORKLOADS  300 WORKLOADS  MiB  GROWTH  REMARK
stopped       >1.00 s       -              0    -       stopped at the limit
quadratic     0.15 s        4.05 s         0    40      grows too fast
large output  0.10 s        2.05 s         0    40      the output grows 100 times
linear        0.15 s        1.05 s         0    10      -
`, table.String())
}
