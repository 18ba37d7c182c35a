package peers

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
)

const (
	askedInTurn = 32 // in a round; as many again may be asked because their state is about to change
	changeAfter = 3  // results in a row
)

type state int

const (
	untried state = iota // one answer proves it
	proved
	lost
)

// path leads to one gateway address of a peer's node.
type path struct {
	target
	state    state
	contrary int // results in a row that contradict the state
	asked    int // the last round in which it was
}

func (p *path) note(answered bool) {
	result := lost
	if answered {
		result = proved
	}

	p.contrary++
	if result == p.state || p.contrary >= changeAfter || (answered && p.state == untried) {
		p.state = result
		p.contrary = 0
	}
}

// sweep has the paths to one peer in one family.
type sweep struct {
	paths        map[netip.Addr]*path
	round        int
	silentRounds int // in a row, without any answer
}

// follow replaces the targets. Those that stay keep their state.
func (s *sweep) follow(targets map[netip.Addr]target) {
	next := make(map[netip.Addr]*path, len(targets))
	for gateway, t := range targets {
		next[gateway] = cmp.Or(s.paths[gateway], &path{})
		next[gateway].target = t
	}
	s.paths = next
}

// choose begins a round. Each node has its own order, so the probes spread over a large peer.
func (s *sweep) choose() (chosen []*path) {
	all := slices.Collect(maps.Values(s.paths))
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	slices.SortStableFunc(all, func(a, b *path) int { return cmp.Compare(a.asked, b.asked) })

	s.round++
	for i, p := range all {
		if i < askedInTurn || (p.contrary > 0 && len(chosen) < 2*askedInTurn) {
			p.asked = s.round
			chosen = append(chosen, p)
		}
	}
	return chosen
}

// record ends a round. If nobody answers any more, the rest of a large peer does not wait for its turn.
func (s *sweep) record(chosen []*path, answered []bool) {
	for i, p := range chosen {
		p.note(answered[i])
	}

	s.silentRounds++
	if slices.Contains(answered, true) {
		s.silentRounds = 0
	}
	if s.silentRounds != changeAfter {
		return
	}
	for _, p := range s.paths {
		if p.state == proved {
			p.state = untried
		}
	}
}
