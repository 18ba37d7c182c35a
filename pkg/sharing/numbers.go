package sharing

import (
	"slices"
	"sync"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
)

// numbers is the mirror of the store's identities. The cache reads it under its own lock.
type numbers struct {
	mu     sync.Mutex
	byID   map[identity.NumericIdentity]*number
	byName map[string]*number
}

// number is a shared number with its set. Only stale changes.
type number struct {
	id    identity.NumericIdentity
	name  string
	set   labels.LabelArray
	stale bool // the store lacks it; it stays until the grace period ends
}

// ofPod reports whether a set can have a shared number.
func ofPod(set labels.LabelArray) bool {
	return len(set) > 0 && identity.ScopeForLabels(set) == identity.ScopeGlobal &&
		!slices.ContainsFunc(set, func(l labels.Label) bool { return l.Source == labels.SourceReserved })
}

// NumberOf returns the shared number of a set; 0: none.
func (n *numbers) NumberOf(set labels.LabelArray) identity.NumericIdentity {
	if !ofPod(set) {
		return 0
	}
	return n.idOf(store.SetName(set))
}

// SetOf returns the set that has a number; nil: none.
func (n *numbers) SetOf(id identity.NumericIdentity) labels.LabelArray {
	n.mu.Lock()
	defer n.mu.Unlock()
	if t := n.byID[id]; t != nil {
		return t.set
	}
	return nil
}

// named returns the number of the set with a name; nil: it is not known.
func (n *numbers) named(name string) *number {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.byName[name]
}

// idOf is like named; 0: it is not known.
func (n *numbers) idOf(name string) identity.NumericIdentity {
	if t := n.named(name); t != nil {
		return t.id
	}
	return 0
}

func (n *numbers) count() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.byID)
}

// put replaces the former meanings of the number and of the set.
func (n *numbers) put(id identity.NumericIdentity, set labels.LabelArray) {
	if !store.Shareable(id) || !ofPod(set) {
		return
	}
	t := &number{id: id, name: store.SetName(set), set: set}
	n.mu.Lock()
	defer n.mu.Unlock()
	if old := n.byName[t.name]; old != nil {
		t.set = old.set // the endpoints have this copy
		n.drop(old)
	}
	n.drop(n.byID[id])
	n.byID[id], n.byName[t.name] = t, t
}

func (n *numbers) remove(id identity.NumericIdentity) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.drop(n.byID[id])
}

// drop removes a number, which may be nil. n.mu is held.
func (n *numbers) drop(t *number) {
	if t != nil {
		delete(n.byID, t.id)
		delete(n.byName, t.name)
	}
}

// doubt marks the numbers that a list lacks as stale.
func (n *numbers) doubt(list identity.IdentityMap) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, t := range n.byID {
		t.stale = list[id] == nil
	}
}

// sweep removes the stale numbers.
func (n *numbers) sweep() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, t := range n.byID {
		if t.stale {
			n.drop(t)
		}
	}
}
