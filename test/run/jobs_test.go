package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// testsRun returns the name of a test once for each job of the suite that runs it.
func testsRun(t *testing.T, suite string, p testPackage) (names []string) {
	jobs, err := planJobs(suite, []testPackage{p})
	require.NoError(t, err)

	for _, j := range jobs {
		chosen := parseSelection(t, j.args)
		names = append(names, slices.DeleteFunc(slices.Clone(p.tests), func(name string) bool { return !chosen.includes(name) })...)
	}
	return names
}

func TestEachTestOfASplitPackageRunsOnce(t *testing.T) {
	p := testPackage{name: "test/node"}
	for i := range 2*testsPerJob + 1 {
		p.tests = append(p.tests, fmt.Sprint("Test", i))
	}
	p.endToEnd = p.tests

	require.Len(t, endToEndJobs([]testPackage{p}), 3)
	require.Equal(t, p.tests, testsRun(t, suiteEndToEnd, p))
}

func TestNoJobRunsATestThatIsLeftOut(t *testing.T) {
	tests := []string{"TestA", "TestB1", "TestB2", "TestNew"}
	p := testPackage{name: "test/node", tests: tests, endToEnd: tests}

	listed, err := onlyListed("# a comment\n\ntest/node TestB*\ntest/node TestA # why\ntest/node TestB1", []testPackage{p})
	require.NoError(t, err)
	require.ElementsMatch(t, tests[:3], listed[0].endToEnd)
	require.Equal(t, tests[:3], testsRun(t, suiteEndToEnd, listed[0]))

	require.Empty(t, testsRun(t, suiteQuick, p))
	require.Equal(t, tests, testsRun(t, suiteEndToEnd, p))
	require.Equal(t, tests, testsRun(t, suiteAll, p))
}

func TestALineOfTheListMustNameATest(t *testing.T) {
	p := testPackage{name: "cli/cmd", tests: []string{"TestLab", "TestUnit"}, endToEnd: []string{"TestLab"}}
	for _, line := range []string{"cli/cmd TestRenamed", "cli/cmd TestUnit", "cli/cmd Test[", "cli/cmd", "cli/moved TestLab"} {
		_, err := onlyListed(line, []testPackage{p})
		require.ErrorContains(t, err, "ci.txt", line)
	}
}

func TestAPatternLinksOnlyThePackagesThatItMatches(t *testing.T) {
	packages := []testPackage{{name: "test/node", tests: []string{"TestRestart"}}, {name: "test/l7", tests: []string{"TestRedirect"}}}

	jobs, err := matchingJobs("Restart/under_load", packages)
	require.NoError(t, err)
	require.Equal(t, []string{modulePrefix + "test/node"}, parseSelection(t, jobs[0].args).packages)

	_, err = matchingJobs("Reboot", packages)
	require.ErrorContains(t, err, "no test matches")
}

func TestATestBesideTheCodeIsEndToEndIfItReachesALabOrAServer(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "x_test.go"), []byte(`package x
func FuzzParser(f *testing.F)  {}
func TestKernel(t *testing.T)  { testutils.Kernel(t) }
func TestLab(t *testing.T)     { box.Start(t) }
func TestServer(t *testing.T)  { startServer(t) }
func startServer(t *testing.T) { apiserver.Start(t) }
`), 0o600))

	p, err := readPackage(listedPackage{Dir: dir, ImportPath: modulePrefix + "cli/cmd", TestGoFiles: []string{"x_test.go"}})
	require.NoError(t, err)

	require.Equal(t, []string{"FuzzParser", "TestKernel"}, testsRun(t, suiteQuick, p))
	require.Equal(t, []string{"TestLab", "TestServer"}, testsRun(t, suiteEndToEnd, p))
}
