package main

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestEveryTestRunsInCIOrInAPartOfTheSoak(t *testing.T) {
	testutils.Needs(t, testutils.Tool("make"))
	t.Chdir("../..")

	soak := strings.Fields(output(t, "make", "soak-parts"))
	run := map[string]bool{}
	for _, args := range slices.Concat(callsOfRunner(t, targetsOfCI(t)), callsOfRunner(t, soak), callsOfTheSoak(t, soak), callsInGuests(t)) {
		for _, test := range selectedTests(t, args) {
			run[test] = true
		}
	}

	for _, test := range testsWithAnyTags(t) {
		assert.True(t, run[test], "%s runs neither in CI nor in a target of SOAK_PARTS", test)
	}
}

func TestCIRunsATestOfEachSubject(t *testing.T) {
	testutils.Needs(t, testutils.Tool("make"))
	t.Chdir("../..")

	covered := map[string]bool{}
	for _, args := range callsOfRunner(t, targetsOfCI(t)) {
		for _, name := range parseSelection(t, args).packages {
			covered[subjectOf(strings.TrimPrefix(name, modulePrefix))] = true
		}
	}

	packages, err := listPackages([]string{"./test/..."})
	require.NoError(t, err)
	for _, p := range packages {
		subject := subjectOf(p.name)
		assert.True(t, covered[subject] || subject == "kube", "add a test of test/%s to test/run/ci.txt", subject) // kube has the day
	}
}

// subjectOf returns the directory below test/ that has a package; empty: it lies beside the code.
func subjectOf(name string) string {
	below, isBelow := strings.CutPrefix(name, "test/")
	if !isBelow {
		return ""
	}
	subject, _, _ := strings.Cut(below, "/")
	return subject
}

// testsWithAnyTags returns "folder.Test" for each test of the checkout, whatever its build tags and its module.
func testsWithAnyTags(t *testing.T) (tests []string) {
	// The two modules only wrap upstream suites, which tests of test/kube start as programs.
	files := output(t, "git", "ls-files", "--cached", "--others", "--exclude-standard",
		"*_test.go", ":!*/testdata/*", ":!test/kube/upstream", ":!test/kube/mcs")

	for _, file := range strings.Fields(files) {
		functions := callGraph{}
		if err := functions.add(file); !os.IsNotExist(err) { // git still lists a deleted file
			require.NoError(t, err)
		}
		for name := range functions {
			if isTest(name) {
				tests = append(tests, filepath.Dir(file)+"."+name)
			}
		}
	}

	require.Contains(t, tests, "test/run."+t.Name())
	return tests
}

// targetsOfCI returns the targets of make that CI calls.
func targetsOfCI(t *testing.T) (targets []string) {
	for _, match := range matches(t, `(?m)\bpart make ([\w-]+)`, ".ci/run") {
		targets = append(targets, match[1])
	}
	return targets
}

// callsOfRunner returns the arguments of "go test" for the suites of this runner that some targets call.
func callsOfRunner(t *testing.T, targets []string) (calls [][]string) {
	packages, err := listPackages([]string{"./..."})
	require.NoError(t, err)

	recipes := output(t, "make", append([]string{"--dry-run"}, targets...)...)
	for _, suite := range regexp.MustCompile(`\./test/run .*-suite=(\w+)\n`).FindAllStringSubmatch(recipes, -1) {
		jobs, err := planJobs(suite[1], packages)
		require.NoError(t, err)
		for _, j := range jobs {
			calls = append(calls, j.args)
		}
	}
	return calls
}

// recordingGo stands in for the go command. It writes the arguments of each run of tests into a file beside itself.
const recordingGo = `#!/bin/bash
[[ $1 == test && $* != *" -list "* ]] || exec go "$@"
printf '%s\n' "${@:2}" >"$(mktemp "$0.XXXXXX")"
`

// callsOfTheSoak lets make and the shell say which arguments the parts of the soak give to "go test".
func callsOfTheSoak(t *testing.T, parts []string) (calls [][]string) {
	recorder := filepath.Join(t.TempDir(), "go")
	require.NoError(t, os.WriteFile(recorder, []byte(recordingGo), 0o700))

	recipes := output(t, "make", slices.Concat(parts, []string{"--dry-run", "GO=" + recorder, "L7_SERVERS="})...)
	for line := range strings.Lines(strings.ReplaceAll(recipes, "\\\n", "")) {
		if strings.Contains(line, recorder+" test ") {
			output(t, "bash", "-c", line)
		}
	}

	records, err := filepath.Glob(recorder + ".*")
	require.NoError(t, err)
	for _, record := range records {
		args, err := os.ReadFile(record)
		require.NoError(t, err)
		calls = append(calls, strings.Split(strings.TrimSuffix(string(args), "\n"), "\n"))
	}
	return calls
}

// callsInGuests returns the tests that those of test/machines compile and start in their guests.
func callsInGuests(t *testing.T) (calls [][]string) {
	for _, call := range matches(t, `runInside\(t, "(\S+)", .*-test\.run="?([\w^|]*)`, "test/machines/*_test.go") {
		calls = append(calls, []string{"-tags=machines", "-run=" + call[2], "./" + call[1]})
	}
	return calls
}

// selectedTests returns "folder.Test" for the tests that "go test" runs with these arguments.
func selectedTests(t *testing.T, args []string) (tests []string) {
	chosen := parseSelection(t, args)
	packages, err := listPackages(append([]string{"-tags=" + chosen.tags}, chosen.packages...))
	require.NoError(t, err)

	for _, p := range packages {
		for _, name := range p.tests {
			if chosen.includes(name) {
				tests = append(tests, p.name+"."+name)
			}
		}
	}

	assert.NotEmpty(t, tests, "go test %q selects nothing", args)
	return tests
}

// selection has those arguments of "go test" that choose tests.
type selection struct {
	tags      string
	packages  []string
	run, skip *regexp.Regexp
}

func (s selection) includes(test string) bool {
	return s.run.MatchString(test) && !s.skip.MatchString(test)
}

func parseSelection(t *testing.T, args []string) selection {
	if end := slices.Index(args, "-args"); end >= 0 {
		args = args[:end]
	}

	flags := flag.NewFlagSet("go test", flag.ContinueOnError)
	tags := flags.String("tags", "", "")
	run := flags.String("run", "", "")
	skip := flags.String("skip", "^$", "")
	flags.Bool("v", false, "")
	flags.Bool("race", false, "")
	for _, ignored := range []string{"count", "p", "parallel", "timeout", "toolexec", "vet"} {
		flags.String(ignored, "", "")
	}
	require.NoError(t, flags.Parse(args))

	topLevel, _, _ := strings.Cut(*run, "/")
	return selection{tags: *tags, packages: flags.Args(), run: regexp.MustCompile(topLevel), skip: regexp.MustCompile(*skip)}
}

// matches returns the groups of each match in the files that a pattern of paths names.
func matches(t *testing.T, pattern, paths string) (found [][]string) {
	files, err := filepath.Glob(paths)
	require.NoError(t, err)

	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		found = append(found, regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)...)
	}
	return found
}

// output runs a command without the variables by which "make e2e" has chosen this test.
func output(t *testing.T, name string, args ...string) string {
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Env = append(os.Environ(), "MAKEFLAGS=", "MAKELEVEL=", "SUBJECT=", "RUN=")
	cmd.Stderr = t.Output()

	out, err := cmd.Output()
	require.NoError(t, err, "%s %q", name, args)
	return string(out)
}
