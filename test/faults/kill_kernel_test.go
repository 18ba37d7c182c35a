package faults

import (
	"bytes"
	"debug/elf"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/util/fault"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

var (
	seedFlag   = flag.Int("seed", 0, "TestKill: the first round; TestModel and TestPlanted: the only seed")
	roundsFlag = flag.Int("rounds", 0, "TestKill: rounds at each point, in place of the usual number")
	pointsFlag = flag.String("points", "", "TestKill and TestPlanted: a regular expression that chooses the points")
)

func TestReleaseBinariesHaveNoFaultPoints(t *testing.T) {
	hasPoints := func(path string) bool {
		program, err := os.ReadFile(path)
		require.NoError(t, err)
		return bytes.Contains(program, []byte(fault.Socket))
	}
	hasCode := func(path string) bool {
		file, err := elf.Open(path)
		require.NoError(t, err)
		defer file.Close()
		symbols, err := file.Symbols()
		require.NoError(t, err)
		return slices.ContainsFunc(symbols, func(s elf.Symbol) bool { return strings.Contains(s.Name, "weir/pkg/util/fault.") })
	}
	for _, name := range []string{"weir-agent", "weir-cni", "weir-proxy", "weir", "weir-operator", "weir-relay"} {
		assert.False(t, hasPoints(box.Binary(t, name)), name)
	}
	assert.False(t, hasCode(box.Binary(t, "weir-agent")))
	agent, plugin := filepath.Join(box.WithFaultPoints(t), "weir-agent"), filepath.Join(box.WithFaultPoints(t), "weir-cni")
	assert.True(t, hasPoints(agent) && hasCode(agent) && hasPoints(plugin), "the test builds must show what this test looks for")
}

// base gives three pods allowed and denied flows of each kind.
var base = []string{"add 0", "add 1", "add 2", "policy file-0 a ingress b 1001", "policy api-0 a ingress wide 1002", "policy file-deny b egress narrow 1002"}

// stage is a node on which some steps are tried. Each of its scenes ends in the state in which it began.
type stage struct {
	name       string
	flags      []string
	harm       harm
	start      func(*node) // starts a neighbour
	setup, end []string
	steps      []string
	scenes     [][]string
	rare       [][]string // costly scenes, for the points that no other scene reaches
}

var stages = []stage{
	{name: "usual", steps: usualSteps(), setup: []string{"label 3 c"}, scenes: [][]string{
		{"add 3", "del 3"},
		{"label 1 c", "label 1 b"},
		{"policy api-1 a ingress pods 1002", "unpolicy api-1"},
		{"policy api-0 a ingress wide any", "policy api-0 a ingress wide 1002"},
		{"policy file-deny b egress holed 1002", "policy file-deny b egress narrow 1002"},
		{"mode 1 always", "mode 1 node"},
	}, rare: [][]string{
		{"drift ipcache 0"},
		{"drift conflist 0"},
		{"add 3", "restart default", "del 3"},
		{"down del 2", "add 2"},
		{"reboot", "add 0", "add 1", "add 2"},
	}},
	{name: "full ipcache", steps: []string{"ipcache close", "ipcache evict", "ipcache fill", "ipcache reopen"},
		flags: []string{"--ipcache-entries=30"}, harm: closesOutside, setup: []string{"policy api-1 a ingress many-1 1001"}, scenes: [][]string{
			{"policy api-1 a ingress many-2 1001", "policy api-1 a ingress many-1 1001"},
		}},
	// The stage has 19 prefixes, and the map keeps 2 places free. The failure joins the new address
	// and the deletion of the old one in one round.
	{name: "exactly full ipcache", steps: []string{"ipcache unguard"}, flags: []string{"--ipcache-entries=21"}, harm: closesOutside, setup: []string{"remote 192.0.2.1"}, scenes: [][]string{
		{"arm fail 1 before ipcache close", "remote 192.0.2.2", "arm fail 1 before ipcache close", "remote 192.0.2.1"},
	}},
	{name: "proxy", steps: proxySteps, end: []string{"reboot"}, scenes: [][]string{
		{"policy dns b egress a 53", "unpolicy dns"},
	}, rare: [][]string{
		{"reboot", "add 0", "add 1", "add 2", "policy dns b egress a 53", "unpolicy dns"},
	}},
	{name: "files of the proxy", steps: []string{"rename run/state/proxy/policy.json", "rename run/state/proxy/answers.json"},
		start: startResolver, setup: []string{"resolve"}, end: []string{"unpolicy dns", "reboot"}, scenes: [][]string{
			{"resolve", "stop-proxy", "kill"}, // an agent waits longer after each end of its proxy
		}},
	{name: "host policy and settings", steps: []string{"rename data/host-policy.json", "rename data/changed-settings.json"},
		flags: []string{"--host-policy=enforce", "--host-policy-grace=0"}, setup: []string{"role a"}, scenes: [][]string{
			{"role b", "role a"},
			{"role c", "role a"},
			{"deny-response reject", "deny-response none"},
		}},
	{name: "etcd", steps: []string{"rename run/state/remote-pods.json"},
		start: startOtherNode, setup: []string{"publish 192.0.2.1"}, end: []string{"publish none"}, scenes: [][]string{
			{"publish 192.0.2.2", "publish 192.0.2.1"},
		}},
	{name: "API server", steps: []string{"rename data/api-server/store.json", "rename " + storedPrefixes,
		"rename data/sources/index.journal", "append data/sources/index.journal", "rename data/policies.copy/index.journal", "append data/policies.copy/index.journal"},
		start: startKubernetes, scenes: [][]string{ // a journal begins after each start
			{"down forget-prefixes", "policy kube a ingress b 1002", "unpolicy kube", "policy kube a ingress b 1002", "unpolicy kube"},
		}},
}

var often = regexp.MustCompile(`station (policy.swap|attach|expose)|ipcache `).MatchString

// short chooses the points at which "make e2e" kills; it only reaches the others.
var short = regexp.MustCompile(`after (station [^rf]|station ready|ipcache |undo (link|record)|append data/sources)|before rename .*(endpoint|leases|identities|sources/index|names|host-policy|remote-pods|store).json`).MatchString

// lastRound returns the number of a point's last round. The number is the seed of the round.
func lastRound(point string) int {
	switch {
	case *roundsFlag > 0:
		return max(*seedFlag, 1) + *roundsFlag - 1
	case !testmode.Long():
		return max(*seedFlag, 1)
	case often(point):
		return 200
	}
	return 30
}

func TestKillAtEachPointLeavesTheStateEqual(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs()...)
	for _, s := range stages {
		points := slices.DeleteFunc(pointsOf(s.steps), func(p string) bool { return !regexp.MustCompile(*pointsFlag).MatchString(p) })
		if len(points) > 0 {
			s.play(t, env.BPFRoot, points)
		}
	}
}

func (s stage) play(t *testing.T, root string, points []string) {
	n := startNode(t, root, s.flags...)
	defer n.close()
	n.harm = s.harm
	var where string
	must := func(_ int, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s, %s: %v\n%s", s.name, where, err, n.evidence())
		}
	}
	where = "without faults"
	must(n.run(base...))
	if s.start != nil {
		s.start(n)
	}
	must(n.run(s.setup...))
	must(n.run(slices.Concat(s.scenes...)...)) // some files are written only the first time
	scenes := slices.Concat(s.scenes, s.rare)
	hits := make([]map[string]int, len(scenes))
	for i, scene := range scenes {
		before := n.points.counts()
		must(n.run(scene...))
		hits[i] = n.points.counts()
		for point := range hits[i] {
			hits[i][point] -= before[point]
		}
	}
	kills := 0
	for round := max(*seedFlag, 1); len(points) > 0; round++ {
		for _, point := range points {
			var reaching []int
			for i := range scenes {
				if hits[i][point] > 0 && (i < len(s.scenes) || reaching == nil) {
					reaching = append(reaching, i)
				}
			}
			if !assert.NotEmpty(t, reaching, "no scene of the stage %q reaches the point %q", s.name, point) {
				continue
			}
			if !testmode.Long() && *pointsFlag == "" && !short(point) {
				continue
			}
			random := rand.New(rand.NewPCG(uint64(round), uint64(len(point))))
			i := reaching[random.IntN(len(reaching))]
			// The number of hits varies, because builds are merged. The first hit is certain.
			for nth := 1 + random.IntN(hits[i][point]); ; nth = max(1, nth/2) {
				script := append([]string{fmt.Sprintf("arm kill %d %s", nth, point)}, scenes[i]...)
				where = fmt.Sprintf("-seed %d -points '%s': %q", round, regexp.QuoteMeta(point), script)
				must(n.run(script...))
				if !n.points.disarm(point) {
					break
				}
				require.Greater(t, nth, 1, "%s: the point was not reached", where)
			}
			kills++
		}
		t.Logf("%s: round %d is done at %d points; -seed %d goes on", s.name, round, len(points), round+1)
		points = slices.DeleteFunc(points, func(p string) bool { return round >= lastRound(p) })
	}
	var known []string
	for _, s := range stages {
		known = append(known, pointsOf(s.steps)...)
	}
	assert.Empty(t, slices.DeleteFunc(slices.Sorted(maps.Keys(n.points.counts())), func(p string) bool { return slices.Contains(known, p) }), "these points are in no list")
	where = "after all rounds"
	must(n.run(s.end...))
	must(0, n.finish())
	t.Logf("%s: %d kills; lost none of %d allowed datagrams, delivered none of %d denied ones", s.name, kills, n.mesh.passed, n.mesh.held)
}
