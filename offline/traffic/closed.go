package traffic

import (
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/history"
)

// DeniedLast returns the denials after which the same end has not let the connection pass.
func DeniedLast(rows []*history.Row) []*Connection {
	// Most rows have a port or a request that was never denied, and naming their ends would take most of the time.
	withoutEnds := func(r *history.Row) history.Key {
		key := r.Key
		key.From, key.To = nil, nil
		key.Outcome = ""
		return key
	}
	wasDenied := map[history.Key]bool{}
	for _, r := range rows {
		if r.Outcome == history.Denied {
			wasDenied[withoutEnds(r)] = true
		}
	}
	if len(wasDenied) == 0 {
		return nil
	}

	rows = slices.DeleteFunc(history.WithPodsRecognised(rows), func(r *history.Row) bool { return !wasDenied[withoutEnds(r)] })

	// The ends count by their names, because a new label or a toFQDNs rule gives them other rows.
	type attempt struct {
		history.Key
		from, to string
	}
	attemptOf := func(r *history.Row) attempt {
		a := attempt{Key: withoutEnds(r)}
		a.from, a.to = r.Names()
		return a
	}

	passed := map[attempt]time.Time{}
	for _, r := range rows {
		if a := attemptOf(r); r.Outcome != history.Denied && r.Last.After(passed[a]) {
			passed[a] = r.Last
		}
	}
	return Join(slices.DeleteFunc(rows, func(r *history.Row) bool {
		return r.Outcome != history.Denied || !r.Last.After(passed[attemptOf(r)])
	}))
}

// Closed has the connections of DeniedLast by their names. Somebody may have closed them on purpose after they had passed.
type Closed map[string]bool

// FindClosed returns those of some rows.
func FindClosed(rows []*history.Row) Closed {
	closed := Closed{}
	for _, c := range DeniedLast(rows) {
		closed[c.String()] = true
	}
	return closed
}

// Has reports whether a connection is closed. Each request of a closed connection is closed too.
func (closed Closed) Has(c *Connection) bool {
	if len(closed) == 0 {
		return false
	}

	plain := *c
	plain.Request = history.Request{}
	return closed[c.String()] || closed[plain.String()]
}
