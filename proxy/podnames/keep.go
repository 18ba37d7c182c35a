package podnames

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/pkg/policy/types"
)

const (
	// The records of one pod that outlast their TTL, and those among them that none of its rules selects.
	maxKept       = 256
	maxKeptUnused = 64

	// A kept record has a day left, so a stopped proxy closes nothing.
	keepAhead = 24 * 60 * 60
	keepRenew = 60 * 60
	keepPause = 10 // at most, between a lookup and the next choice of the kept records

	maxEmptyAnswers = 4096 // of a pod between two choices
)

// keepRank orders the records that compete for the places of a pod.
type keepRank int

const (
	rankName keepRank = iota
	rankPattern
	rankUnused // with it, a rule that comes later needs no restart of the pod
)

func (c *client) rankOf(r *record) keepRank {
	isOwnName := func(s types.NameMatch) bool { return !s.IsPattern() && contains(c.Selectors, s) }

	switch {
	case slices.ContainsFunc(r.selectors, isOwnName):
		return rankName
	case c.selectsAny(r.selectors):
		return rankPattern
	}
	return rankUnused
}

// NoAddresses notes that a server has told a pod that a name has no address of one family.
func (t *Table) NoAddresses(endpoint uint16, name string, ipv4 bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	c := t.clients[clientID{endpoint, t.config.IfIndex(endpoint)}]
	if c == nil || !t.keepsLatest || len(c.emptyAnswers) >= maxEmptyAnswers {
		return
	}

	t.answers++
	empty := record{Seen: t.config.Now(), serial: t.answers}
	c.emptyAnswers[question{name, ipv4}] = empty.order()
	t.keepSoon(c)
}

// keepSoon has keepLatest run before a new record can expire.
func (t *Table) keepSoon(c *client) {
	c.nextKeep = min(c.nextKeep, t.config.Now()+min(keepPause, t.minTTL/2))
}

// keepLatest prolongs the latest answers of a pod, and lets the others run out.
func (t *Table) keepLatest(c *client, now uint32) {
	c.nextKeep = now + keepRenew

	var chosen map[*record]bool
	if t.keepsLatest && !c.deleted {
		c.markOutdated()
		chosen = c.chooseKept()
	}

	for _, e := range c.entries {
		for _, r := range e.records {
			switch {
			case chosen[r] && r.keptUntil <= now+keepAhead-keepRenew:
				r.keptUntil = now + keepAhead
				t.touch(e)
			case !chosen[r] && r.keptUntil != 0:
				r.keptUntil = 0
				e.usedUntil = max(e.usedUntil, now+1) // it must expire in the kernel, to leave a tombstone
				t.touch(e)
			}
		}
	}
}

// hasQuestion reports whether the pod's next lookup can be seen to replace the record.
func (r *record) hasQuestion() bool {
	if r.Unnamed && (len(r.Names) != 1 || types.NameMatch(r.Names[0]).IsPattern()) {
		return false
	}
	return !r.Copy
}

// markOutdated marks the records whose question has got a later answer.
func (c *client) markOutdated() {
	latest := c.emptyAnswers
	c.emptyAnswers = map[question]uint64{}

	for e, r := range c.records((*record).hasQuestion) {
		q := questionOf(e, r)
		latest[q] = max(latest[q], r.order())
	}
	for e, r := range c.records((*record).hasQuestion) {
		r.outdated = r.outdated || r.order() < latest[questionOf(e, r)]
	}
}

// chooseKept fills the pod's places by rank, and within a rank by the last lookup or use.
func (c *client) chooseKept() map[*record]bool {
	type candidate struct {
		*record
		rank keepRank
		end  uint32
	}

	var candidates []candidate
	for e, r := range c.records((*record).hasQuestion) {
		if !r.outdated {
			candidates = append(candidates, candidate{r, c.rankOf(r), max(r.Expires, e.usedUntil)})
		}
	}
	slices.SortFunc(candidates, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(b.end, a.end), cmp.Compare(b.order(), a.order()))
	})

	places := min(len(candidates), maxKept)
	if firstUnused := slices.IndexFunc(candidates, func(c candidate) bool { return c.rank == rankUnused }); firstUnused >= 0 {
		places = min(places, firstUnused+maxKeptUnused)
	}

	chosen := make(map[*record]bool, places)
	for _, c := range candidates[:places] {
		chosen[c.record] = true
	}
	return chosen
}
