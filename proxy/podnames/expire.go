package podnames

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/proxy/wire"
)

// tombstone is an entry that has expired. It stays in the kernel, where it opens nothing, so
// that the agent can explain a drop.
type tombstone struct {
	Addr netip.Addr `json:"addr"`
	Name string     `json:"name"`

	identity, end uint32
}

// idle is the time for which a use keeps an address open. It has a second more, because the
// clock is rounded down.
func (t *Table) idle() uint32 { return t.minTTL + 1 }

// lifetime is the time for which an answer counts.
func (t *Table) lifetime(ttl uint32) uint32 { return max(min(ttl, maxTTL)+1, t.idle()) }

// expire removes the records that have run out, unless the pod uses the address.
func (t *Table) expire(e *entry, now uint32) {
	last := e.lastSelected()
	t.remove(e, func(r *record) bool { return max(r.end(), e.usedUntil) <= now })
	if last == nil || e.lastSelected() != nil || e.value.Identity == 0 {
		return
	}

	t.config.Count(wire.NamesExpired)
	if e.value.End() <= now {
		t.addTombstone(e.client, tombstone{Addr: e.addr, Name: last.Names[0], identity: e.value.Identity, end: e.value.End()})
		*e = entry{client: e.client, addr: e.addr, records: e.records}
	}
}

func (t *Table) addTombstone(c *client, s tombstone) {
	c.tombstones = append(c.tombstones, s)
	t.tombstones++
	if len(c.tombstones) > maxPodTombstones || t.tombstones > maxTombstones {
		t.undeleted = append(t.undeleted, c.key(c.tombstones[0].Addr))
		c.tombstones = c.tombstones[1:]
		t.tombstones--
	}
}

func (t *Table) dropTombstones(c *client, unwanted func(tombstone) bool) {
	c.tombstones = slices.DeleteFunc(c.tombstones, func(s tombstone) bool {
		if !unwanted(s) {
			return false
		}
		t.undeleted = append(t.undeleted, c.key(s.Addr))
		t.tombstones--
		return true
	})
}

// Sweep expires records, and repeats failed writes and unanswered requests. Call it every
// second. It returns the number of open pairs of pod and address.
func (t *Table) Sweep() (open int) {
	t.scanFlows()
	t.mu.Lock()
	defer t.mu.Unlock()

	now := t.config.Now()
	t.sets.sweep(now)
	for id, c := range t.clients {
		t.dropTombstones(c, func(s tombstone) bool {
			return c.deleted || now > s.end+keepExpired || t.sets.byIdentity[s.identity] == nil
		})
		if c.deleted && len(c.entries) == 0 {
			delete(t.clients, id)
		}

		if c.nextKeep <= now {
			t.keepLatest(c, now)
		}

		expiresSoon := false
		for _, e := range c.entries {
			expiresSoon = expiresSoon || e.due <= now+renewAhead
			if e.due <= now {
				t.touch(e)
			}
			if e.value.Identity != 0 {
				open++
			}
		}
		if expiresSoon {
			t.keepNamesInUse(c, now)
		}
	}

	t.flush()
	return open
}

// scanFlows prolongs the entries that have an open flow, three times in each minTTL. The
// programs see only the start of a flow: its other packets look up no name.
func (t *Table) scanFlows() {
	t.mu.Lock()
	now := t.config.Now()
	due := now >= t.nextScan && t.quota.node[classOwn]+t.quota.node[classCopy] > 0
	if due {
		t.nextScan = now + max(1, t.minTTL/3)
	}
	until := t.nextScan + t.idle() // a flow may last until just before the next scan
	t.mu.Unlock()
	if !due {
		return
	}

	t.config.Flows(func(endpoint uint16, to netip.Addr) {
		t.mu.Lock()
		defer t.mu.Unlock()
		c := t.clients[clientID{endpoint, t.config.IfIndex(endpoint)}]
		if c == nil {
			return
		}
		if e := c.entries[to]; e != nil && e.value.Identity != 0 {
			e.usedUntil = max(e.usedUntil, until)
			e.due = 0
		}
	})
}
