package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sort"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
)

// event is a line of "go test -json" (go doc test2json).
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

// results counts the top-level tests and keeps the output of what may fail.
type results struct {
	mu      sync.Mutex
	outcome map[string]string // "package.Test" to pass, fail or skip
	output  map[string][]string
	failed  []string // packages and tests, in order of failing
}

var (
	race   = flag.Bool("race", false, "run the tests with the race detector")
	noRoot = flag.Bool("no-root", false, "leave out the kernel tests, and let a test skip if a tool is missing")
)

func main() {
	flag.Parse()
	patterns := flag.Args()
	if len(patterns) == 0 {
		patterns = []string{"./..."}
	}
	if err := run(patterns); err != nil {
		fmt.Fprintln(os.Stderr, "make test:", err)
		os.Exit(1)
	}
}

func run(patterns []string) error {
	callers, err := kernelTests(patterns)
	if err != nil {
		return err
	}
	packages, err := exec.Command("go", append([]string{"list"}, patterns...)...).Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}
	res := &results{outcome: map[string]string{}, output: map[string][]string{}}
	var group errgroup.Group
	if *noRoot {
		group.SetLimit(runtime.NumCPU())
		for p := range strings.FieldsSeq(string(packages)) {
			group.Go(func() error { return res.test("0", []string{skipFlag(p, callers), p}) })
		}
		return report(res, nil, group.Wait())
	}
	// Tests with real agents wait half of their time. So the packages run in two groups of about
	// equal length, side by side; that of test/node, which cannot be split, has the higher priority.
	byNiceness := map[string][]string{}
	for p := range strings.FieldsSeq(string(packages)) {
		niceness := "5"
		if _, name, _ := strings.Cut(p, "/test/"); slices.Contains([]string{"node", "ops", "projects", "compat", "cluster"}, name) {
			niceness = "0"
		}
		byNiceness[niceness] = append(byNiceness[niceness], p)
	}
	for niceness, packages := range byNiceness {
		group.Go(func() error { return res.test(niceness, packages) })
	}
	return report(res, callers, group.Wait())
}

// skipFlag returns the flag of "go test" that leaves out those of the tests that belong to a package.
func skipFlag(pkg string, tests []string) string {
	var names []string
	for _, test := range tests {
		if name, ok := strings.CutPrefix(test, pkg+"."); ok {
			names = append(names, name)
		}
	}
	return "-skip=^(" + strings.Join(names, "|") + ")$"
}

// test runs the packages one after the other and prints a line for each.
func (r *results) test(niceness string, packages []string) error {
	timeout := "60m"
	if *race {
		timeout = "4h"
	}
	cmd := exec.Command("nice", append([]string{"-n", niceness, "go", "test", "-json", "-count=1", "-p", "1", "-timeout", timeout, fmt.Sprint("-race=", *race)}, packages...)...)
	// A run is repeatable; the soak tries new seeds. A seed of the environment comes later, and wins.
	cmd.Env = append([]string{"RAPID_SEED=1"}, os.Environ()...)
	if !*noRoot {
		cmd.Env = append(cmd.Env, "WEIR_KERNEL_TESTS=1")
	}
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("starting go test: %w", err)
	}
	sc := bufio.NewScanner(out)
	sc.Buffer(make([]byte, 1<<20), 16<<20)
	for sc.Scan() {
		var e event
		if json.Unmarshal(sc.Bytes(), &e) != nil {
			fmt.Println(sc.Text()) // build errors come as plain text
			continue
		}
		r.add(e)
	}
	return errors.Join(sc.Err(), cmd.Wait())
}

func (r *results) add(e event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := e.Package + "." + e.Test
	switch e.Action {
	case "output", "build-output":
		r.output[key] = append(r.output[key], e.Output)
		if e.Action == "build-output" {
			fmt.Print(e.Output)
		}
	case "pass", "fail", "skip":
		if e.Test == "" {
			if e.Action != "skip" {
				fmt.Printf("%-4s %s %.1fs\n", e.Action, e.Package, e.Elapsed)
			}
			if e.Action == "fail" {
				r.fail(key)
			}
			return
		}
		if !strings.Contains(e.Test, "/") {
			r.outcome[key] = e.Action
		}
		if e.Action == "fail" {
			r.fail(key)
		} else {
			delete(r.output, key)
		}
	}
}

// fail prints the output of a failed package or test at once.
func (r *results) fail(key string) {
	r.failed = append(r.failed, key)
	fmt.Printf("\n--- output of %s\n%s", key, strings.Join(r.output[key], ""))
}

// report prints the names of the failures and the closing lines.
func report(res *results, callers []string, waitErr error) error {
	for _, key := range res.failed {
		fmt.Println("failed:", key)
	}
	var passed, failed, skipped int
	for _, o := range res.outcome {
		switch o {
		case "pass":
			passed++
		case "fail":
			failed++
		case "skip":
			skipped++
		}
	}
	var ran, left []string
	for _, c := range callers {
		if o := res.outcome[c]; o == "pass" || o == "fail" {
			ran = append(ran, c)
		} else {
			left = append(left, c)
		}
	}
	sort.Strings(left)
	for _, c := range left {
		fmt.Printf("kernel test not run: %s\n", c)
	}
	if !*noRoot {
		fmt.Printf("\nkernel tests: %d tests call testutils.Kernel, %d ran, %d did not\n", len(callers), len(ran), len(left))
	}
	fmt.Printf("%d passed, %d failed, %d skipped\n", passed, failed, skipped)
	switch {
	case failed > 0 || waitErr != nil:
		return fmt.Errorf("tests failed; their output is above (%v)", waitErr)
	case len(left) > 0:
		return fmt.Errorf("%d kernel tests did not run; run as root on a kernel with BPF, and see the lines above", len(left))
	case passed == 0:
		return fmt.Errorf("no test ran")
	}
	return nil
}
