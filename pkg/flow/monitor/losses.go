package monitor

import (
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// Losses turns the kernel's counters of missing events into events of type Lost.
type Losses struct {
	// Ring counts the records that found no room, and those that all endpoints together left
	// out; maps/metricsmap is one.
	Ring interface {
		LostEvents() (uint64, error)
		LeftOutEvents() (uint64, error)
	}
	// Shares counts by endpoint the events beyond its share; maps/eventsmap is one.
	Shares interface {
		LeftOut() (map[uint16]uint64, error) // not nil
	}
	// File keeps the counts that were told. The kernel goes on counting while no agent runs, so
	// the next agent tells the difference.
	File string

	told counts
}

// counts are values of the counters.
type counts struct {
	Lost    uint64            `json:"lost"`
	LeftOut map[uint16]uint64 `json:"leftOut"`
	sum     uint64            // of Ring.LeftOutEvents, just before LeftOut was read
}

// begin tells the losses that the last agent has not told. Without its file it tells none.
func (l *Losses) begin(publish func(Event), log *slog.Logger) error {
	now, err := l.read()
	if err != nil {
		return err
	}
	l.told = now
	if damage := atomicfile.Load(l.File, l.restore); damage != nil {
		log.Warn("events that were lost before this start cannot be counted", "error", damage)
	}
	if err := l.advance(now, publish); err != nil {
		log.Warn("the next agent cannot count lost events exactly", "error", err)
	}
	return nil
}

func (l *Losses) restore(text []byte) error {
	var told counts
	if err := json.Unmarshal(text, &told); err != nil {
		return err
	}
	if told.LeftOut == nil {
		return errors.New("it has no field leftOut")
	}
	l.told = told
	return nil
}

// tell publishes the new losses.
func (l *Losses) tell(publish func(Event)) error {
	now, err := l.read()
	if err != nil || now.Lost == l.told.Lost && now.sum == l.told.sum {
		return err
	}
	return l.advance(now, publish)
}

// read reads the many counters of the endpoints only if their sum has changed.
func (l *Losses) read() (now counts, err error) {
	if now.Lost, err = l.Ring.LostEvents(); err != nil {
		return now, err
	}
	if now.sum, err = l.Ring.LeftOutEvents(); err != nil {
		return now, err
	}
	if now.LeftOut = l.told.LeftOut; now.LeftOut == nil || now.sum != l.told.sum {
		now.LeftOut, err = l.Shares.LeftOut()
	}
	return now, err
}

// advance saves the values of the counters and publishes their growth. The values are saved
// first, so that no reader hears of one loss from two agents. A counter that has shrunk
// belongs to a new map.
func (l *Losses) advance(now counts, publish func(Event)) error {
	text, _ := json.Marshal(now) // numbers cannot fail
	unsaved := atomicfile.Write(l.File, text, 0o600)
	grown := func(endpoint uint16, before, now uint64) {
		if now > before {
			publish(Event{Type: flow.Lost, Endpoint: endpoint, Lost: now - before, Time: time.Now()})
		}
	}
	grown(0, l.told.Lost, now.Lost)
	for id, n := range now.LeftOut {
		grown(id, l.told.LeftOut[id], n)
	}
	l.told = now
	return unsaved
}
