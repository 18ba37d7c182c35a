package opendenials

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/wait"
)

type recorded struct {
	mu     sync.Mutex
	set    history.Set
	reads  atomic.Int32
	denied chan struct{}
}

func (r *recorded) Denied() <-chan struct{} { return r.denied }

func (r *recorded) Rows() []*history.Row {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads.Add(1)
	return slices.Clone(r.set.Rows())
}

func (r *recorded) deny(from, to *history.End, port int) {
	r.mu.Lock()
	defer r.mu.Unlock()

	key := history.Key{From: from, To: to, Protocol: types.ProtoTCP, Port: uint16(port), Outcome: history.Denied}
	r.set.Add(history.Row{Key: key, Last: time.Now()})
	wait.Signal(r.denied)
}

func pod(name string) *history.End {
	return &history.End{Workload: "Deployment/" + name, Labels: []string{"k8s:io.kubernetes.pod.namespace=shop"}}
}

func alwaysOpen(*history.Row, Evidence) Verdict { return Verdict{Review: history.ReviewOpen} }

// track runs a tracker in simulated time.
func track(t *testing.T, judge JudgeFunc, test func(*testing.T, *recorded, *Tracker)) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorded{denied: make(chan struct{}, 1)}
		tracker := New(r, judge)

		var running sync.WaitGroup
		running.Go(func() { tracker.Run(t.Context(), func(context.Context, []Denial) {}) })
		t.Cleanup(running.Wait)

		time.Sleep(time.Minute)
		test(t, r, tracker)
	})
}

func TestADenialEndsAfterAnHourAndThenNothingRuns(t *testing.T) {
	track(t, alwaysOpen, func(t *testing.T, r *recorded, tracker *Tracker) {
		r.deny(pod("web"), pod("db"), 80)
		time.Sleep(59 * time.Minute)
		assert.Equal(t, 1, tracker.Count())

		time.Sleep(2 * time.Minute)
		assert.Zero(t, tracker.Count())

		r.reads.Store(0)
		tracker.PoliciesChanged()
		time.Sleep(24 * time.Hour)
		assert.Zero(t, r.reads.Load())
	})
}

func TestOutsideClientsAndUnknownPodsRaiseNoAlert(t *testing.T) {
	track(t, alwaysOpen, func(t *testing.T, r *recorded, tracker *Tracker) {
		r.deny(pod("web"), pod("db"), 80)
		r.deny(pod("web"), &history.End{}, 80)
		r.deny(&history.End{Labels: []string{"reserved:kube-apiserver"}}, pod("webhook"), 443)
		r.deny(&history.End{Labels: []string{"reserved:world-ipv4"}, Prefix: netip.MustParsePrefix("192.0.2.1/32")}, pod("db"), 80)
		time.Sleep(time.Minute)

		assert.Equal(t, 3, tracker.Count())
		assert.Equal(t, map[string]int{"shop": 1, "": 1}, tracker.ByNamespace())
	})
}

func TestAScanDelaysOnlyItsOwnRows(t *testing.T) {
	var judgedWeb atomic.Bool
	slowly := func(row *history.Row, _ Evidence) Verdict {
		time.Sleep(routineBudget / 10)
		judgedWeb.CompareAndSwap(false, row.Client().Name == "web")
		return Verdict{Review: history.ReviewAllowed}
	}

	track(t, slowly, func(t *testing.T, r *recorded, tracker *Tracker) {
		for port := range 200 {
			r.deny(pod("scanner"), pod("db"), port+1)
		}
		r.deny(pod("web"), pod("db"), 80)

		time.Sleep(settleTime + time.Second)
		assert.True(t, judgedWeb.Load())
		assert.Greater(t, tracker.Count(), 100, "what is not judged stays open")

		time.Sleep(5 * time.Minute)
		assert.Zero(t, tracker.Count())
	})
}

func TestADenialThatComesAgainUnderTheNewPoliciesOpensAgain(t *testing.T) {
	byEvidence := func(_ *history.Row, e Evidence) Verdict {
		if e.IsCurrent {
			return Verdict{Review: history.ReviewOpen}
		}
		return Verdict{Review: history.ReviewAllowed}
	}

	track(t, byEvidence, func(t *testing.T, r *recorded, tracker *Tracker) {
		deny := func() { r.deny(pod("web"), pod("db"), 80) }
		var counts []int
		for _, step := range []func(){deny, tracker.PoliciesChanged, deny} {
			step()
			time.Sleep(time.Minute)
			counts = append(counts, tracker.Count())
		}
		assert.Equal(t, []int{1, 0, 1}, counts)
	})
}

func TestAnIdleTrackerCountsInheritedDenialsForAnHour(t *testing.T) {
	track(t, alwaysOpen, func(t *testing.T, _ *recorded, tracker *Tracker) {
		tracker.Inherit([]*history.Row{attempt(history.Denied, 10)})
		time.Sleep(time.Minute)
		assert.Equal(t, map[string]int{"shop": 1}, tracker.ByNamespace())

		time.Sleep(50 * time.Minute)
		assert.Zero(t, tracker.Count())
	})
}

func TestADenialThatOnlyTheOtherEndKeepsIsAnsweredAsItsRow(t *testing.T) {
	atOtherEnd := func(*history.Row, Evidence) Verdict {
		return Verdict{Review: history.ReviewOpen, OtherEndsRule: "default deny"}
	}
	track(t, atOtherEnd, func(t *testing.T, r *recorded, tracker *Tracker) {
		r.deny(pod("web"), pod("db"), 80)
		record := &history.Record{}
		record.Add(*r.Rows()[0])
		tracker.Mark(record)

		byIngress := map[bool]history.Review{}
		for _, row := range record.Rows() {
			byIngress[row.Ingress] = row.Review
		}
		assert.Equal(t, map[bool]history.Review{false: history.ReviewAllowed, true: history.ReviewOpen}, byIngress)
		assert.Equal(t, 1, tracker.Count())
	})
}
