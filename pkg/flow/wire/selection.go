package wire

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"io"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
)

// Selection holds the filters, mask and options of a request. It is for one goroutine.
type Selection struct {
	stock, own func(*flow.Flow) bool
	mask       mask
	options    *flowv1.StreamOptions
	twin       flow.Flow // the verdict of the last drop by policy
	reply      flow.Flow // the last dropped reply, with its sender as the source, as the API has it
	parts      [2]*flow.Flow
}

// Select compiles a request. An error means that the request is invalid.
func Select(r *observerpb.GetFlowsRequest) (*Selection, error) {
	if proto.Size(r.FieldMask) > maxMask {
		return nil, fmt.Errorf("the field mask is longer than %d bytes; name fewer fields", maxMask)
	}
	s := &Selection{mask: newMask(r.FieldMask.GetPaths()), options: r.Weir}
	allow, err := stockFilters(r.Whitelist)
	if err != nil {
		return nil, err
	}
	deny, err := stockFilters(r.Blacklist)
	if err != nil {
		return nil, err
	}
	if s.stock, err = compile(allow, deny, r.Weir.GetRelayed()); err != nil {
		return nil, err
	}
	s.own, err = Compile(r.Weir.GetFilters(), r.Weir.GetRelayed())
	return s, err
}

// Parts returns one flow for each message that the client gets of f: none, one or two. The
// result is valid until the next call.
func (s *Selection) Parts(f *flow.Flow) []*flow.Flow {
	parts, events := s.parts[:0], s.options.GetEvents()
	if !s.own(f) || !events && !f.HasPeers() && f.Type != flow.Lost {
		return nil
	}
	if !events && f.Type == flow.Drop && f.Reason.IsPolicy() {
		s.twin = *f
		if s.twin.Type, s.twin.Flags = flow.Verdict, f.Flags&^flow.Reply; s.stock(&s.twin) {
			parts = append(parts, &s.twin)
		}
		if f.Flags.Has(flow.Reply) {
			s.reply = *f
			s.reply.Source, s.reply.Destination = f.Destination, f.Source
			f = &s.reply
		}
	}
	if s.stock(f) {
		parts = append(parts, f)
	}
	return parts
}

// Response converts a part of a flow of the history.
func (s *Selection) Response(f flow.Flow) *observerpb.GetFlowsResponse {
	if s.options.GetRelayed() && f.HasPeers() {
		f.Source, f.Destination = clusterwide(f.Source), clusterwide(f.Destination)
	}
	r := &observerpb.GetFlowsResponse{NodeName: f.Origin.String(), Time: timestamppb.New(f.Time)}
	if s.options.GetRelayed() && f.Seq > 0 {
		r.Position = &flowv1.Position{Run: f.Origin.Run, Next: f.Seq + 1}
		if f.Type == flow.Verdict && f.Reason.IsPolicy() && !s.options.GetEvents() {
			r.Position.Next-- // the drop of this verdict may follow
		}
	}
	switch {
	case s.options.GetEvents():
		r.ResponseTypes = &observerpb.GetFlowsResponse_Event{Event: JSON(&f)}
	case f.Type == flow.Lost:
		r.ResponseTypes = &observerpb.GetFlowsResponse_LostEvents{LostEvents: lost(&f)}
	default:
		m := message(&f)
		s.mask.apply(m.ProtoReflect())
		r.ResponseTypes = &observerpb.GetFlowsResponse_Flow{Flow: m}
	}
	return r
}

// JSON returns a flow in the form of GET /flow.
func JSON(f *flow.Flow) string {
	text, _ := json.Marshal(flow.ToEvent(f)) // every field of an event can be encoded
	return string(text)
}

// Counts reports whether a response counts for the number of a request. Notices of losses
// and of nodes do not.
func Counts(r *observerpb.GetFlowsResponse) bool {
	// Quotes inside JSON strings are escaped, so only the field itself can match.
	return r.GetFlow() != nil || r.GetEvent() != "" && !strings.Contains(r.GetEvent(), `"type":"lost"`)
}

// clusterwide replaces an identity number of this node by a hash of the labels, which is the
// same on all nodes. With 0 instead, a client that groups by identity would merge all pods.
func clusterwide(p flow.Peer) flow.Peer {
	const hashed = 1 << 30 // above all numbers that a node gives out
	e := *p.End
	switch {
	case e.Identity < identity.MinimalNumericIdentity:
	case e.Labels.HasReserved(labels.NameKubeAPIServer):
		e.Identity = identity.ReservedKubeAPIServer
	case e.Labels.HasWorld():
		e.Identity = identity.ReservedWorld
	case len(e.Labels) == 0:
		e.Identity = identity.InvalidIdentity
	default:
		h := fnv.New32a()
		io.WriteString(h, e.Labels.String())
		e.Identity = identity.NumericIdentity(hashed + h.Sum32()%hashed)
	}
	p.End, p.PrefixIdentity = &e, 0
	return p
}
