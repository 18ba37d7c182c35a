package endpointmanager

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/util/wait"
)

// Times of moves. A move blocks all netlink writers of the node for 10-20 ms.
const (
	moveAfter = time.Second            // without a new ADD or a change of any endpoint
	movePause = 100 * time.Millisecond // after each hook: by then a new ADD is known, so it waits for one move at most
)

// mover moves the programs of endpoints between cls_bpf and TCX, while no ADD or DEL is
// running.
type mover struct {
	log     *slog.Logger
	rows    func() []*endpoint.Row
	move    func(ifindex int) (moved bool, err error) // one hook
	adding  func(within time.Duration) bool
	changed chan struct{} // has a value after a change of an endpoint

	settled       map[*endpoint.Row]bool // endpoints without anything to move, until they change
	moved, failed int                    // numbers of hooks since all endpoints were settled
	tell          bool                   // log that all endpoints are settled, even if nothing was moved
}

// RunMoves moves programs from cls_bpf, which ADDs use, to TCX, or, if tcx is false, all
// programs back to cls_bpf. It runs until the context ends. adding reports whether an ADD
// is running or began within the given time; the manager itself learns of an ADD only when
// the link is made.
func (m *Manager) RunMoves(ctx context.Context, tcx bool, adding func(within time.Duration) bool) {
	v := &mover{log: m.log.With("tcx", tcx), rows: m.Rows, adding: adding, changed: make(chan struct{}, 1)}
	v.tell = !tcx // an older version may wait for it
	v.move = func(ifindex int) (bool, error) { return attach.Move(ifindex, tcx) }
	m.Observe(func(Event) { v.wake() })
	v.run(ctx)
}

// wake tells the mover that an endpoint has changed.
func (v *mover) wake() {
	wait.Signal(v.changed)
}

func (v *mover) run(ctx context.Context) {
	var before []*endpoint.Row
	for wait.Sleep(ctx, moveAfter) {
		rows := v.rows()
		if slices.Equal(rows, before) && !slices.ContainsFunc(rows, beingMade) && v.pass(ctx, rows) {
			select {
			case <-ctx.Done():
			case <-v.changed:
			}
		}
		before = rows
	}
}

// beingMade reports whether an ADD is waiting for the endpoint.
func beingMade(r *endpoint.Row) bool { return r.State.Alive() && !r.Built() && !r.Restored }

// pass moves one hook after the other, and reports whether all endpoints are settled. It
// ends early when an ADD begins, or an endpoint is added, changed or deleted.
func (v *mover) pass(ctx context.Context, rows []*endpoint.Row) (done bool) {
	settled := map[*endpoint.Row]bool{}
	for _, r := range rows {
		settled[r] = v.settled[r]
	}
	v.settled = settled
	for _, r := range rows {
		for !settled[r] {
			if !slices.Equal(rows, v.rows()) || v.adding(moveAfter) {
				return false
			}
			moved, err := v.move(r.IfIndex)
			if err != nil {
				v.failed++
				v.log.Warn("The programs of an endpoint could not be moved; they keep running in their present place", endpoint.LogEndpointID, r.ID, endpoint.LogError, err)
			}
			settled[r] = !moved || err != nil
			if !moved {
				continue
			}
			v.moved++
			if !wait.Sleep(ctx, movePause) {
				return false
			}
		}
	}
	if v.tell || v.moved+v.failed > 0 {
		v.log.Info("Programs of all endpoints moved", "hooks", v.moved, "failed", v.failed)
		v.moved, v.failed, v.tell = 0, 0, false
	}
	return true
}
