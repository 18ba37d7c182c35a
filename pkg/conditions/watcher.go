package conditions

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	codeDropping = "keeps-dropping"

	checkEvery = 3 * time.Second
	minSpan    = 30 * time.Second // from the first drop of a streak to its last, for a warning
	minSeconds = 8                // in which there were drops, likewise
	maxPause   = time.Minute      // a longer one ends a streak
	maxPairs   = 1024             // with more streaks, further pairs of addresses share that of their reason
)

// streak is a series of drops without a long pause.
type streak struct {
	first, last time.Time
	seconds     int
	packets     uint64
	example     flow.Flow
	isCut       bool // such packets have passed before, so it is known that somebody needs them
}

func (s *streak) add(packets uint64, now time.Time) {
	if s.ended(now) {
		*s = streak{first: now}
	}
	if now.Unix() != s.last.Unix() {
		s.seconds++
	}
	s.last = now
	s.packets += packets
}

func (s *streak) ended(now time.Time) bool { return now.Sub(s.last) > maxPause }

func (s *streak) lasts(now time.Time) bool {
	isLong := s.seconds >= minSeconds && s.last.Sub(s.first) >= minSpan
	return !s.ended(now) && (isLong || s.isCut)
}

type streakKey struct {
	reason   drop.Reason
	from, to netip.Addr // zero: any
}

// DropWatcher turns lasting drops into warnings. It is safe for concurrent use.
type DropWatcher struct {
	// IsCut gets every flow, and reports the drops of packets that passed in audit. It may be nil.
	IsCut func(*flow.Flow) bool

	lookup func(netip.Addr) ipcache.Entry

	mu      sync.Mutex
	streaks map[streakKey]*streak
	vacated map[netip.Addr]vacancy
}

// NewDropWatcher returns a DropWatcher that finds the owners of addresses with lookup.
func NewDropWatcher(lookup func(netip.Addr) ipcache.Entry) *DropWatcher {
	return &DropWatcher{lookup: lookup, streaks: map[streakKey]*streak{}, vacated: map[netip.Addr]vacancy{}}
}

// Observe takes note of a flow of any type.
func (w *DropWatcher) Observe(f *flow.Flow) {
	if f.HasPeers() && f.Source.Identity.IsUnknownPod() {
		w.noteUnknownSender(f.Source.Addr)
	}
	isCut := w.IsCut != nil && w.IsCut(f)
	if f.Type != flow.Drop || (!isCut && !w.counts(f)) {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.callsFormerPod(f) {
		return
	}

	key := streakKey{f.Reason, f.Source.Addr, f.Destination.Addr}
	byPair := classes[f.Reason] == transient || classes[f.Reason] == withData
	if !byPair || (w.streaks[key] == nil && len(w.streaks) >= maxPairs) {
		key = streakKey{reason: f.Reason}
	}

	s := w.streaks[key]
	if s == nil {
		s = &streak{}
		w.streaks[key] = s
	}
	s.add(1, time.Now())
	s.example = *f
	s.isCut = s.isCut || isCut
}

// Run keeps the warnings up to date until ctx ends. Only with the tunnel does the nftables table drop
// packets of this node.
func (w *DropWatcher) Run(ctx context.Context, warnings *health.Registry, tunnel bool) {
	rules := tableRules{}
	for {
		if tunnel {
			if counters, err := readCounters(ctx); err == nil { // pkg/node/cluster reports a table that cannot be read
				rules.update(counters, time.Now())
			}
		}
		warnings.Replace(codeDropping, append(w.warnings(time.Now()), rules.warnings(time.Now())...)...)
		select {
		case <-ctx.Done():
			return
		case <-wait.Beat(checkEvery):
		}
	}
}

// warnings returns one for each reason, from its oldest streak.
func (w *DropWatcher) warnings(now time.Time) []health.Warning {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.streaks, func(_ streakKey, s *streak) bool { return s.ended(now) })
	w.forgetVacancies(now)

	byReason := map[drop.Reason]health.Warning{}
	for k, s := range w.streaks {
		if other, has := byReason[k.reason]; !s.lasts(now) || (has && other.Since.Before(s.first)) {
			continue
		}

		cause, advice := k.reason.CauseAndAdvice()
		byReason[k.reason] = health.Warning{
			Subject: k.reason.String(),
			Breaks:  health.BreaksPods,
			Since:   s.first,
			Text: fmt.Sprintf("Weir keeps dropping packets for a reason of its own (%s): at least %d, such as %s. %s",
				k.reason, s.packets, describe(&s.example), cause),
			Next: advice + " `weir observe --verdict dropped` lists the packets.",
		}
	}
	return slices.Collect(maps.Values(byReason))
}

func describe(f *flow.Flow) string {
	text := "a frame"
	if f.Source.Addr.IsValid() {
		text = fmt.Sprintf("%s %s -> %s", f.Protocol, describePeer(f, f.Source), describePeer(f, f.Destination))
	} else if f.Source.Pod != "" {
		text += " from " + f.Source.Pod
	}
	if f.Endpoint != 0 {
		text += fmt.Sprintf(" at endpoint %d", f.Endpoint)
	}
	return text
}

func describePeer(f *flow.Flow, p flow.Peer) string {
	text := p.Addr.String()
	if p.Port != 0 && f.Protocol.HasPorts() {
		text = netip.AddrPortFrom(p.Addr, p.Port).String()
	}
	if p.Pod != "" {
		text += " (" + p.Pod + ")"
	}
	return text
}
