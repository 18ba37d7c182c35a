package api

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/flow"
	wiretypes "github.com/weirnet/weir/pkg/types"
)

// GetMonitor streams events as lines of JSON.
func (h *Handlers) GetMonitor(ctx context.Context, r gen.GetMonitorRequestObject) (gen.GetMonitorResponseObject, error) {
	if h.src.Events == nil {
		return nil, notReady("events")
	}
	f, ref, err := newEventFilter(r.Params)
	if err != nil {
		return nil, err
	}
	if ref.Kind != "" && !h.src.Events.HasEndpoint(ref) {
		why := ""
		if h.src.Absent != nil {
			if why = h.src.Absent(ref); why != "" {
				why = ": " + why
			}
		}
		return nil, v1.Errorf(v1.CodeNotFound, "weir endpoint list shows the endpoints of this node", "no endpoint matches %s, so there can be no events%s", ref, why)
	}
	return stream{ctx: ctx, source: h.src.Events, wanted: f}, nil
}

// stream is the answer to GET /monitor: it writes events until one side closes the
// connection.
type stream struct {
	ctx    context.Context
	source eventSource
	wanted func(*flow.Flow) bool
}

// VisitGetMonitorResponse is called by the generated server. It sends the header once the
// reader is subscribed: a client that has received the header misses no later event.
func (s stream) VisitGetMonitorResponse(w http.ResponseWriter) error {
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.WriteHeader(http.StatusOK)
	lines, flush := jsonLines(w)
	var e gen.Event
	// The status is already sent, or the client has left. So a failure can only end the
	// stream.
	_ = s.source.Follow(s.ctx, s.wanted, flush, func(f flow.Flow) error { e = flow.ToPacket(&f); return lines.Encode(&e) })
	_ = flush()
	return nil
}

// jsonLines returns an encoder that sends many lines with one system call.
func jsonLines(w http.ResponseWriter) (lines *json.Encoder, flush func() error) {
	buffer := bufio.NewWriterSize(w, 32<<10)
	return json.NewEncoder(buffer), func() error { return errors.Join(buffer.Flush(), http.NewResponseController(w).Flush()) }
}

// monitorTypes are the types of events that the data plane sends.
var monitorTypes = []string{"drop", "verdict", "audit", "lost"}

// newEventFilter reads the conditions of a request. ref is the endpoint that the request
// names; if it names none, ref.Kind is "".
func newEventFilter(p gen.GetMonitorParams) (wanted func(*flow.Flow) bool, ref id.Ref, err error) {
	f := flow.Filter{"verdict": fieldValues(p.Verdict), "traffic_direction": fieldValues(p.Direction), "identity": fieldValues(p.Identity), "ip": fieldValues(p.IP), "port": fieldValues(p.Port)}
	for _, t := range p.Type {
		if !slices.Contains(monitorTypes, string(t)) {
			return nil, ref, v1.Errorf(v1.CodeInvalid, "use drop, verdict, audit or lost; weir observe has more", "type: %q is not known", t)
		}
		f["type"] = append(f["type"], string(t))
	}
	if len(p.Type) == 0 {
		f["type"] = monitorTypes
	}
	if text := value(p.Endpoint); text != "" {
		if ref, err = id.Parse(text); err != nil {
			return nil, ref, v1.NewError(v1.CodeInvalid, err, "")
		}
		if ref.Kind == id.KindContainer || ref.Kind == id.KindCNIAttachment {
			return nil, ref, v1.Errorf(v1.CodeInvalid, "use the endpoint's id, its pod-name: or its address", "endpoint: events cannot be selected by %s", ref.Kind)
		}
	}
	if text := value(p.Proto); text != "" {
		proto, err := wiretypes.ParseProto(text)
		if err != nil {
			return nil, ref, v1.NewError(v1.CodeInvalid, err, "")
		}
		f["protocol"] = fieldValues(new(uint8(proto)))
	}
	match, err := flow.CompileFilters([]flow.Filter{f}, nil)
	if err != nil {
		return nil, ref, v1.NewError(v1.CodeInvalid, err, "")
	}
	return func(f *flow.Flow) bool { return match(f) && concerns(f, ref) }, ref, nil
}

// concerns reports whether an event may be about the packets of an endpoint.
func concerns(f *flow.Flow, ref id.Ref) bool {
	switch {
	case f.Type == flow.Lost:
		return f.Loss == flow.LossKernel || f.Loss == flow.LossReader
	case ref.Text != "":
		return f.Source.Pod == ref.Text || f.Destination.Pod == ref.Text
	case ref.Addr.IsValid():
		return f.Source.Addr == ref.Addr || f.Destination.Addr == ref.Addr
	}
	return ref.ID == 0 || f.Endpoint == ref.ID
}

// fieldValues returns an optional parameter as the values of a filter field.
func fieldValues[T any](v *T) []string {
	if v == nil || fmt.Sprint(*v) == "" {
		return nil
	}
	return []string{fmt.Sprint(*v)}
}
