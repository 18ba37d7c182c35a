package api

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/ring"
)

// GetFlows streams flows of the history as lines of JSON.
func (h *Handlers) GetFlows(ctx context.Context, r gen.GetFlowsRequestObject) (gen.GetFlowsResponseObject, error) {
	if h.src.Flows == nil {
		return nil, notReady("flows")
	}
	p := r.Params
	if p.Number < 0 {
		return nil, v1.Errorf(v1.CodeInvalid, "give 0 for no limit", "number: %d is negative", p.Number)
	}
	allow, err1 := parseFilters("allow", p.Allow)
	deny, err2 := parseFilters("deny", p.Deny)
	if err := cmp.Or(err1, err2); err != nil {
		return nil, err
	}
	wanted, err1 := flow.CompileFilters(allow, deny)
	mask, err2 := flow.NewMask(p.Mask)
	if err := cmp.Or(err1, err2); err != nil {
		return nil, v1.NewError(v1.CodeInvalid, err, "")
	}
	q := ring.Query{Wanted: wanted, Last: p.Number, Since: value(p.Since), Until: value(p.Until), Follow: p.Follow}
	if p.First {
		q.First, q.Last = p.Number, 0
	}
	return flowStream{ctx, h.src.Flows.Open(q), mask}, nil
}

func parseFilters(parameter string, text *string) (list []flow.Filter, err error) {
	if err := json.Unmarshal([]byte(cmp.Or(value(text), "[]")), &list); err != nil {
		return nil, v1.Errorf(v1.CodeInvalid, `give a list such as [{"port":["80"]}]`, "%s: %w", parameter, err)
	}
	return list, nil
}

// flowStream is the answer to GET /flow.
type flowStream struct {
	ctx    context.Context
	cursor *ring.Cursor
	mask   flow.Mask
}

// VisitGetFlowsResponse is called by the generated server.
func (s flowStream) VisitGetFlowsResponse(w http.ResponseWriter) error {
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.WriteHeader(http.StatusOK)
	lines, flush := jsonLines(w)
	if err := s.cursor.Each(s.ctx, func(f *flow.Flow) error { return lines.Encode(s.mask.Apply(flow.ToEvent(f))) }, flush); err != nil {
		// Cut the connection, so that the client does not take the answer as complete.
		_ = flush()
		_ = http.NewResponseController(w).SetWriteDeadline(time.Unix(1, 0))
	}
	return nil
}

// GetFlowStats sums up the history.
func (h *Handlers) GetFlowStats(ctx context.Context, r gen.GetFlowStatsRequestObject) (gen.GetFlowStatsResponseObject, error) {
	if h.src.Flows == nil {
		return nil, notReady("flows")
	}
	if r.Params.Top < 0 {
		return nil, v1.Errorf(v1.CodeInvalid, "give the length of the lists", "top: %d is negative", r.Params.Top)
	}
	sum, status := flow.NewSummary(), h.src.Flows.Status()
	err := h.src.Flows.Open(ring.Query{Since: value(r.Params.Since)}).Each(ctx, func(f *flow.Flow) error { sum.Add(f); return nil }, nil)
	out := sum.Result(time.Now(), cmp.Or(r.Params.Top, 10))
	out.Held, out.Size, out.Seen = status.Held, status.Size, status.Seen
	return gen.GetFlowStats200JSONResponse(out), err
}
