package traffic

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/weirnet/weir/api/hubble/flow"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/util/spell"
)

// The event types of Hubble that are about a verdict. Most others are traces of packets.
const (
	typeDrop    = 1
	typeVerdict = 5
)

// maxSockets bounds the memory for finding repeats. Beyond it a connection may count twice.
const maxSockets = 1 << 18

// hubble chooses those flows of Hubble that stand for a connection or a request.
type hubble struct {
	seen       map[socket]time.Time
	unclear    int                 // packets that may be replies
	labels     map[string][]string // by pod
	unlabelled int                 // flows of pods without labels
}

// socket is equal for the packets of a connection that have the same fate.
type socket struct {
	from, to, proto, reason string
	fromPort, toPort        uint16
	icmpType                uint8
	direction               gen.Direction
}

func (h *hubble) warnings(name string) (out []string) {
	if h.unclear > 0 {
		out = append(out, fmt.Sprintf("%s: left out %s without is_reply, for which it is not known who opened the connection",
			name, spell.Count(h.unclear, "flow")))
	}
	if h.unlabelled > 0 {
		out = append(out, fmt.Sprintf("%s: left out %s of pods whose labels were not recorded", name, spell.Count(h.unlabelled, "flow")))
	}
	return out
}

// label gives a pod the labels of its earlier flows if it has none, or those of the world, as
// in some records of Cilium's proxy. It reports whether the end has its labels now.
func (h *hubble) label(p *gen.EventPeer) bool {
	isWorld := func(label string) bool { return strings.HasPrefix(label, "reserved:world") }
	switch {
	case p.Pod == "":
		return true
	case len(p.Labels) == 0 || slices.ContainsFunc(p.Labels, isWorld):
		p.Labels = h.labels[p.Pod]
	default:
		h.labels[p.Pod] = p.Labels
	}
	return p.Labels != nil
}

func unmarshal(text []byte, m proto.Message) error {
	err := protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(text, m)
	if err == nil {
		return nil
	}

	// protojson tells a position, and often no field.
	var line, column int
	_, position, _ := strings.Cut(err.Error(), "(line ")
	if n, _ := fmt.Sscanf(position, "%d:%d", &line, &column); n < 2 {
		return fmt.Errorf("in a flow of Hubble: %w", err)
	}

	_, cause, _ := strings.Cut(position, "): ")
	if strings.Contains(cause, "Timestamp") {
		cause = "it must be " + timeForm
	}
	return fmt.Errorf("the field %q of Hubble's JSON is wrong: %s", fieldAt(text, line, column), cause)
}

// fieldAt returns the path of the value that begins at a line and column, both from 1.
func fieldAt(text []byte, line, column int) string {
	rest := text
	for range line - 1 {
		_, rest, _ = bytes.Cut(rest, []byte{'\n'})
	}
	for range column - 1 {
		_, size := utf8.DecodeRune(rest)
		rest = rest[size:]
	}

	d := jsontext.NewDecoder(bytes.NewReader(text), lenient)
	for err := error(nil); err == nil && d.InputOffset() <= int64(len(text)-len(rest)); {
		_, err = d.ReadToken()
	}
	return fieldName(d.StackPointer())
}

func (h *hubble) response(text []byte, e *gen.Event) (bool, error) {
	var r observerpb.GetFlowsResponse
	switch err := unmarshal(text, &r); {
	case err != nil:
		return false, err
	case r.GetLostEvents() != nil:
		*e = gen.Event{Type: gen.EventLost, Time: r.Time.AsTime(), Lost: r.GetLostEvents().NumEventsLost}
		return true, nil
	case r.GetFlow() == nil:
		return false, nil
	}
	return h.flow(r.GetFlow(), e)
}

// bareFlow reads a flow without the response around it, as older clients print it.
func (h *hubble) bareFlow(text []byte, e *gen.Event) (bool, error) {
	var f flowpb.Flow
	if err := unmarshal(text, &f); err != nil {
		return false, err
	}
	return h.flow(&f, e)
}

func (h *hubble) flow(f *flowpb.Flow, e *gen.Event) (bool, error) {
	switch f.Verdict {
	case flowpb.Verdict_VERDICT_UNKNOWN:
		if f.L4 == nil {
			return false, nil
		}
		return false, errors.New(`in a flow of Hubble: the field "verdict" must be a word such as FORWARDED or DROPPED`)
	case flowpb.Verdict_TRACED, flowpb.Verdict_TRANSLATED, flowpb.Verdict_ERROR:
		return false, nil
	}

	*e = convert(f)
	sourceKnown := h.label(&e.Source)
	destinationKnown := h.label(&e.Destination)
	if !sourceKnown || !destinationKnown {
		h.unlabelled++
		return false, nil
	}

	flags := f.L4.GetTCP().GetFlags()
	switch {
	case f.L7.GetType() == flowpb.L7FlowType_RESPONSE: // only a DNS answer tells more than its request
		e.Source, e.Destination = e.Destination, e.Source
		e.Direction = gen.DirectionEgress
		e.Reply = true
		return len(e.L7.Addresses) > 0, nil
	case f.IsReply.GetValue() || f.Reply || (flags.GetSYN() && flags.GetACK()):
		return false, nil
	case e.Type == gen.EventL7:
		return true, nil
	case f.EventType.GetType() == typeVerdict || e.Verdict == gen.VerdictDeny:
		return !h.repeats(e, true), nil
	case strings.HasPrefix(f.TraceObservationPoint.String(), "FROM_"): // before policy and Services
		return false, nil
	case strings.HasPrefix(e.Proto, "ICMP"): // other types than an echo request answer something
		return (e.IcmpType == 8 || e.IcmpType == 128) && !h.repeats(e, false), nil
	case f.IsReply == nil && !flags.GetSYN():
		h.unclear++
		return false, nil
	}
	return !h.repeats(e, flags.GetSYN()), nil
}

// repeats reports whether the connection of an event has had one. A packet that opens a
// connection may have several records too, but only at the same moment.
func (h *hubble) repeats(e *gen.Event, opens bool) bool {
	if len(h.seen) >= maxSockets {
		clear(h.seen)
	}

	key := socket{
		from:      e.Source.IP,
		to:        e.Destination.IP,
		proto:     e.Proto,
		reason:    e.Reason,
		fromPort:  e.Source.Port,
		toPort:    e.Destination.Port,
		icmpType:  e.IcmpType,
		direction: e.Direction,
	}
	if last, known := h.seen[key]; known && (!opens || e.Time.Sub(last).Abs() < 100*time.Millisecond) {
		return true
	}
	h.seen[key] = e.Time
	return false
}
