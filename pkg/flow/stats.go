package flow

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// Summary sums up flows. It is for one goroutine.
type Summary struct {
	flows, lost     uint64
	oldest          time.Time
	types           map[string]uint64
	talkers, denied pairs
}

// pairs holds sums by source, destination and port.
type pairs map[[3]string]*pair

type pair struct {
	gen.FlowPair
	unused uint64 // allowing verdicts of packets that the other direction dropped
}

// NewSummary returns an empty summary.
func NewSummary() *Summary {
	return &Summary{types: map[string]uint64{}, talkers: pairs{}, denied: pairs{}}
}

// Add counts a flow. Flows must come oldest first.
func (s *Summary) Add(f *Flow) {
	if s.oldest.IsZero() {
		s.oldest = f.Time
	}
	if f.Type == Lost {
		s.lost += f.Lost
		return
	}
	s.flows++
	s.types[f.Type.String()]++
	switch dropped := f.Outcome() == "dropped"; {
	case !f.HasPeers():
	case f.Closed != nil:
		s.talkers.of(f).Bytes += f.Closed.Bytes
	case dropped && f.Type != Verdict: // a denying verdict is the second event of a drop
		p := s.denied.of(f)
		p.Count++
		if p.Why = f.Reason.String(); f.Ref != nil {
			p.Why = f.Ref.String()
		}
		if f.Type == Drop && f.Reason.IsPolicy() && !counts(f) && f.TCPFlags&ack == 0 && !f.Flags.Has(Overruled) {
			s.talkers.of(f).unused++
		}
	case !dropped && f.L7 == nil && counts(f):
		s.talkers.of(f).Count++
	}
}

const ack = 0x10 // a TCP segment with this flag opens no connection

// counts reports whether a flow is the first verdict of its connection on this node.
func counts(f *Flow) bool { return f.Direction == policytypes.Egress || f.Source.Endpoint == 0 }

func (ps pairs) of(f *Flow) *pair {
	port := f.Protocol.String()
	if f.Protocol.HasPorts() {
		port = fmt.Sprintf("%d/%s", f.Destination.Port, port)
	}
	key := [3]string{f.Source.Group(), f.Destination.Group(), port}
	if ps[key] == nil {
		ps[key] = &pair{FlowPair: gen.FlowPair{From: key[0], To: key[1], Port: port}}
	}
	ps[key].Last = f.Time
	return ps[key]
}

// Result returns the sums, with at most top pairs in each list, the most frequent first.
func (s *Summary) Result(now time.Time, top int) gen.FlowStats {
	return gen.FlowStats{
		Oldest: s.oldest, Rate: float64(s.flows) / max(1, now.Sub(s.oldest).Seconds()), Lost: s.lost,
		Types: s.types, Talkers: s.talkers.top(top), Denied: s.denied.top(top),
	}
}

func (ps pairs) top(n int) []gen.FlowPair {
	out := []gen.FlowPair{}
	for _, p := range ps {
		sum := p.FlowPair
		if sum.Count -= min(sum.Count, p.unused); sum.Count > 0 || sum.Bytes > 0 {
			out = append(out, sum)
		}
	}
	slices.SortFunc(out, func(a, b gen.FlowPair) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To), cmp.Compare(a.Port, b.Port))
	})
	return out[:min(n, len(out))]
}
