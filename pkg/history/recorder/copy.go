package recorder

import (
	"slices"

	"github.com/weirnet/weir/pkg/history"
)

// NewRows counts the rows that were new and not denied. Like Snapshot and Restore, it must wait for Loaded.
func (r *Recorder) NewRows() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.drain()
	return r.passed
}

// Snapshot returns the whole record, whose rows nobody may change. It also works after Run has ended.
func (r *Recorder) Snapshot() *history.Record {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.advance()
	return r.snapshot()
}

// Restore takes over a record of this node if it ended before the node's own began, as after the loss of its disk.
func (r *Recorder) Restore(earlier *history.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.advance()
	if len(earlier.Nodes) != 1 || earlier.Until.After(r.coverage.Watched[0].From) {
		return
	}

	r.table.AddAll(earlier.Rows())
	r.coverage.Watched = slices.Concat(earlier.Nodes[0].Watched, r.coverage.Watched)
	r.coverage.Preceded = earlier.Nodes[0].Preceded
	r.unsaved = true
}
