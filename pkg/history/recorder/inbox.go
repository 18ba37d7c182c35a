package recorder

import (
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/util/wait"
)

// Numbers of distinct flows in the inbox.
const (
	inboxBatch = 1024
	inboxLimit = 32768
)

// inbox holds the flows that are not in the table yet.
type inbox struct {
	filled chan struct{}
	denied chan struct{}

	mu       sync.Mutex
	verdicts map[signature]*sighting
	requests map[requestSignature]*sighting
	all      []*sighting       // in the order of their arrival
	denials  map[*flow.End]int // how many of all are denials, by client
	lost     uint64
}

// signature is equal for flows whose rows differ only in the time of day. It has no padding, so it is hashed in one piece.
type signature struct {
	from, to  *flow.End
	addrs     [2][16]byte
	prefixes  [2]uint32
	rule, day uint32
	port      uint16
	small     [6]uint8
	flags     [8]bool
}

type requestSignature struct {
	signature
	history.Request
}

type sighting struct {
	flow        flow.Flow
	first, last time.Time
}

func signatureOf(f *flow.Flow) signature {
	from, to := &f.Source, &f.Destination
	return signature{
		from:     from.End,
		to:       to.End,
		addrs:    [2][16]byte{from.Addr.As16(), to.Addr.As16()},
		prefixes: [2]uint32{uint32(from.PrefixIdentity), uint32(to.PrefixIdentity)},
		rule:     uint32(f.Rule),
		day:      uint32(history.Day(f.Time)),
		port:     to.Port,
		small:    [6]uint8{uint8(f.Type), uint8(f.Verdict), uint8(f.Reason), uint8(f.Direction), uint8(f.Protocol), f.ICMPType},
		flags:    [8]bool{to.Addr.Is4(), from.Forwarded, f.ViaService, f.Flags.Has(flow.Presumed), f.L7 != nil && f.L7.Audit, continuesConnection(f)},
	}
}

func requestOf(l *flow.L7) history.Request {
	switch {
	case l.HTTP != nil:
		path, _, _ := strings.Cut(l.HTTP.Path, "?")
		return history.Request{Method: l.HTTP.Method, Name: l.HTTP.Host, Path: path, Upgraded: l.HTTP.Status == 101}
	case l.DNS != nil:
		return history.Request{Protocol: "DNS", Name: l.DNS.Query}
	case l.TLS != nil:
		return history.Request{Protocol: "TLS", Name: l.TLS.ServerName, ECH: l.TLS.ECH}
	}
	return history.Request{}
}

func (in *inbox) put(f *flow.Flow) {
	in.mu.Lock()
	defer in.mu.Unlock()

	switch {
	case f.Type == flow.Lost:
		in.lost += f.Lost
	case !f.HasPeers() || !history.IsOfPolicy(f.Reason):
	case f.L7 != nil:
		note(in, in.requests, requestSignature{signatureOf(f), requestOf(f.L7)}, f)
	default:
		note(in, in.verdicts, signatureOf(f), f)
	}
}

func note[K comparable](in *inbox, known map[K]*sighting, key K, f *flow.Flow) {
	switch s := known[key]; {
	case s == nil && len(in.all) >= inboxLimit:
		in.lost++
	case s == nil && isDenial(f) && in.denials[f.Source.End] >= inboxLimit-len(in.all):
		in.lost++ // a scan gets no more room than it leaves to others
	case s == nil:
		s = &sighting{flow: *f, first: f.Time, last: f.Time}
		known[key] = s
		in.all = append(in.all, s)
		if len(in.all) == inboxBatch {
			wait.Signal(in.filled)
		}
		if isDenial(f) {
			in.denials[f.Source.End]++
			wait.Signal(in.denied)
		}
	case f.Time.After(s.last):
		s.last = f.Time
	case f.Time.Before(s.first):
		s.first = f.Time
	}
}

// isDenial reports whether the row of a flow will be a denial; see history.OutcomeOf.
func isDenial(f *flow.Flow) bool {
	return f.Outcome() == "dropped" || (f.Ref != nil && allowall.Is(f.Ref.Resource))
}

// take empties the inbox.
func (in *inbox) take() (all []*sighting, lost uint64) {
	in.mu.Lock()
	defer in.mu.Unlock()

	all, lost = in.all, in.lost
	in.verdicts = map[signature]*sighting{}
	in.requests = map[requestSignature]*sighting{}
	in.all = nil
	in.denials = map[*flow.End]int{}
	in.lost = 0
	return all, lost
}
