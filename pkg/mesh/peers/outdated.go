package peers

import (
	"maps"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// lastContacts has PeerStatus.LastContact by peer.
type lastContacts map[string]time.Time

func (c contact) last() time.Time {
	if c.status.LastContact == nil {
		return time.Time{}
	}
	return c.status.LastContact.Time
}

// HasPeers reports whether the cluster is in a mesh.
func (w *Watcher) HasPeers() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.peers) > 0
}

// Follows reports whether this node learns of a peer's new pods: it reads its API server, and an operator imports them.
func (w *Watcher) Follows(peer string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, read := w.contacts[peer]
	_, outdated := w.outdated[peer]
	return read && !outdated
}

// findOutdated notes the peers whose import has stopped. Only a new contact ends that, so neither a restart
// nor an outage of the API server does. w.mu is held.
func (w *Watcher) findOutdated(now time.Time) {
	if w.contacts == nil {
		return
	}

	outdated := lastContacts{}
	for name, c := range w.contacts {
		last, was := w.outdated[name]
		still := was && last.Equal(c.last())
		lost := c.status.State == meshapi.Stale || c.status.State == meshapi.Expired
		if still || lost || now.Sub(c.advanced) >= operatorAfter {
			outdated[name] = c.last()
		}
	}

	if !outdated.equal(w.outdated) {
		w.outdated = outdated
		w.publishOutdated()
	}
}

// ObserveOutdated gives one observer the peers whose import has stopped, now and after each change.
func (w *Watcher) ObserveOutdated(observer func(names []string)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.observer = observer
	w.publishOutdated()
}

func (w *Watcher) publishOutdated() {
	if w.observer != nil {
		w.observer(slices.Sorted(maps.Keys(w.outdated)))
	}
}

func (l lastContacts) equal(other lastContacts) bool {
	return maps.EqualFunc(l, other, time.Time.Equal)
}
