//go:build kube

package kube

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

type check struct {
	name string
	run  func(*day) error
}

// checks run in this order at the end of the day, while the traffic goes on.
var checks = []check{
	{"short connections exceed twice the table's size", (*day).checkTurnover},
	{"idle connections still work", (*day).checkIdle},
	{"no warning remains", (*day).checkWarnings},
	{"no pod of node1 has crashed", (*day).checkRestarts},
	{"pods keep their addresses in a reboot", func(d *day) error { return errors.Join(d.moved...) }},
	{"a postStart hook reaches its database", flows("login")},
	{"no connection between surviving pods breaks", flows("http|session|dns|udp")},
	{"no denied packet arrives", flows("denied-udp|denied-tcp|serve")},
	{"allowed requests and TLS names pass the proxy", flows("keep-alive|tls")},
	{"denied requests and TLS names do not", flows("denied-http|denied-tls")},
	{"from a laptop, why agrees with real packets for every pair", (*day).checkWhy},
	{"from a laptop, each command works", (*day).checkLaptopCommands},
}

// servedByNode2 matches the flows that may fail while node2 is down.
var servedByNode2 = regexp.MustCompile(` (web|echo2)$`)

type period struct{ Begin, End time.Time }

func (p period) overlaps(q period) bool { return p.Begin.Before(q.End) && q.Begin.Before(p.End) }

// excuse is a period in which some flows may fail.
type excuse struct {
	flows *regexp.Regexp
	period
}

// tally counts the attempts of a flow. Slow ones are good ones that took a second or more.
type tally struct {
	good, slow, excused int
	failures            []string
}

func (d *day) check(checks []check) {
	for _, c := range checks {
		if err := c.run(d); err != nil {
			d.t.Errorf("FAILED: %s\n%v", c.name, err)
		} else {
			d.t.Log("ok:", c.name)
		}
	}
	const row = "\n%-28s %8v %6v %6v %14v"
	table, tallies := fmt.Sprintf(row, "flow", "good", "slow", "failed", "excused"), d.tallies("")
	for _, name := range slices.Sorted(maps.Keys(tallies)) {
		t := tallies[name]
		table += fmt.Sprintf(row, name, t.good, t.slow, len(t.failures), t.excused)
	}
	d.t.Log(table)
}

// tallies reads the results of workloads/traffic for the flows whose names, "WORKLOAD: KIND SERVICE", match a pattern.
func (d *day) tallies(pattern string) map[string]tally {
	files, err := filepath.Glob(filepath.Join(d.reports, "node*/day/*.jsonl"))
	require.NoError(d.t, err)
	tallies, wanted := map[string]tally{}, regexp.MustCompile(pattern)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(d.t, err)
		for line := range bytes.Lines(text[:bytes.LastIndexByte(text, '\n')+1]) { // the pod may be writing
			var r struct {
				Flow, Error string
				Good, Slow  int
				period
			}
			require.NoError(d.t, json.Unmarshal(line, &r), file)
			t := tallies[r.Flow]
			t.good, t.slow = t.good+r.Good, t.slow+r.Slow
			switch {
			case r.Error == "":
			case slices.ContainsFunc(d.excuses, func(e excuse) bool { return r.overlaps(e.period) && e.flows.MatchString(r.Flow) }):
				t.excused++
			default:
				t.failures = append(t.failures, r.Begin.Format(time.TimeOnly)+" "+r.Error)
			}
			tallies[r.Flow] = t
		}
	}
	maps.DeleteFunc(tallies, func(name string, _ tally) bool { return !wanted.MatchString(name) })
	return tallies
}

// flows checks that each flow of some kinds has succeeded, and has never failed.
func flows(kinds string) func(*day) error {
	return func(d *day) (err error) {
		tallies := d.tallies(": (" + kinds + ") ")
		if len(tallies) == 0 {
			return errors.New("no such flow has run")
		}
		for _, name := range slices.Sorted(maps.Keys(tallies)) {
			if t := tallies[name]; len(t.failures) > 0 {
				err = errors.Join(err, fmt.Errorf("%s: %d failed, first at %s", name, len(t.failures), slices.Min(t.failures)))
			} else if t.good == 0 {
				err = errors.Join(err, fmt.Errorf("%s: no attempt succeeded", name))
			}
		}
		return err
	}
}

// shortConnections counts those that began on the node of the idle connections and were answered.
func (d *day) shortConnections() (n int) {
	for _, t := range d.tallies("^load: http ") {
		n += t.good
	}
	return n
}

func (d *day) checkTurnover() error {
	return poll(patience, func() error {
		if n := d.shortConnections(); n <= 2*d.tableSize {
			return fmt.Errorf("%d connections for %d entries", n, d.tableSize)
		}
		return nil
	})
}

func (d *day) checkIdle() error {
	d.must(`for dir in "$REPORTS"/node*/day; do touch "$dir/wake"; done`)
	d.awaitIdleClients("done")
	return flows("pool|listen")(d)
}

// checkWarnings also counts warnings that break nothing. It allows for the probes between nodes, which run once a minute.
func (d *day) checkWarnings() error {
	return poll(90*time.Second, func() (failed error) {
		for _, n := range d.nodes {
			out, err := d.try(fmt.Sprintf(`bin/weir status --socket "$(readlink %q/run)/weir/weir.sock"`, n.dir))
			if err != nil || !strings.HasPrefix(out, "ok:") {
				failed = errors.Join(failed, fmt.Errorf("%s: %s", n.name, out))
			}
		}
		return failed
	})
}

// checkRestarts makes sure, among other things, that the idle connections were as old as the day.
func (d *day) checkRestarts() (err error) {
	for _, p := range d.pods("fieldSelector=spec.nodeName=node1") {
		for _, s := range p.Status.ContainerStatuses {
			if s.RestartCount > 0 {
				err = errors.Join(err, fmt.Errorf("%s has restarted %d times", p.Name, s.RestartCount))
			}
		}
	}
	return err
}
