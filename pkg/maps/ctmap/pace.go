package ctmap

import "time"

// The interval between two sweeps stays within these limits.
const (
	ShortestInterval = 2 * time.Second
	LongestInterval  = 30 * time.Second
)

// restFactor keeps the sweeps of a table below 2 % of a CPU, unless LongestInterval forbids that.
const restFactor = 50

// Pace adapts the interval between the sweeps of a table to its new flows. Expired entries take
// room, and a full table pushes entries out before their end is reported. The zero value is ready.
type Pace struct {
	left     int // by the last sweep
	interval time.Duration
}

// Swept describes a GC for Pace.
type Swept struct {
	Deleted, Left, Size int
	Since               time.Duration // the last sweep or the start
	Took                time.Duration
}

// Next returns the time until the next sweep: that in which new flows, at their last rate, fill
// half of the room below three quarters of the table. An interval at most doubles the last one.
func (p *Pace) Next(s Swept) time.Duration {
	next := LongestInterval
	if p.interval > 0 {
		next = 2 * p.interval
	}
	if added := s.Deleted + s.Left - p.left; added > 0 {
		room := max(s.Size*3/4-s.Left, 0)
		next = time.Duration(min(float64(next), float64(s.Since)*float64(room)/float64(2*added)))
	}
	p.left, p.interval = s.Left, min(max(next, ShortestInterval, restFactor*s.Took), LongestInterval)
	return p.interval
}
