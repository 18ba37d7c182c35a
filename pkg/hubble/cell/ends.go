package cell

import (
	"fmt"
	"time"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/hubble/parser"
	"github.com/weirnet/weir/pkg/hubble/ring"
	"github.com/weirnet/weir/pkg/maps/ctmap"
)

const (
	codePushedOut = "connections-pushed-out"
	warningStays  = 10 * time.Minute
	// maxWatched bounds the memory for the open connections of a table, to about 12 MB.
	maxWatched = ctmap.DefaultEntries
)

// endings makes the flows for the connections that leave one conntrack table.
type endings struct {
	family   string
	flows    *ring.Ring
	names    *parser.Parser
	warnings *health.Registry
	limit    int // keeps a sweep from overwriting the history
	open     *parser.Connections
	warned   time.Time
}

// observe starts to follow a table. The result must get the verdicts of the table's family.
func (e endings) observe(family string, table *ctmap.Map) *parser.Connections {
	e.family, e.open = family, e.names.Connections(maxWatched)
	table.Observe(ctmap.Observer{Wanted: e.names.ReportsEnd, Limit: e.limit, Removed: e.removed, Found: e.open.Found, Swept: e.swept})
	return e.open
}

func (e *endings) removed(r ctmap.Removed) {
	now, clock := time.Now(), bpf.FlowTime()
	for _, f := range r.Flows {
		e.flows.Put(e.names.Ended(f, now, clock))
	}
	putLost(e.flows, flow.LossEnds, r.More)
}

func (e *endings) swept(s ctmap.Sweep) {
	out := e.open.Swept(s, e.limit/4)
	for _, f := range out.Ends {
		e.flows.Put(f)
	}
	putLost(e.flows, flow.LossEnds, out.Count-uint64(len(out.Ends)))
	if out.Count > 0 {
		e.warned = s.Began
		e.warnings.Set(health.Warning{
			Code: codePushedOut, Subject: e.family,
			Text: fmt.Sprintf("the %s conntrack table is too small: the kernel pushed out at least %d of its connections", e.family, out.Count),
			Next: "raise conntrack-entries and restart the agent; weir observe --type end shows the connections",
		})
	} else if s.Began.Sub(e.warned) > warningStays {
		e.warnings.Clear(codePushedOut, e.family)
	}
}

func putLost(flows *ring.Ring, at flow.Loss, n uint64) {
	if n > 0 {
		flows.Put(flow.Flow{Time: time.Now(), Type: flow.Lost, Loss: at, Lost: n})
	}
}
