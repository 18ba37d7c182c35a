package cell

import (
	"time"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/parser"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/history/recorder"
	"github.com/weirnet/weir/pkg/maps/ctmap"
)

// maxWatched bounds the memory for the open connections of a table, to about 12 MB.
const maxWatched = ctmap.DefaultEntries

// endings makes the flows for the connections that leave one conntrack table.
type endings struct {
	flows *ring.Ring
	names *parser.Parser
	limit int // keeps a sweep from overwriting the history
	open  *parser.Connections

	recording recording
	calls     recorder.FrontendCalls // of the present sweep
}

// observe starts to follow a table. The result must get the verdicts of the table's family.
func (e endings) observe(table *ctmap.Map) *parser.Connections {
	e.open, e.calls = e.names.Connections(maxWatched), e.recording.Node.Calls()
	table.Observe(ctmap.Observer{Wanted: e.names.ReportsEnd, Limit: e.limit, Removed: e.removed, Found: e.found, Swept: e.swept})
	return e.open
}

func (e *endings) removed(r ctmap.Removed) {
	now, clock := time.Now(), bpf.FlowTime()
	for _, f := range r.Flows {
		e.flows.Put(e.names.Ended(f, now, clock))
	}
	putLost(e.flows, flow.LossEnds, r.More)
}

func (e *endings) found(f *ctmap.Flow, deleted bool) {
	if e.open.Found(f, deleted); deleted {
		e.calls.Note(f)
	}
}

func (e *endings) swept(s ctmap.Sweep) {
	e.calls.ReportOwn(e.recording.Recorder.Observe)
	out := e.open.Swept(s, e.limit/4)
	for _, f := range out.Ends {
		e.flows.Put(f)
	}
	putLost(e.flows, flow.LossEnds, out.Count-uint64(len(out.Ends)))
}

func putLost(flows *ring.Ring, at flow.Loss, n uint64) {
	if n > 0 {
		flows.Put(flow.Flow{Time: time.Now(), Type: flow.Lost, Loss: at, Lost: n})
	}
}
