package neighbor

import (
	"net"
	"net/netip"
	"slices"
)

const (
	// A conflict begins after so many answered probes, and ends after so many unanswered ones.
	// So neither a hand-over between two speakers nor a lost frame counts.
	probesToDecide = 3
	routineTicks   = 30 // at least, between two probes for an undisputed address
)

// conflicts finds the other hosts that answer for a Responder's addresses. Their replies to clients
// are unicast, so it has to ask for the addresses itself.
type conflicts struct {
	ticks int
	addrs map[netip.Addr]*probeState
}

type probeState struct {
	other      net.HardwareAddr // that has claimed the address; nil: none
	answered   int
	unanswered int // since the last claim
	due        int // the earliest tick for the next probe
}

// set replaces the addresses. With recheck, known conflicts must be confirmed again.
func (c *conflicts) set(addrs []netip.Addr, recheck bool) {
	next := make(map[netip.Addr]*probeState, len(addrs))
	for _, a := range addrs {
		s := c.addrs[a]
		if s == nil {
			s = &probeState{due: c.ticks + repeats} // the former owner has stopped by then
		}
		if recheck {
			s.answered = 0
		}
		next[a] = s
	}
	c.addrs = next
}

// claimed notes a reply or an announcement of another host.
func (c *conflicts) claimed(a netip.Addr, by net.HardwareAddr) {
	s := c.addrs[a]
	if s == nil {
		return
	}

	if s.unanswered > 0 {
		s.answered++
	}
	s.other = slices.Clone(by)
	s.unanswered = 0
}

// tick returns the addresses to probe now, and those whose other host has fallen silent.
// Switches limit the rate of ARP, so addresses that are not in doubt take turns.
func (c *conflicts) tick() (probe, regained []netip.Addr) {
	c.ticks++

	var undisputed, disputed []netip.Addr
	for a, s := range c.addrs {
		switch {
		case s.other == nil:
			if s.due <= c.ticks {
				undisputed = append(undisputed, a)
			}
		case s.unanswered >= probesToDecide:
			*s = probeState{due: s.due}
			regained = append(regained, a)
		case s.unanswered > 0 || s.answered < probesToDecide:
			probe = append(probe, a)
		default:
			disputed = append(disputed, a)
		}
	}

	byDue := func(a, b netip.Addr) int { return c.addrs[a].due - c.addrs[b].due }
	for _, waiting := range [][]netip.Addr{undisputed, disputed} {
		if len(waiting) > 0 {
			probe = append(probe, slices.MinFunc(waiting, byDue))
		}
	}

	for _, a := range probe {
		c.addrs[a].unanswered++
		c.addrs[a].due = c.ticks + routineTicks
	}
	return probe, regained
}

// confirmed returns the MAC of each other host that keeps answering.
func (c *conflicts) confirmed() map[netip.Addr]net.HardwareAddr {
	found := map[netip.Addr]net.HardwareAddr{}
	for a, s := range c.addrs {
		if s.answered >= probesToDecide {
			found[a] = s.other
		}
	}
	return found
}
