package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const modulePrefix = "github.com/weirnet/weir/"

// job is one call of "go test".
type job struct {
	name string
	args []string
}

// longest has the packages that start first, so that none of them is left alone at the end.
var longest = []string{
	"test/node", "test/twin", "test/cluster", "test/services", "test/l7", "test/encryption", "test/chained", "operator", "test/ops",
	"install", "cli/cmd", "cli/internal/mesh", "test/mesh", "test/egress",
}

// testsPerJob splits a package with more kernel tests into several processes. Within one process
// they cannot run side by side, because the leak check covers all of it.
const testsPerJob = 40

// planJobs returns one job for the packages without agents, and at least one for each other package.
// kernelTests has the form "package.Test". No job runs the tests whose names are in leftOut.
func planJobs(packages, kernelTests, leftOut []string) []job {
	rank := func(pkg string) int {
		return cmp.Or(slices.Index(longest, strings.TrimPrefix(pkg, modulePrefix))+1, len(longest)+1)
	}

	var jobs []job
	var withoutAgents []string
	for _, pkg := range slices.SortedStableFunc(slices.Values(packages), func(a, b string) int { return rank(a) - rank(b) }) {
		name := strings.TrimPrefix(pkg, modulePrefix)
		tests := testsOf(pkg, kernelTests)
		hasAgents := strings.HasPrefix(name, "test/") || slices.Contains(longest, name)
		if len(tests) == 0 || !hasAgents {
			withoutAgents = append(withoutAgents, pkg)
			continue
		}

		// The first part runs whatever the others do not, including the tests that need no kernel.
		others := tests[min(len(tests), testsPerJob):]
		jobs = append(jobs, job{name, []string{"-skip=" + anyOf(slices.Concat(others, leftOut)), pkg}})
		for part := range slices.Chunk(others, testsPerJob) {
			jobs = append(jobs, job{fmt.Sprintf("%s from %s", name, part[0]), []string{"-run=" + anyOf(part), pkg}})
		}
	}

	if len(withoutAgents) == 0 {
		return jobs
	}
	args := append([]string{"-skip=" + anyOf(leftOut)}, withoutAgents...)
	return slices.Insert(jobs, 0, job{"packages without agents", args})
}

// testsOf returns the names of those tests that belong to a package.
func testsOf(pkg string, tests []string) (names []string) {
	for _, test := range tests {
		if name, ok := strings.CutPrefix(test, pkg+"."); ok {
			names = append(names, name)
		}
	}
	return names
}

func anyOf(names []string) string { return "^(" + strings.Join(names, "|") + ")$" }
