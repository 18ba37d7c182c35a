package opendenials

import (
	"net/netip"
	"regexp"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/history"
)

// Evidence is what the other rows of the history say about a denied one.
type Evidence struct {
	// IsCurrent says that its last attempt has met the present policies.
	IsCurrent bool
	// HasPassed says that the same call has succeeded since.
	HasPassed bool
	// HasGoneOn says that this end has let the call through since, if only in audit. So the other end has its own row.
	HasGoneOn bool
	// HasSuccessor says that another pod of the client's series has made the call since, with any outcome.
	HasSuccessor bool
}

// generatedParts matches the end of a name that differs in each run: counters, hashes and the suffixes of generateName.
var generatedParts = regexp.MustCompile(`(-([0-9]+|[bcdfghjklmnpqrstvwxz0-9]{5,}|[a-z0-9]{4,}[0-9][a-z0-9]*|[a-z0-9]*[0-9][a-z0-9]{4,}))+$`)

// seriesOf returns the client of a row without the generated parts of its name, so that all runs of a task are equal.
func seriesOf(r *history.Row) history.Workload {
	client := r.Client()
	if r.From.IsRun() {
		client.Name = generatedParts.ReplaceAllString(client.Name, "")
	}
	return client
}

// questionOf returns the key of a row without its ends and its outcome.
func questionOf(r *history.Row) history.Key {
	q := r.Key
	q.From, q.To = nil, nil
	q.Outcome = ""
	return q
}

// call is equal for the rows that have the same ends, whatever their verdicts were.
type call struct {
	history.Key
	host string // a name or the address of an outside server, in place of To, whose labels depend on the policies
}

// seriesCall is equal for the calls of a series to one server.
type seriesCall struct {
	question history.Key
	series   history.Workload
	server   string
}

func seriesCallOf(r *history.Row) seriesCall {
	return seriesCall{questionOf(r), seriesOf(r), r.Destination()}
}

// lookup is an outside address as one client knows it.
type lookup struct {
	client *history.End
	addr   netip.Addr
}

// callIndex has the rows that ask the same questions as some denied ones.
type callIndex struct {
	ends   history.Set // the rows may come from several records
	passed map[call]time.Time
	goneOn map[call]time.Time // with any outcome but a denial
	names  map[lookup][]string
	series map[seriesCall]time.Time // the last denial or success
}

func newCallIndex(rows, denied []*history.Row) *callIndex {
	x := &callIndex{
		passed: map[call]time.Time{},
		goneOn: map[call]time.Time{},
		names:  map[lookup][]string{},
		series: map[seriesCall]time.Time{},
	}
	asked := map[history.Key]bool{}
	for _, r := range denied {
		asked[questionOf(r)] = true
	}

	for _, r := range rows {
		if !asked[questionOf(r)] {
			continue
		}
		if !isDenied(r) {
			c := x.callsOf(r, nil)[0]
			x.goneOn[c] = later(x.goneOn[c], r.Last)
		}
		if isDenied(r) || isSuccess(r) {
			x.add(r)
		}
	}
	return x
}

// isSuccess reports whether a row shows that the user's policies allow its call. No policy judges a pod's call to itself,
// and two requests of one row may differ in the header that decides.
func isSuccess(r *history.Row) bool {
	isExact := !r.Widened() && r.Request.Protocol != "HTTP" && r.Example.FromAddr != r.Example.ToAddr
	return r.Outcome == history.Allowed && isExact && !history.IsLearningRule(r.Example.Rule)
}

func (x *callIndex) add(r *history.Row) {
	if len(r.To.Names) > 0 {
		at := lookup{x.ends.Intern(r.From), r.Example.ToAddr}
		x.names[at] = append(x.names[at], r.To.Names...)
	}
	if !isDenied(r) {
		for _, c := range x.callsOf(r, r.To.Names) {
			x.passed[c] = later(x.passed[c], r.Last)
		}
	}

	key := seriesCallOf(r)
	x.series[key] = later(x.series[key], r.Last)
}

// callsOf returns one call for a server in the cluster, and for an outside one a call for its address and for each name.
func (x *callIndex) callsOf(r *history.Row, names []string) (calls []call) {
	key := questionOf(r)
	key.From = x.ends.Intern(r.From)
	if !r.To.IsOutside() {
		key.To = x.ends.Intern(r.To)
		return []call{{Key: key}}
	}

	for _, host := range append(slices.Clip(names), r.Example.ToAddr.String()) {
		calls = append(calls, call{key, host})
	}
	return calls
}

// lastSuccess returns when the call of a denied row has last passed. An agent that has missed the lookup records a bare
// address, so the names of the client's other rows count too.
func (x *callIndex) lastSuccess(r *history.Row) (last time.Time) {
	if r.Widened() {
		return last
	}

	names := slices.Concat(r.To.Names, x.names[lookup{x.ends.Intern(r.From), r.Example.ToAddr}])
	for _, c := range x.callsOf(r, names) {
		last = later(last, x.passed[c])
	}
	return last
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// memory keeps what a row has shown at earlier reviews, because its example has only the newest address.
type memory struct {
	passed time.Time
	closed time.Time // the last attempt that a success has closed
}

// evidence returns all but IsCurrent, and updates the memory of the row.
func (x *callIndex) evidence(r *history.Row, m *memory) Evidence {
	m.passed = later(m.passed, x.lastSuccess(r))

	// If a denial comes again after a success, one replica may be failing while another succeeds.
	isSettled := m.closed.IsZero() || time.Since(r.Last) >= quietTime
	if m.passed.After(r.Last) && isSettled {
		m.closed = r.Last
	}

	return Evidence{
		HasPassed:    m.closed.Equal(r.Last),
		HasGoneOn:    x.goneOn[x.callsOf(r, nil)[0]].After(r.Last),
		HasSuccessor: x.series[seriesCallOf(r)].After(r.Last),
	}
}
