package sharing

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/workload"
)

func (n *node) putRows(rows ...*endpoint.Row) {
	n.guard.Lock()
	n.rows = rows
	n.guard.Unlock()
	n.wakeWriters()
}

func startingRow(i int, app string) *endpoint.Row {
	row := &endpoint.Row{State: regeneration.StateWaitingForIdentity}
	row.IPv4, row.Labels = netip.AddrFrom4([4]byte{10, 9, 0, byte(i)}), set(app)
	return row
}

func runningRow(i int, app string) *endpoint.Row {
	row := startingRow(i, app)
	row.State, row.Layout = regeneration.StateReady, &regeneration.Layout{}
	return row
}

// jobs returns 80 pods with label sets of their own.
func jobs(row func(int, string) *endpoint.Row) (rows []*endpoint.Row) {
	for i := range 80 {
		rows = append(rows, row(100+i, fmt.Sprint("job-", i)))
	}
	return rows
}

func (n *node) hasPublished(app string) bool {
	n.guard.Lock()
	defer n.guard.Unlock()
	return slices.ContainsFunc(n.published, func(e store.Endpoint) bool { return e.Set == store.SetName(set(app)) })
}

const slowClaim = 5 * time.Second

func (n *node) slowDown() {
	n.guard.Lock()
	defer n.guard.Unlock()
	n.slow = slowClaim
}

func TestANewPodWaitsFourSecondsForSlowClaims(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(nil, nil)
		pass(time.Second)
		n.slowDown()
		row, begun := *startingRow(1, "new"), time.Now()
		n.putRows(append(jobs(startingRow), new(row))...)

		got, err := n.Identities().Acquire(t.Context(), row.Labels)
		require.NoError(t, err)
		require.False(t, store.Shareable(got.ID))
		row.Identity = got.ID
		require.NoError(t, n.AwaitPublished(t.Context(), func() *endpoint.Row { return &row }))
		require.Equal(t, 4*time.Second, time.Since(begun), "on the simulated clock")
	})
}

func TestNewLabelsWithoutANumberWithdrawTheEntryAndAreClaimedFirst(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(nil, nil)
		n.putRows(runningRow(1, "good"))
		pass(time.Second)
		n.slowDown()
		n.putRows(append(jobs(runningRow), runningRow(1, "good"))...)
		pass(time.Second)

		n.putRows(append(jobs(runningRow), runningRow(1, "quarantined"))...)
		pass(numberWait - time.Millisecond)
		require.True(t, n.hasPublished("good"), "a quick claim would leave no gap")
		pass(time.Millisecond)
		require.False(t, n.hasPublished("good"))
		pass(2*slowClaim - numberWait)
		require.True(t, n.hasPublished("quarantined"))
		require.False(t, n.hasPublished("job-79"))
	})
}

func TestRunningPodsAreClaimedBeforeStartingOnes(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(nil, nil)
		pass(time.Second)
		n.slowDown()
		n.putRows(append(jobs(startingRow), runningRow(1, "runs"))...)
		pass(slowClaim + time.Second)
		require.True(t, n.hasPublished("runs"))
	})
}

func TestAnEntryOfTheLastAgentIsWithdrawnDuringTheFirstClaims(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		former := pod("n0", 1, "good", 300)
		former.Addresses = []netip.Addr{runningRow(1, "").IPv4}
		require.NoError(t, n.do(func() { n.published = []store.Endpoint{former} }))
		n.Replace(ids{300: set("good")}, []store.Endpoint{former})
		pass(numberWait + time.Second)
		require.False(t, n.hasPublished("good"))
	}, func(n *node) { n.slow, n.rows = slowClaim, append(jobs(runningRow), runningRow(1, "quarantined")) })
}

func TestARefusedWithdrawalIsRepeated(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		n.Replace(nil, nil)
		n.label("good")
		pass(time.Second)
		require.NoError(t, n.do(func() { n.forged, n.full = store.SetName(set("quarantined")), errors.New("too many requests") }))
		n.label("quarantined")
		pass(time.Minute)
		require.Equal(t, []string{codeWrites}, n.warnings())
		require.NoError(t, n.do(func() { n.full = nil }))
		pass(time.Second)
		require.False(t, n.hasPublished("good"))
	})
}

func TestAnEntryYieldsOnlyToAPodObjectThatHasGivenUpItsLabels(t *testing.T) {
	// A step is "object FROM TO", "namesake FROM TO" for a Pod with another UID, or "entry APP".
	for name, c := range map[string]struct {
		steps [][]string
		want  []string // the labels that the entry gives its address
	}{
		"the entry stays behind":      {[][]string{{"object", "a", "b"}}, nil},
		"the entry catches up":        {[][]string{{"object", "a", "b"}, {"entry", "b"}}, []string{"b"}},
		"the entry is first":          {[][]string{{"entry", "b"}, {"object", "a", "b"}}, []string{"b"}},
		"the entry is two ahead":      {[][]string{{"entry", "c"}, {"object", "a", "b"}}, []string{"c"}},
		"the entry comes one behind":  {[][]string{{"object", "a", "b"}, {"object", "b", "c"}, {"entry", "b"}}, nil},
		"the object goes back":        {[][]string{{"object", "a", "b"}, {"object", "b", "a"}}, []string{"a"}},
		"the entry is repeated":       {[][]string{{"object", "a", "b"}, {"entry", "a"}}, nil},
		"the nodes filter otherwise":  {[][]string{{"object", "b", "c"}}, []string{"a"}},
		"the object is another pod's": {[][]string{{"namesake", "a", "b"}}, []string{"a"}},
	} {
		run(t, func(t *testing.T, n *node) {
			entry := func(app string) []store.Endpoint {
				e := pod("n1", 1, app, 300)
				e.Pod, e.UID = "t/p", "object"
				return []store.Endpoint{e}
			}
			n.Replace(ids{300: set("a"), 301: set("b"), 302: set("c")}, entry("a"))
			for _, step := range c.steps {
				if step[0] == "entry" {
					n.Apply(store.Change{Endpoints: entry(step[1])})
				} else {
					n.PodRelabelled(&workload.Pod{UID: step[0], Node: "n1", IPs: entry("a")[0].Addresses}, set(step[1]), set(step[2]))
				}
				pass(numberWait + retryAfter)
			}
			require.Equal(t, c.want, n.at(1), name)

			n.Apply(store.Change{GoneEndpoints: []store.Key{entry("a")[0].Key()}})
			require.Empty(t, n.at(1), name)
			pass(time.Second)
			require.Empty(t, n.relabelled, name)
		})
	}
}

func TestARestoredPodWithoutItsPortsLosesItsLabelsIfARuleHasAPortName(t *testing.T) {
	run(t, func(t *testing.T, n *node) {
		require.NoError(t, n.cfg.Identities.Hold(300, set("a")))
		with, without := pod("", 1, "", 0).Addresses[0], pod("", 2, "", 0).Addresses[0]
		n.Restore(map[netip.Addr]identity.NumericIdentity{with: 300, without: 300}, func(a netip.Addr) bool { return a == with })
		require.Equal(t, [][]string{{""}, {"a"}}, [][]string{n.at(1), n.at(2)})
	})
}
