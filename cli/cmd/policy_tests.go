package cmd

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/casefile"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/testfile"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/whytext"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/util/spell"
)

// testRun is one run of "weir policy test".
type testRun struct {
	offline
	junit, tap string
	kernel     bool
	bpffs      string

	judge    kernelJudge // with --kernel
	unjudged string      // ends the last line if the kernel could not check a part of an expectation
	report   testfile.Report
	results  testResults
	cases    bool // a file of policy cases was among the paths

	ambient []source.Problem // printed after the results
}

// testResults is the answer as JSON.
type testResults struct {
	Passed  int          `json:"passed"`
	Failed  int          `json:"failed"`
	Results []testResult `json:"results"`
}

// testResult is one expectation or policy case.
type testResult struct {
	Test         string            `json:"test"`
	Name         string            `json:"name"`
	Place        string            `json:"place"`
	Passed       bool              `json:"passed"`
	Problem      string            `json:"problem,omitempty"`
	Explanations []gen.Explanation `json:"explanations,omitempty"` // of an expectation that failed
	Cells        []string          `json:"cells,omitempty"`        // of a policy case that failed

	result target.Result // from which the Explanations were made
}

func (a *app) policyTest() *cobra.Command {
	r := &testRun{}
	c := r.flags(&cobra.Command{Use: "test PATH...", Short: "run the policy tests of a directory, without an agent", Args: atLeastArgs(1),
		Long: "PATH is a directory with policies and tests, one file of tests in it, or a file of policy cases (netpol-cases/1, also with " +
			"gzip). Tests are objects of kind PolicyTest, usually in files NAME_test.yaml.\n\n" +
			"The command explains each expectation that fails. A pipe and -o table also list the others. The exit code is 1 if one fails, " +
			"and 2 if there is no test.\n\n" +
			"With --kernel, the real programs in the kernel must give the same verdict and rule. Policy cases are then checked only there." + "\n\n" +
			"apiVersion: weir.net/v1\nkind: PolicyTest\nmetadata: {name: shop}\n" +
			"namespaces: [{name: lab, labels: {team: lab}}]            # in addition to those of PATH\n" +
			"pods: [{namespace: lab, name: probe, labels: {app: probe}, ports: [{name: http, port: 80}]}]\n" +
			"outside: [{name: visitor, addresses: [203.0.113.99]}]\n" +
			"expect:\n" +
			"  - {from: shop/frontend, to: shop/api, port: http, verdict: allow}\n" +
			"  - {from: [lab/probe, visitor], to: shop/db, port: [5432, 7946/UDP], verdict: deny,\n     rule: NetworkPolicy shop/db}\n\n" +
			"from and to take the same names as \"weir policy explain\". For a Service, an Ingress, a CIDR or world, the expectation must " +
			"hold for every backend and address.\n\n" +
			"rule is optional. It names the policy that must decide at one end, as KIND NAMESPACE/NAME, perhaps followed by " +
			"SECTION[INDEX]. It may also be \"default deny\" or \"not isolated\". family (IPv4 or IPv6) is optional too.\n\n" +
			"A test with a mistake counts as failed. https://weirnet.github.io/weir/testing/#the-test explains tests step by step." + "\n\n" +
			offlineHelp,
		Example: "  weir policy test examples/shop\n  weir policy test examples/shop --junit report.xml",
		RunE:    func(c *cobra.Command, args []string) error { return a.runTests(c.Context(), r, args) }})
	c.Flags().BoolVar(&r.kernel, "kernel", false, "also check with the programs in the kernel (root), except for requests and DNS names; no interface is touched and no packet leaves")
	c.Flags().StringVar(&r.bpffs, "bpffs", "/sys/fs/bpf", "with --kernel: a mounted bpffs")
	c.Flags().StringVar(&r.junit, "junit", "", "also write the results as JUnit XML to this file; with - print only that, to the standard output")
	c.Flags().StringVar(&r.tap, "tap", "", "also write the results as TAP to this file; with - print only that, to the standard output")
	return r.peerFlags(c)
}

func (a *app) runTests(ctx context.Context, r *testRun, paths []string) (err error) {
	if r.junit == "-" && r.tap == "-" {
		return usageError{"--junit - and --tap - exclude each other; give one of them a file"}
	}
	r.report = newReport()
	r.results.Results = []testResult{}
	if r.kernel {
		done, failed := r.openKernel()
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, done()) }()
	}
	allEmpty := workspace.RefuseEmpty(paths...) != nil
	for _, path := range paths {
		if !allEmpty && workspace.RefuseEmpty(path) != nil {
			r.warn(source.Problem{File: path, Warning: true, Text: "is empty; check the command that wrote it"})
		} else if err := r.path(ctx, path); err != nil {
			r.failedSuite(filepath.Base(path), path, err) // a report of an earlier run must not stay
			return errors.Join(err, a.writeReport(r.junit, r.report.JUnit), a.writeReport(r.tap, r.report.TAP))
		}
	}
	defer r.warn(r.ambient...)
	r.results.Passed, r.results.Failed = r.report.Count()
	err = errors.Join(a.writeReport(r.junit, r.report.JUnit), a.writeReport(r.tap, r.report.TAP))
	if err == nil && r.junit != "-" && r.tap != "-" {
		err = a.show(r.results, func() error { return a.writeResults(r) })
	}
	if err == nil && r.results.Failed > 0 {
		return errNo
	}
	return err
}

// newReport starts a report of tests.
func newReport() testfile.Report {
	host, err := os.Hostname()
	if err != nil {
		host = "localhost"
	}
	return testfile.Report{Started: time.Now(), Host: host}
}

// path runs what one path holds.
func (r *testRun) path(ctx context.Context, path string) error {
	if err := workspace.RefuseEmpty(path); err != nil {
		return err
	}
	if set, err := readCases(path); err != nil || set != nil {
		if err == nil {
			r.cases = true
			r.play(ctx, path, set)
		}
		return err
	}
	f, err := r.readTests(path)
	if err != nil {
		return err
	}
	if err := workspace.RequireRead(f.Gaps); err != nil {
		return err
	}
	r.warn(workspace.AddressWarning(f, "", "")...)
	r.ambient = append(r.ambient, workspace.AmbientWarning(f.Path, f.Sketch)...)
	if len(f.Tests)+len(f.Broken) == 0 {
		return fmt.Errorf("%s holds no test; write one of kind PolicyTest (weir policy test --help has an example), or, if the tests are elsewhere, run: weir policy test TESTS --context app=%[1]s", path)
	}
	return r.folder(ctx, f)
}

// readTests reads a file of tests together with its folder.
func (r *testRun) readTests(path string) (*folder.Folder, error) {
	options, err := r.worldOptions()
	if err != nil {
		return nil, err
	}

	dir := path
	if !workspace.IsFolder(path) && !folder.IsStream(path) {
		dir = filepath.Dir(path)
	}
	side, err := workspace.Open(options, dir)
	if err != nil {
		return nil, err
	}
	return side.ReadTests(path)
}

// folder runs the tests of a folder.
func (r *testRun) folder(ctx context.Context, f *folder.Folder) error {
	for _, b := range f.Broken {
		r.failedSuite(filepath.Base(b.Path), b.Path, b.Err)
	}

	var recheck testfile.Recheck
	if r.judge != nil {
		recheck = func(t *testfile.File, c *simulate.Cluster, asked []testfile.Asked) error {
			if err := r.judge.Take(ctx, c); err != nil {
				return fmt.Errorf("%s: filling the kernel's maps: %w", t.Path, err)
			}
			for i, one := range asked {
				if one.Passed() {
					asked[i].Problem = r.askKernel(c, one.Result.Answers)
				}
			}
			return nil
		}
	}
	outcomes, err := testfile.RunAll(f.Tests, f.Sketch, recheck)
	if err != nil {
		return err
	}

	for _, o := range outcomes {
		if o.Err != nil {
			r.failedSuite(o.Suite.Name, o.Suite.Path, o.Err)
			continue
		}
		for i, one := range o.Asked {
			r.add(o.Suite.Name, o.Suite.Cases[i], func(res *testResult) {
				res.Explanations = explanations(one.Result, whytext.JSON)
				res.result = one.Result
			})
		}
		r.report.Suites = append(r.report.Suites, o.Suite)
	}
	return nil
}

// add records a case of a test in the results; more adds the details of a failure.
func (r *testRun) add(test string, c testfile.Case, more func(*testResult)) {
	result := testResult{Test: test, Name: c.Name, Place: c.Place, Passed: c.Problem == "", Problem: c.Problem}
	if !result.Passed {
		more(&result)
	}
	r.results.Results = append(r.results.Results, result)
}

func (r *testRun) failedSuite(name, path string, err error) {
	s := testfile.Broken(name, path, err)
	r.report.Suites = append(r.report.Suites, s)
	r.results.Results = append(r.results.Results, testResult{Test: name, Name: s.Cases[0].Name, Place: path, Problem: err.Error()})
}

// readCases reads a file of policy cases; nil for any other path.
func readCases(path string) (*casefile.Set, error) {
	text, err := manifest.ReadFile(path)
	if err != nil {
		return nil, nil //nolint:nilerr // a folder or a pipe, or reported where it is read as YAML
	}
	if z, err := gzip.NewReader(bytes.NewReader(text)); err == nil {
		if text, err = manifest.ReadAll(z, manifest.MaxOfflineBytes); err != nil {
			return nil, fmt.Errorf("reading %s: %w", path, err)
		}
	}
	var head struct {
		Format *string `json:"format"`
	}
	if json.Unmarshal(text, &head) != nil || head.Format == nil {
		return nil, nil
	}
	set, err := casefile.Read(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return set, nil
}

// play runs every case of a file; each is one case of the suite.
func (r *testRun) play(ctx context.Context, path string, set *casefile.Set) {
	start := time.Now()
	suite := testfile.Suite{Name: filepath.Base(path), Path: path}
	for _, c := range set.Cases {
		_, wrong, err := set.Play(c, r.parsed.ClusterName.Value, r.by(ctx))
		one := testfile.Case{Name: c.ID, Place: c.Title, Broken: err != nil}
		var cells []string
		for _, w := range wrong {
			cells = append(cells, w.String())
		}
		if err != nil {
			cells = append(cells, err.Error())
		}
		if len(cells) > 0 {
			one.Problem = fmt.Sprintf("%d cells differ", len(wrong))
			if err != nil {
				one.Problem, _, _ = strings.Cut(err.Error(), "\n")
			}
			one.Detail = strings.Join(cells, "\n")
		}
		suite.Cases = append(suite.Cases, one)
		r.add(suite.Name, one, func(res *testResult) { res.Cells = cells })
	}
	suite.Took = time.Since(start)
	r.report.Suites = append(r.report.Suites, suite)
}

// writeReport writes one form of the report to a file, if there is a name.
func (a *app) writeReport(name string, write func(io.Writer) error) error {
	switch name {
	case "":
		return nil
	case "-":
		return write(a.out)
	}
	var b bytes.Buffer
	if err := write(&b); err != nil {
		return err
	}
	// Written in place: the name may be a link, a pipe or a device.
	if err := os.WriteFile(name, b.Bytes(), 0o644); err != nil {
		return fmt.Errorf("writing the report: %w", err)
	}
	return nil
}

// writeResults prints the counts, and every failure in full. A pipe first gets a line per expectation, and so does -o table.
func (a *app) writeResults(r *testRun) error {
	if a.width == 0 || r.command.Flags().Changed("output") {
		if err := a.listExpectations(r); err != nil {
			return err
		}
	}

	var failures strings.Builder
	for _, res := range r.results.Results {
		if !res.Passed {
			detail := a.failureText(res.Problem, res.result)
			if len(res.Cells) > 0 {
				detail = strings.Join(res.Cells, "\n")
			}
			fmt.Fprintf(&failures, "\n%s: %s\n%s\n", res.Place, res.Name, indented(detail))
		}
	}

	what := "expectation"
	if r.cases {
		what = "case"
	}
	result := fmt.Sprintf("%s passed, %d failed", spell.Count(r.results.Passed, what), r.results.Failed)
	if r.kernel && !r.cases {
		result += "\nthe expectations were also checked with the programs in the kernel" + r.unjudged
	}
	return a.printResult(result, failures.String())
}

// listExpectations prints a line for each. Of policy cases only those that failed have one.
func (a *app) listExpectations(r *testRun) error {
	var lines [][]string
	for _, s := range r.report.Suites {
		for _, c := range s.Cases {
			switch {
			case c.Problem != "":
				lines = append(lines, []string{"FAILED", s.Name, c.Name, c.Place})
			case !r.cases:
				lines = append(lines, []string{"passed", s.Name, c.Name, c.Place})
			}
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return a.rows("RESULT TEST EXPECTATION PLACE", lines)
}
