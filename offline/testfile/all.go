package testfile

import (
	"fmt"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/target"
)

// Outcome is a test that was run.
type Outcome struct {
	Suite Suite
	Asked []Asked // one for each case; those that passed have no Result
	Err   error   // the test does not fit the world, so Suite is Broken
}

// Recheck judges the answers of a test again, and may set their problems.
type Recheck func(test *File, c *simulate.Cluster, asked []Asked) error

// RunAll runs tests on all cores, and returns their outcomes in the same order. Those that add the same to the world
// share one cluster. recheck may be nil; it is called for one test at a time, and its error ends the run.
func RunAll(tests []*File, s simulate.Sketch, recheck Recheck) ([]Outcome, error) {
	var group errgroup.Group
	group.SetLimit(runtime.GOMAXPROCS(0))
	if recheck != nil {
		group.SetLimit(1)
	}

	outcomes := make([]Outcome, len(tests))
	for _, alike := range byAdditions(tests) {
		group.Go(func() error {
			start := time.Now()
			c, err := tests[alike[0]].cluster(s)
			for _, i := range alike {
				test := tests[i]
				if err != nil {
					outcomes[i] = Outcome{Suite: Broken(test.Name, test.Path, err), Err: err}
					continue
				}

				asked := test.ask(c)
				if recheck != nil {
					if err := recheck(test, c, asked); err != nil {
						return err
					}
				}
				outcomes[i] = test.outcome(asked, time.Since(start))
				start = time.Now()
			}
			return nil
		})
	}
	return outcomes, group.Wait()
}

// byAdditions returns the indexes of the tests, grouped by what these add to the world.
func byAdditions(tests []*File) (groups [][]int) {
	numbers := map[string]int{}
	for i, t := range tests {
		key := fmt.Sprintf("%#v", []any{t.Namespaces, t.Pods, t.Hosts, t.Names})
		if _, known := numbers[key]; !known {
			numbers[key] = len(groups)
			groups = append(groups, nil)
		}
		groups[numbers[key]] = append(groups[numbers[key]], i)
	}
	return groups
}

// outcome drops the answers that passed, because each would keep its cluster's index in memory.
func (f *File) outcome(asked []Asked, took time.Duration) Outcome {
	suite := Suite{Name: f.Name, Path: f.Path, Took: took}
	for i, a := range asked {
		suite.Cases = append(suite.Cases, a.Case(f.Path))
		if a.Passed() {
			asked[i].Result = target.Result{}
		}
	}
	return Outcome{Suite: suite, Asked: asked}
}
