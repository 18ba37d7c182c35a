package drift

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"maps"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/test/box"
)

// setPolicy gives the pods of a set lines that depend on other pods, their ports and a prefix.
const setPolicy = `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: set-%d, namespace: x}
spec:
  podSelector: {matchLabels: {set: "%[1]d"}}
  ingress: [{from: [{podSelector: {}}, {ipBlock: {cidr: 10.78.0.32/27}}]}]
  egress: [{to: [{podSelector: {matchLabels: {set: "%[1]d"}}}], ports: [{port: http}]}]
---
`

const policyWrites = `weir_map_writes_total{map="policy_in"`

func TestG09RestartsTouchNothingOf100UnchangedEndpoints(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("bpftool"))
	var pods, policies string
	for i := range 97 {
		pods += box.PodYAML("x", fmt.Sprint("p", i), fmt.Sprint("set=", i%5), "http=80")
	}
	for i := range 5 {
		policies += fmt.Sprintf(setPolicy, i)
	}
	n := startNode(t, env.BPFRoot, pods, "--policy-check=1s")
	for i := range 97 {
		n.Add(lab.Pod{Namespace: "x", Name: fmt.Sprint("p", i)})
	}
	n.Write("sets.yaml", policies)
	n.InForce(6)
	require.Equal(t, 200, n.loadsAndAttaches())
	require.NotZero(t, n.metric(policyWrites))
	require.Zero(t, n.metric("weir_drift_repairs_total"), "the agent's own work is no drift")
	n.awaitPrefixes()

	ids, listing := n.ids(), n.sh("bpftool net show")
	require.Equal(t, 200, strings.Count(listing, "weir_"), listing)
	n.must(n.KillAgent())
	written, began := n.watchFiles(), time.Now()
	n.start()
	took, files := time.Since(began), written()
	began = time.Now()
	for range 100 {
		n.must(exec.Command("true").Run())
	}
	t.Logf("exec to verified: %s, %.1f x the time of 100 starts of true; files written: %v", took, took.Seconds()/time.Since(began).Seconds(), files)
	require.Zero(t, n.loadsAndAttaches())
	require.Zero(t, n.metric(policyWrites))
	require.Zero(t, n.metric(`weir_map_writes_total{map="lxc"`))
	require.LessOrEqual(t, len(files), 3)
	require.Equal(t, listing, n.sh("bpftool net show"))
	require.Equal(t, ids, n.ids())

	restarts := 6
	if testmode.Long() {
		restarts = 50
	}
	stop := n.startTraffic(5)
	for i := range restarts {
		if i%2 == 0 {
			n.must(n.StopAgent())
		}
		n.restart("--tcx=true")
		require.Zero(t, n.metric(policyWrites))
	}
	stop()
	var allowed, denied int64
	for i, s := range n.allowed {
		n.until("no allowed datagram is lost", func() bool { s.receive(); return s.received.Load() == s.sent.Load() })
		allowed, denied = allowed+s.sent.Load(), denied+n.denied[i].sent.Load()
	}
	require.Zero(t, n.lastLeak(), "a denied datagram arrived")
	n.until("the same programs and maps are in use", func() bool { return maps.Equal(ids, n.ids()) }) // a move may hide a program from one query
	t.Logf("%d restarts: lost none of %d allowed datagrams, delivered none of %d denied ones", restarts, allowed, denied)
}

// awaitPrefixes waits until the endpoint map has the prefix identity of the 32 pods in the block
// of setPolicy. That is the last effect of these policies.
func (n *node) awaitPrefixes() {
	lxc := n.open(n.pin("weir_lxc"))
	n.until("the pods have their prefix identities", func() bool {
		found := entries(lxc)
		maps.DeleteFunc(found, func(_, v string) bool { return v[8:12] == "\x00\x00\x00\x00" })
		return len(found) >= 32
	})
	n.Settle()
}

// loadsAndAttaches counts these stations in the timelines of all endpoints.
func (n *node) loadsAndAttaches() (count int) {
	for name := range n.endpoints() {
		timeline, err := n.Agent.EndpointTimeline(n.t.Context(), "pod-name:x/"+name)
		n.must(err)
		text := fmt.Sprintf("%+v", timeline)
		require.Contains(n.t, text, ":expose")
		count += strings.Count(text, ":load") + strings.Count(text, ":attach")
	}
	return count
}

// ids returns the kernel's ids of the two programs and the policy map of each pod.
func (n *node) ids() map[string][3]uint32 {
	ids, slots := map[string][3]uint32{}, n.open(n.pin("weir_policy"))
	for name, e := range n.endpoints() {
		var policy uint32
		n.must(slots.Lookup(uint32(e.Policy.Slot), &policy))
		a := n.attached(e.Interface.HostIndex)
		ids[name] = [3]uint32{a.From, a.To, policy}
	}
	return ids
}

func (n *node) attached(index int) (a attach.Attached) {
	n.must(n.Node().Do(func() (err error) { a, err = attach.Query(index); return err }))
	return a
}

// watchFiles returns a function that lists each write in the agent's directories since the call.
func (n *node) watchFiles() func() []string {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	n.must(err)
	for _, dir := range []string{"run", "data", "cni"} {
		n.must(filepath.WalkDir(filepath.Join(n.Dir(), dir), func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				_, err = unix.InotifyAddWatch(fd, path, unix.IN_MODIFY|unix.IN_MOVED_TO)
			}
			return err
		}))
	}
	return func() (names []string) {
		defer unix.Close(fd)
		events := make([]byte, 1<<20)
		size, _ := unix.Read(fd, events) // -1 without events
		for events = events[:max(size, 0)]; len(events) > 0; {
			end := unix.SizeofInotifyEvent + binary.NativeEndian.Uint32(events[12:])
			if name := unix.ByteSliceToString(events[unix.SizeofInotifyEvent:end]); !strings.HasSuffix(name, atomicfile.TempSuffix) && !strings.HasSuffix(name, ".sock") {
				names = append(names, name)
			}
			events = events[end:]
		}
		return names
	}
}
