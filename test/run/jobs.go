package main

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

const (
	suiteQuick    = "quick" // "make test"
	suiteEndToEnd = "e2e"   // "make e2e": the other tests
	suiteCI       = "ci"    // "make e2e-ci": those of them that ci.txt lists
	suiteAll      = "all"
)

// job is one call of "go test".
type job struct {
	name        string
	args        []string
	kernelTests []string // "package.Test" of those that it must run
}

// longest has the packages that start first, so that none of them is left alone at the end.
var longest = []string{
	"test/twin", "test/compat", "test/services", "test/cluster", "test/node", "test/l7", "test/encryption", "test/egress", "test/mesh",
	"test/apisource", "test/chained", "operator", "test/ops", "install", "test/docs", "test/hubble", "test/laptop", "test/formats",
	"test/conntrack", "test/hostpolicy", "test/run", "test/routes", "test/scale", "test/drift", "test/addresses",
}

// longestQuick is the same for the quick suite.
var longestQuick = []string{"bpf", "test/cases", "test/box", "cli/cmd"}

func longestFirst(packages []testPackage, longest []string) []testPackage {
	rank := func(p testPackage) int { return cmp.Or(slices.Index(longest, p.name)+1, len(longest)+1) }
	return slices.SortedStableFunc(slices.Values(packages), func(a, b testPackage) int { return rank(a) - rank(b) })
}

// testsPerJob splits a package with more end-to-end tests into several processes. Within one process
// they cannot run side by side, because the leak check covers all of it.
const testsPerJob = 40

// planJobs returns the jobs of a suite in the order in which they start.
func planJobs(suite string, packages []testPackage) ([]job, error) {
	switch suite {
	case suiteQuick:
		return quickJobs(packages), nil
	case suiteEndToEnd:
		return endToEndJobs(packages), nil
	case suiteCI:
		listed, err := onlyListed(ciList, packages)
		return endToEndJobs(listed), err
	case suiteAll:
		return append(quickJobs(packages), endToEndJobs(packages)...), nil
	}
	return nil, fmt.Errorf("no suite is named %q; give quick, e2e, ci or all", suite)
}

// quickJobs returns at most one job, so that what several packages import is compiled once. Go caches its results.
func quickJobs(packages []testPackage) []job {
	var paths, skipped, kernelTests []string
	for _, p := range longestFirst(packages, longestQuick) {
		tests := without(p.tests, p.endToEnd)
		if len(tests) > 0 {
			paths = append(paths, modulePrefix+p.name)
			skipped = append(skipped, p.endToEnd...)
			kernelTests = append(kernelTests, p.kernelTestsAmong(tests)...)
		}
	}
	if len(paths) == 0 {
		return nil
	}

	// One more package than cores uses the time in which a test waits.
	// Compiling and linking take much of the rest, and are faster with more memory.
	flags := []string{fmt.Sprint("-p=", runtime.NumCPU()+1), "-toolexec=env GOGC=400", "-skip=" + anyOf(skipped)}
	return []job{{"quick tests", append(flags, paths...), kernelTests}}
}

// endToEndJobs returns jobs whose results are never cached, because they depend on many other programs.
func endToEndJobs(packages []testPackage) []job {
	var jobs []job
	for _, p := range longestFirst(packages, longest) {
		for part := range slices.Chunk(p.endToEnd, testsPerJob) {
			name := p.name
			if len(part) < len(p.endToEnd) {
				name += " from " + part[0]
			}

			args := []string{"-count=1", "-p=1", "-run=" + anyOf(part), modulePrefix + p.name}
			jobs = append(jobs, job{name, args, p.kernelTestsAmong(part)})
		}
	}
	return jobs
}

// matchingJobs returns one job for a pattern of "go test -run", whatever the suites of its tests.
// It has only the packages with such a test, because linking all the others takes minutes.
func matchingJobs(pattern string, packages []testPackage) ([]job, error) {
	topLevel, _, _ := strings.Cut(pattern, "/")
	wanted, err := regexp.Compile(topLevel)
	if err != nil {
		return nil, fmt.Errorf("the pattern of tests: %w", err)
	}

	var paths []string
	for _, p := range packages {
		if slices.ContainsFunc(p.tests, wanted.MatchString) {
			paths = append(paths, modulePrefix+p.name)
		}
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("no test matches %q; check the pattern and the subject", pattern)
	}
	return []job{{name: pattern, args: append([]string{"-count=1", "-p=1", "-run=" + pattern}, paths...)}}, nil
}

func without(names, unwanted []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(unwanted, name) })
}

func anyOf(names []string) string { return "^(" + strings.Join(names, "|") + ")$" }
