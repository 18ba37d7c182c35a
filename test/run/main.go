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
	"sort"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/testutils/testmode"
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
	slow    map[string]string // lines by package; only its end tells whether they come from the cache
	output  map[string][]string
	failed  []string // packages and tests, in order of failing
	cached  int      // packages whose results came from Go's cache
}

var (
	race = flag.Bool("race", false, "run the tests with the race detector")
	// Tests with real agents wait for most of their time.
	parallel = flag.Int("parallel", min(runtime.NumCPU()+2, 8), "how many test processes run side by side")
	only     = flag.String("run", "", "run only the tests that match this pattern of go test")
	suite    = flag.String("suite", suiteAll, "which tests of the packages run: quick, e2e, ci or all")
	slow     = flag.Duration("slow", time.Minute, "print the time of each test that takes longer")
)

func main() {
	flag.Parse()
	patterns := flag.Args()
	if len(patterns) == 0 {
		patterns = []string{"./..."}
	}
	if err := run(patterns); err != nil {
		fmt.Fprintln(os.Stderr, "test/run:", err)
		os.Exit(1)
	}
}

func run(patterns []string) error {
	packages, err := listPackages(patterns)
	if err != nil {
		return err
	}
	jobs, err := planJobs(*suite, packages)
	if *only != "" {
		jobs, err = matchingJobs(*only, packages)
	}
	if err != nil {
		return err
	}

	res := &results{outcome: map[string]string{}, slow: map[string]string{}, output: map[string][]string{}}
	var callers []string
	var group errgroup.Group
	group.SetLimit(*parallel)
	for _, j := range jobs {
		callers = append(callers, j.kernelTests...)
		group.Go(func() error { return res.test(j) })
	}
	return report(res, callers, group.Wait())
}

// test runs the packages of a job and prints a line for each.
func (r *results) test(j job) error {
	timeout := "60m"
	if *race {
		timeout = "4h"
	}
	cmd := exec.Command("go", append([]string{"test", "-json", "-vet=off", "-timeout", timeout, fmt.Sprint("-race=", *race)}, j.args...)...)
	// A run is repeatable; the soak tries new seeds. A seed of the environment comes later, and wins.
	cmd.Env = append([]string{"RAPID_SEED=1"}, os.Environ()...)
	cmd.Env = append(cmd.Env, "WEIR_KERNEL_TESTS=1", testmode.KernelVariable())
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	begin := time.Now()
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
	if err := errors.Join(sc.Err(), cmd.Wait()); err != nil {
		return err
	}
	cpu := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	fmt.Printf("done %s: %.0fs, with %.0fs of CPU\n", j.name, time.Since(begin).Seconds(), cpu.Seconds())
	return nil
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
			if strings.Contains(strings.Join(r.output[key], ""), "\t(cached)") {
				r.cached++
			} else if e.Action != "skip" {
				fmt.Printf("%s%-4s %s %.1fs\n", r.slow[e.Package], e.Action, e.Package, e.Elapsed)
			}
			delete(r.slow, e.Package)
			if e.Action == "fail" {
				r.fail(key)
			}
			return
		}
		if !strings.Contains(e.Test, "/") {
			r.outcome[key] = e.Action
			if e.Elapsed > slow.Seconds() {
				r.slow[e.Package] += fmt.Sprintf("slow %s %.1fs\n", key, e.Elapsed)
			}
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

// report prints the closing lines. It repeats how each failure began, for logs that keep only their end.
func report(res *results, callers []string, waitErr error) error {
	for _, key := range res.failed {
		lines := res.output[key]
		fmt.Printf("failed: %s\n%s", key, strings.Join(lines[:min(len(lines), 8)], ""))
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
	if len(callers) > 0 {
		fmt.Printf("\nkernel tests: %d tests call testutils.Kernel, %d ran, %d did not\n", len(callers), len(ran), len(left))
	}
	if res.cached > 0 {
		fmt.Printf("the results of %d unchanged packages came from Go's cache; \"go clean -testcache\" clears it\n", res.cached)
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
