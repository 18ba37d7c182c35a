package conditions

import (
	"fmt"
	"time"

	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/maps/backupmap"
)

const (
	codePushedOut = "connections-pushed-out"
	codeDropped   = "allowed-dropped"
	lossWarnsFor  = 10 * time.Minute
)

// connectionLosses follows the kernel's count of lost connections.
type connectionLosses struct {
	begun       bool
	settled, at uint32 // the count before the present warning, and now
	grew        time.Time
}

// warn sets the warnings of connections that may be evicted, and of those that were.
func (l *connectionLosses) warn(w *health.Registry, u backupmap.Usage, now time.Time) {
	if l.begun && u.Lost != l.at {
		l.grew = now
	}
	l.begun = true
	l.at = u.Lost
	if now.Sub(l.grew) > lossWarnsFor {
		l.settled = u.Lost
	}

	cause := fmt.Sprintf("their client or server holds more than its share of the conntrack table, such as %s to %s", u.Client.Addr(), u.Server)
	const next = "let that client hold fewer connections, or raise conntrack-entries and restart the agent; weir bpf ct lists the connections"
	w.Replace(codeConnections, when(u.Unprotected > 0, health.Warning{
		Text:   fmt.Sprintf("%d open connections may be evicted while they are idle, because %s", u.Unprotected, cause),
		Next:   next,
		Breaks: health.BreaksPods, // only the next sweep can tell that some are lost
	})...)
	w.Replace(codePushedOut, when(u.Lost != l.settled, health.Warning{
		Text:   fmt.Sprintf("%d open connections were evicted, because %s", u.Lost-l.settled, cause),
		Next:   next,
		Breaks: health.BreaksPods,
	})...)
}

// shortageReasons are the drops of allowed packets that no other warning covers.
var shortageReasons = [...]drop.Reason{drop.CTCreate, drop.SnatExhausted}

// dropCounter follows a counter of the data plane.
type dropCounter struct {
	count uint64
	grew  time.Time
}

// update takes the counter's value, and reports whether it has grown within the last minute.
func (d *dropCounter) update(count uint64, now time.Time) bool {
	if count > d.count {
		d.count = count
		d.grew = now
	}
	return now.Sub(d.grew) < time.Minute
}

// shortages follows the counters of shortageReasons.
type shortages [len(shortageReasons)]dropCounter

func (s *shortages) warn(w *health.Registry, counted func(reason uint8) uint64, now time.Time) {
	var all []health.Warning
	for i, reason := range shortageReasons {
		recent := s[i].update(counted(uint8(reason)), now)
		all = append(all, when(recent, health.Warning{
			Subject: reason.String(),
			Breaks:  health.BreaksPods,
			Text:    fmt.Sprintf("allowed packets were dropped within the last minute (%s). %s", reason, reason.Explain()),
			Next:    "weir observe --verdict dropped shows them",
		})...)
	}
	w.Replace(codeDropped, all...)
}
