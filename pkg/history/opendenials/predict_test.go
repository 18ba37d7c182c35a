package opendenials

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/types"
)

// send records a call of the database that has passed its egress.
func (r *recorded) send(client string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	key := history.Key{From: pod(client), To: pod("db"), Protocol: types.ProtoTCP, Port: 5432, Outcome: history.Allowed}
	r.set.Add(history.Row{Key: key, Last: time.Now()})
}

func TestOnlyAnAttemptThatMeetsADenyingPolicyIsAPredictedDenial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorded{}
		r.send("before the start")
		time.Sleep(time.Second)

		var isClosed atomic.Bool
		var asked atomic.Int32
		tracker := New(r, alwaysOpen)
		tracker.Predict = func(*history.Row) string {
			asked.Add(1)
			if isClosed.Load() {
				return "default deny"
			}
			return ""
		}

		var running sync.WaitGroup
		running.Go(func() { tracker.Run(t.Context(), func(context.Context, []Denial) {}) })
		t.Cleanup(running.Wait)

		for range 5 {
			time.Sleep(time.Second)
			r.send("web")
			time.Sleep(time.Minute)
		}
		assert.Zero(t, tracker.Count())
		assert.EqualValues(t, 1, asked.Load(), "the policies have not changed")

		isClosed.Store(true)
		tracker.PoliciesChanged()
		time.Sleep(time.Minute)
		assert.Zero(t, tracker.Count(), "nobody has called since")

		r.send("web")
		time.Sleep(time.Minute)
		assert.Equal(t, 1, tracker.Count())

		answer := &history.Record{}
		for _, row := range r.Rows() {
			answer.Add(*row)
		}
		tracker.Mark(answer)
		open := answer.Where(func(row *history.Row) bool { return row.Ingress && row.Review == history.ReviewOpen })
		assert.Len(t, open.Rows(), 1)
	})
}
