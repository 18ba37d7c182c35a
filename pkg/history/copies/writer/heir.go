package writer

import (
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/history/copies"
)

const (
	// handOverTime is how long after a node's departure the operator may hand its denials over.
	handOverTime = 5 * time.Minute
	// pausePerNode keeps the requests of all agents together at five a second.
	pausePerNode = 200 * time.Millisecond
)

// Heir receives the denials of departed nodes. An agent may not watch its object, so it reads it for a while after
// each departure. A nil Heir does nothing.
type Heir struct {
	// Nodes returns the names of the cluster's nodes.
	Nodes func() []string
	// Inherit gets all inherited rows whenever they change.
	Inherit func([]*history.Row)

	known      []string
	departedAt time.Time // of the last departure
	readAt     time.Time
	inherited  string
}

// isDue reports whether the object is to be read now.
func (h *Heir) isDue(now time.Time) bool {
	if h == nil {
		return false
	}

	nodes := slices.Sorted(slices.Values(h.Nodes()))
	hasLeft := func(name string) bool {
		_, found := slices.BinarySearch(nodes, name)
		return !found
	}
	if slices.ContainsFunc(h.known, hasLeft) {
		h.departedAt = now
	}
	h.known = nodes

	// The last read comes after the operator's time, however long the pause is.
	isAwaited := !h.departedAt.IsZero() && h.readAt.Before(h.departedAt.Add(handOverTime))
	if !isAwaited || now.Sub(h.readAt) < time.Duration(len(nodes))*pausePerNode {
		return false
	}
	h.readAt = now
	return true
}

func (h *Heir) take(text string) {
	if h == nil || text == h.inherited {
		return
	}

	h.inherited = text
	record, _ := copies.Unpack(text) // a damaged one has no rows
	h.Inherit(record.Rows())
}
