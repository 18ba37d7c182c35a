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
	jobs := planJobs([]string{pkg}, kernelTests)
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
