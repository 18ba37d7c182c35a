package faults

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

var (
	operationsFlag = flag.Int("operations", 0, "TestModel: operations for each seed, in place of the usual number")
	afterFlag      = flag.Int("after", 0, "TestModel: operations of each seed to leave out, a multiple of 250")
	scriptFlag     = flag.String("script", "", "TestModel: a file with a script to replay")
	shrinkFlag     = flag.Duration("shrink", 2*time.Minute, "TestModel: time for shrinking a script that has failed")
)

// scriptLength is the number of operations that one node gets.
const scriptLength = 250

// pick draws evenly; rapid itself prefers the first values.
func pick[T any](t *rapid.T, values ...T) T {
	n := 0
	for range 10 {
		if n *= 2; rapid.Bool().Draw(t, "bit") {
			n++
		}
	}
	return values[n%len(values)]
}

// machine is the state machine that writes scripts.
type machine struct {
	world  world
	script []string
}

// emit appends an operation if it is possible.
func (m *machine) emit(t *rapid.T, words ...any) {
	op := strings.Fields(fmt.Sprintln(words...))
	if m.world.away && writesFile(op) {
		m.emit(t, "back")
	}
	next, possible := m.world.after(op)
	if !possible {
		return
	}
	if (writesFile(op) || slices.Contains([]string{"add", "del", "drift", "back"}, op[0])) && pick(t, 0, 1, 2, 3)+pick(t, 0, 1, 2) == 0 {
		op = append([]string{"down"}, op...)
	}
	m.world, m.script = next, append(m.script, strings.Join(op, " "))
}

func (m *machine) actions() map[string]func(*rapid.T) {
	pod := func(t *rapid.T) int { return pick(t, 0, 1, 2, 3, 4) }
	names := policyNames[:len(policyNames)-2] // without neighbours
	points := pointsOf(usualSteps())
	return map[string]func(*rapid.T){
		"add": func(t *rapid.T) { m.emit(t, "add", pod(t)) },
		"change a policy": func(t *rapid.T) {
			m.emit(t, "policy", pick(t, names...), pick(t, apps...), pick(t, "ingress", "egress"),
				pick(t, "any", "a", "b", "c", "even", "wide", "narrow", "holed", "pods", "others"), pick(t, "any", "1001", "1002", "named"))
		},
		"del":           func(t *rapid.T) { i := pod(t); m.emit(t, "del", i); m.emit(t, "add", pick(t, i, pod(t))) },
		"delete policy": func(t *rapid.T) { m.emit(t, "unpolicy", pick(t, names...)) },
		"drift":         func(t *rapid.T) { m.emit(t, "drift", pick(t, slices.Sorted(maps.Keys(drifts))...), pod(t)) },
		"fault": func(t *rapid.T) {
			point, action := pick(t, points...), pick(t, "kill", "fail")
			if !mayFail(point) {
				action = "kill"
			}
			m.emit(t, "arm", action, pick(t, 1, 1, 2, 3), point)
		},
		"label": func(t *rapid.T) {
			m.emit(t, pick(t, list{"label", pod(t), pick(t, apps...)}, list{"label", pod(t), pick(t, apps...)}, list{"port", pod(t), pick(t, ports...)})...)
		},
		"mode": func(t *rapid.T) {
			m.emit(t, pick(t, list{"mode", pod(t), pick(t, "node", "node", pick(t, modes...))}, list{"audit", pod(t), pick(t, false, false, true)})...)
		},
		"restart": func(t *rapid.T) {
			m.emit(t, pick(t, "kill", "restart default", "restart "+pick(t, modes...), pick(t, "kill", "kill", "kill", "reboot")))
		},
		"source": func(t *rapid.T) { m.emit(t, pick(t, "away", "break "+pick(t, names[:3]...))) },
	}
}

// generate returns a script of a seed.
func generate(seed, part int) []string {
	return rapid.Custom(func(t *rapid.T) []string {
		m := &machine{world: newWorld()}
		for len(m.script) < scriptLength {
			t.Repeat(m.actions())
		}
		return m.script[:scriptLength]
	}).Example(seed<<20 + part<<10) // Example tries the following seeds too
}

// shrink removes ever smaller runs of lines, as long as the script still fails. fails returns
// the number of lines that it needed, or 0. The shrinker of rapid is not used: it needs a
// failure that repeats exactly, and thousands of runs.
func shrink(script []string, limit time.Duration, fails func([]string) int) []string {
	end := time.Now().Add(limit)
	for size := len(script) / 2; size > 0; size /= 2 {
		for at := 0; at < len(script) && time.Now().Before(end); {
			shorter := slices.Concat(script[:at], script[min(at+size, len(script)):])
			if needed := fails(shorter); needed > 0 {
				script = shorter[:needed]
			} else {
				at += size
			}
		}
	}
	return script
}

// outcome is the result of a script on a fresh node.
type outcome struct {
	lines, fired, skipped, passed, held int
	err                                 error
	evidence                            string
}

func play(t *testing.T, root string, patience time.Duration, script []string) (o outcome) {
	n := startNode(t, root)
	defer n.close()
	if patience > 0 {
		n.patience = patience
	}
	if o.lines, o.err = n.run(script...); o.err == nil {
		o.err = n.finish()
	}
	o.evidence = n.evidence()
	n.close()
	o.fired, o.skipped, o.passed, o.held = n.points.fired, n.points.skipped, n.mesh.passed, n.mesh.held
	return o
}

// shortPatience is for runs that are expected to fail.
const shortPatience = 6 * time.Second

// shrunk shrinks a script to one that fails with the same kind of difference.
func shrunk(t *testing.T, root string, script []string, failed outcome) []string {
	kind := func(err error) string { return strings.SplitN(err.Error()+": : ", ": ", 3)[1] }
	return shrink(script[:failed.lines], *shrinkFlag, func(shorter []string) int {
		if o := play(t, root, shortPatience, shorter); o.err != nil && kind(o.err) == kind(failed.err) {
			return o.lines
		}
		return 0
	})
}

func seeds() []int {
	switch {
	case *seedFlag != 0:
		return []int{*seedFlag}
	case testmode.Long():
		return []int{1, 2, 3}
	}
	return []int{1}
}

func TestModelEqualsTablesAndKernel(t *testing.T) {
	env := testutils.Kernel(t)
	if *scriptFlag != "" {
		text, err := os.ReadFile(*scriptFlag)
		require.NoError(t, err)
		o := play(t, env.BPFRoot, 0, strings.FieldsFunc(strings.TrimSpace(string(text)), func(r rune) bool { return r == '\n' }))
		require.NoError(t, o.err, "line %d\n%s", o.lines, o.evidence)
		return
	}
	operations := 50
	if *operationsFlag > 0 {
		operations = *operationsFlag
	} else if testmode.Long() {
		operations = 5000
	}
	for _, seed := range seeds() {
		kinds := map[string]int{}
		for done := *afterFlag - *afterFlag%scriptLength; done < operations; done += scriptLength {
			script := generate(seed, done/scriptLength)[:min(scriptLength, operations-done)]
			o := play(t, env.BPFRoot, 0, script)
			if o.err != nil {
				t.Logf("-seed %d, operation %d: %v\n%s", seed, done+o.lines, o.err, o.evidence)
				t.Fatalf("save this script in a file, and replay it with -script FILE:\n%s", strings.Join(shrunk(t, env.BPFRoot, script, o), "\n"))
			}
			for _, line := range script {
				kinds[strings.Fields(line)[0]]++
			}
			t.Logf("-seed %d: %d operations are clean; the last %d fired %d traps, lost none of %d allowed datagrams, delivered none of %d denied ones",
				seed, done+len(script), len(script), o.fired, o.passed, o.held)
		}
		t.Logf("-seed %d: %v", seed, kinds)
	}
}

// Scripts that once failed.
var regressions = map[string][]string{
	"with a new prefix identity of a pod, the flows of its peers are judged again": {
		"label 3 a", "port 0 1001", "port 3 1002", "add 0", "add 3", "policy file-deny a egress any named", "del 0", "add 0"},
	"a deny whose prefix becomes narrower or wider never lets the narrow one pass": {
		"add 1", "policy api-deny b egress wide any", "policy api-deny b egress narrow any", "policy api-deny b egress wide any", "policy api-deny b egress narrow any"},
	"a change of a prefix is ordered also if the agent is dead, or dies": {
		"add 1", "policy file-deny b egress wide any", "down policy file-deny b egress narrow any", "down policy file-deny b egress wide any",
		"arm kill 1 after rename data/sources/index.json", "policy file-deny b egress narrow any"},
	"a record that cannot be written leaves no directory": {
		"arm fail 1 before rename run/state/endpoints/*/endpoint.json", "add 0"},
	"a lease whose release was not written does not come back": {
		"add 0", "arm fail 1 before rename run/state/leases.json", "del 0", "kill"},
	"a queued deletion that fails is repeated": {
		"add 0", "arm kill 1 after undo identity", "arm fail 1 before rename run/state/leases.json", "down del 0"},
	"a deletion whose attempts all fail soon frees the address": {
		"add 0", "arm fail 1 before undo endpoint map entry", "arm fail 1 before undo ipcache entry", "arm fail 3 before undo link and routes", "del 0", "add 0"},
	"a pod keeps the slot that it shared with a pod that went while no agent ran": {
		"add 0", "add 1", "add 2", "policy api-0 a ingress b any", "down del 0"},
	"an interrupted change of a policy is no damage": {
		"policy api-0 a ingress b any", "arm kill 1 before rename data/sources/index.json", "policy api-0 a ingress c any"},
	"a flow that was opened during an ADD is judged again before the link comes up": {
		"add 0", "policy api-deny a egress b any", "add 1"},
	"a pod that is being deleted is not taken for the world": {
		"add 0", "add 1", "policy api-deny a egress b any", "del 1"},
	"after a start, a wide deny covers a removed narrow prefix that is still in the kernel": {
		"add 0", "add 1", "policy api-deny b egress wide any", "policy file-0 c ingress narrow any", "label 0 c", "down policy file-0 c ingress any any"},
}

func TestScriptsThatOnceFailed(t *testing.T) {
	env := testutils.Kernel(t)
	n := startNode(t, env.BPFRoot)
	for _, name := range slices.Sorted(maps.Keys(regressions)) {
		_, err := n.run(append([]string{"label 0 a"}, regressions[name]...)...)
		if err == nil {
			err = n.finish()
		}
		require.NoError(t, err, "%s\n%s", name, n.evidence())
	}
}

// planted lists faults of the agent: it leaves out a step at every n-th hit, and reports success.
// The difference that the model must find is given, so that no other failure counts.
var planted = []struct {
	every       int
	step, found string
}{
	{2, "undo record", `files: has \["run/state/endpoints`},
	{2, "undo identity", `identities: has \["`},
	{2, "undo endpoint map entry", `weir_lxc: has \["`},
	{2, "undo ipcache entry", `ipcache table: has \["|identities: has \["`},
	{2, "undo policy slot", `weir_epconfig: has \["|weir_policy: has \["`},
	{7, "station policy.swap", `packets: |weir_epconfig: |weir_policy: |endpoints: `},
	{5, "station attach", `packets: |network: |repair without drift.*(program|endpoint-config)`},
	{5, "station expose", `packets: |ipcache table: |weir_lxc: |identities: |repair without drift.*endpoint-map`},
	{5, "ipcache write", `packets: |weir_ipcache: |repair without drift.*ipcache`},
	{3, "ipcache delete", `packets: |weir_ipcache: |repair without drift.*ipcache`},
	{1, "ipcache rejudge", `packets: `},
}

func TestPlantedFaultsAreFoundByTheModel(t *testing.T) {
	env := testutils.Kernel(t)
	for _, seed := range seeds() {
		for i, p := range planted {
			if chosen := regexp.MustCompile(*pointsFlag).MatchString(p.step); !chosen || !testmode.Long() && *pointsFlag == "" && i != len(planted)-3 {
				continue
			}
			var o outcome
			var script []string
			operations := 0
			for part := 0; o.err == nil; part++ {
				require.Less(t, operations, 5000, "-seed %d: the model does not find that %q is left out", seed, p.step)
				script = append([]string{fmt.Sprintf("plant %d before %s", p.every, p.step)}, generate(seed, part)...)
				o = play(t, env.BPFRoot, shortPatience, script)
				operations += o.lines - 1
			}
			require.NotZero(t, o.skipped, "%v", o.err)
			require.Regexp(t, p.found, o.err.Error(), "%s\n%s", p.step, o.evidence)
			t.Logf("-seed %d: without %q, operation %d fails: %v", seed, p.step, operations, o.err)
			if testmode.Long() && i == 0 {
				script = shrunk(t, env.BPFRoot, script, o)
				require.Regexp(t, p.found, play(t, env.BPFRoot, shortPatience, script).err)
				t.Logf("its %d lines shrink to %q, which fails again", o.lines, script)
			}
		}
	}
}

func TestShrinkKeepsOnlyTheLinesThatAFailureNeeds(t *testing.T) {
	script := generate(1, 0)
	require.Equal(t, script, generate(1, 0))
	require.NotEqual(t, script, generate(2, 0))
	script[17], script[140] = "first", "second"
	require.Equal(t, []string{"first", "second"}, shrink(script, time.Hour, func(s []string) int {
		if !slices.Contains(s, "first") {
			return 0
		}
		return slices.Index(s, "second") + 1
	}))
}
