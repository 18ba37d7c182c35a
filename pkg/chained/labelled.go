package chained

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"
)

// EnforceLabel, with the value "true", makes Weir enforce a Namespace although the mode is Audit.
const EnforceLabel = "weir.dev/enforce"

// Labelled has the namespaces that EnforceLabel enforces. It is safe for concurrent use, and nil has none.
type Labelled struct {
	since atomic.Pointer[map[string]time.Time]
}

// Set replaces the namespaces. A new one counts as enforced from now on, and the others keep their times.
func (l *Labelled) Set(namespaces []string, now time.Time) {
	former := l.all()
	next := map[string]time.Time{}
	for _, name := range namespaces {
		next[name] = now
		if since, found := former[name]; found {
			next[name] = since
		}
	}
	l.since.Store(&next)
}

// IsUnread reports whether the first Set is still to come.
func (l *Labelled) IsUnread() bool { return l != nil && l.since.Load() == nil }

// Names returns the namespaces in no order.
func (l *Labelled) Names() []string { return slices.Collect(maps.Keys(l.all())) }

func (l *Labelled) all() map[string]time.Time {
	if l == nil || l.IsUnread() {
		return nil
	}
	return *l.since.Load()
}
