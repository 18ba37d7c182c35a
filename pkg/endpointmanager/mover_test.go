package endpointmanager

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
)

// node has endpoints with two hooks each that can be moved.
type node struct {
	mu    sync.Mutex
	rows  []*endpoint.Row
	left  map[int]int // hooks to move, by link
	moves []time.Time
	err   error // of every move
	looks int   // at the rows

	leased atomic.Bool // an ADD has a lease, but no endpoint yet
	wake   func()
}

func newNode(t *testing.T) *node {
	n := &node{left: map[int]int{}}
	v := &mover{log: slog.New(slog.DiscardHandler), rows: n.list, move: n.move, changed: make(chan struct{}, 1)}
	v.adding, n.wake = func(time.Duration) bool { return n.leased.Load() }, v.wake
	go v.run(t.Context())
	return n
}

func (n *node) list() []*endpoint.Row {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.looks++
	return slices.Clone(n.rows)
}

func (n *node) move(ifindex int) (bool, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.err != nil || n.left[ifindex] == 0 {
		return false, n.err
	}
	n.moves = append(n.moves, time.Now())
	n.left[ifindex]--
	return true, nil
}

// set changes the endpoint of a link, or makes it. An ADD waits for it until it is built.
func (n *node) set(ifindex int, built bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	r := &endpoint.Row{Spec: endpoint.Spec{ID: uint16(ifindex), Link: endpoint.Link{IfIndex: ifindex}}, State: regeneration.StateRegenerating}
	if built {
		r.State, r.Layout = regeneration.StateReady, &regeneration.Layout{}
	}
	if ifindex > len(n.rows) {
		n.rows, n.left[ifindex] = append(n.rows, nil), 2
	}
	n.rows[ifindex-1] = r
	n.wake()
}

// after lets time pass and returns how many hooks have been moved by then.
func (n *node) after(d time.Duration) int {
	time.Sleep(d)
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.moves)
}

func TestNothingIsMovedBesideAnADD(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		for i := range 125 {
			n.set(i+1, true)
		}
		moved := n.after(5 * time.Second)
		require.Greater(t, moved, 10)
		for i := 126; i < 150; i++ { // one after the other
			n.set(i, false)
			require.Equal(t, moved, n.after(200*time.Millisecond))
			n.set(i, true)
			require.Equal(t, moved, n.after(500*time.Millisecond))
		}
		n.set(150, false) // one that waits for its labels
		require.Equal(t, moved, n.after(time.Minute))
		n.set(150, true)
		require.Equal(t, 300, n.after(time.Minute), "all hooks, once it is quiet")
		for i, at := range n.moves[1:] {
			require.GreaterOrEqual(t, at.Sub(n.moves[i]), movePause, "others get the netlink lock in between")
		}
	})
}

func TestWhatCannotBeMovedIsTriedAgainWhenTheEndpointChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.err = errors.New("not now")
		n.set(1, true)
		n.after(time.Minute)
		n.mu.Lock()
		n.err = nil
		n.mu.Unlock()
		require.Zero(t, n.after(time.Minute))
		n.set(1, true)
		require.Equal(t, 2, n.after(time.Minute))
	})
}

func TestNothingIsMovedBesideAnADDThatHasNoEndpointYet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		for i := range 125 {
			n.set(i+1, true)
		}
		moved := n.after(5 * time.Second)
		require.Greater(t, moved, 10)
		n.leased.Store(true)
		require.Equal(t, moved, n.after(time.Minute))
		n.leased.Store(false) // it failed, so no endpoint changes
		require.Equal(t, 250, n.after(time.Minute))
	})
}

func TestTheMoverRestsWhenAllIsMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.set(1, true)
		require.Equal(t, 2, n.after(time.Minute))
		looks := n.looks
		n.after(time.Hour)
		require.Equal(t, looks, n.looks)
		n.set(2, true)
		require.Equal(t, 4, n.after(time.Minute))
	})
}
