package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachTestOfASplitPackageRunsOnce(t *testing.T) {
	const pkg = modulePrefix + "test/node"
	var kernelTests []string
	for i := range 2*testsPerJob + 1 {
		kernelTests = append(kernelTests, fmt.Sprintf("%s.Test%d", pkg, i))
	}
	jobs := planJobs([]string{pkg}, kernelTests, nil)
	require.Len(t, jobs, 3)
	for _, test := range append(testsOf(pkg, kernelTests), "TestWithoutKernel") {
		runs := 0
		for _, j := range jobs {
			flag, pattern, _ := strings.Cut(j.args[0], "=")
			if regexp.MustCompile(pattern).MatchString(test) == (flag == "-run") {
				runs++
			}
		}
		require.Equal(t, 1, runs, test)
	}
}

func TestNoJobRunsATestThatIsLeftOut(t *testing.T) {
	const node, faults = modulePrefix + "test/node", modulePrefix + "test/faults"
	leftOut := []string{"TestB", "TestC"}
	kernelTests := withoutNames([]string{node + ".TestA", node + ".TestB", faults + ".TestC"}, leftOut)

	require.Equal(t, []job{
		{"packages without agents", []string{"-skip=^(TestB|TestC)$", faults}},
		{"test/node", []string{"-skip=^(TestB|TestC)$", node}},
	}, planJobs([]string{node, faults}, kernelTests, leftOut))
}
