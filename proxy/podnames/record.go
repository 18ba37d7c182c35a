package podnames

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// mergeAbove is the number of records of an entry from which equivalent ones are merged.
const mergeAbove = 32

// record says that a server gave an address for a name. The exported fields are stored.
type record struct {
	Names    []string       `json:"names"`    // the question and its CNAME chain; never changed
	Resolver uint64         `json:"resolver"` // 0: not known
	Server   netip.AddrPort `json:"server,omitzero"`
	TTL      uint32         `json:"ttl"`
	Seen     uint32         `json:"seen"`
	Expires  uint32         `json:"expires"`
	Copy     bool           `json:"copy,omitempty"`  // another pod asked
	Asker    string         `json:"asker,omitempty"` // of a copy
	// Unnamed means that names were lost or merged. Names then holds selectors.
	Unnamed bool `json:"unnamed,omitempty"`
	// Recovered means that it was read from the kernel. It is not shared, because some of its
	// selectors may stem from another server.
	Recovered bool `json:"recovered,omitempty"`

	selectors []types.NameMatch // that match Names, sorted
	epoch     uint32            // of the last answer
	serial    uint32            // of the last answer; it orders those of one second
	class     class             // under which the quota counts it

	// keptUntil prolongs the record for its own pod alone, whereas Expires also counts for copies.
	keptUntil uint32
	outdated  bool // its question has got a later answer
}

// end is the time until which the record opens its address without a use.
func (r *record) end() uint32 { return max(r.Expires, r.keptUntil) }

// order is greater for a later answer.
func (r *record) order() uint64 { return uint64(r.Seen)<<32 | uint64(r.serial) }

// matches reports whether the record has, or may have had, a name that m selects.
func (r *record) matches(m types.NameMatch) bool {
	return slices.ContainsFunc(r.Names, func(name string) bool {
		if !r.Unnamed {
			return m.Matches(name)
		}
		s := types.NameMatch(name)
		return m.Matches(s.Example()) || s.Matches(m.Example())
	})
}

// unname replaces the names by their selectors.
func (r *record) unname() {
	r.Unnamed = true
	r.Names = make([]string, len(r.selectors))
	for i, s := range r.selectors {
		r.Names[i] = string(s)
	}
}

func (e *entry) find(r *record) *record {
	for _, old := range e.records {
		if old.Resolver == r.Resolver && old.Copy == r.Copy && old.Unnamed == r.Unnamed && slices.Equal(old.Names, r.Names) {
			return old
		}
	}
	return nil
}

// add gives a pod a record for an address, or renews the one that it has. It reports whether
// the record is new or lives longer now.
func (t *Table) add(c *client, addr netip.Addr, r record) bool {
	e := c.entries[addr]
	if e == nil {
		e = &entry{client: c, addr: addr}
	}

	old := e.find(&r)
	if old == nil && len(e.records) >= mergeAbove {
		if len(r.selectors) == 0 {
			return false
		}
		r.unname()
		old = e.find(&r)
	}
	if old != nil {
		return t.renew(e, old, &r)
	}

	if classOf(c, &r) == classOwn && !t.quota.hasRoom(c, classOwn) {
		t.makeRoom(c, t.config.Now())
		if c.used[classOwn] >= limits[classOwn].pod {
			t.evict(c)
		}
	}
	if !t.admit(c, &r) {
		return false
	}

	c.entries[addr] = e
	e.records = append(e.records, new(r))
	t.touch(e)
	return true
}

func (t *Table) renew(e *entry, old, r *record) bool {
	old.epoch = r.epoch
	if r.Seen >= old.Seen {
		old.Server = r.Server
		old.Asker = r.Asker
		old.TTL = r.TTL
		old.Seen = r.Seen
		old.serial = r.serial
		old.outdated = false
	}

	if r.Expires <= old.Expires {
		return false
	}
	old.Expires = r.Expires
	t.unsaved = true

	if now := t.config.Now(); r.Copy && e.value.Expires > now+grace {
		e.due = min(e.due, now+(e.value.Expires-now)/2) // or each answer would write the entries of all pods
	} else {
		t.touch(e)
	}
	return true
}

// admit charges a record to the quota, if there is room.
func (t *Table) admit(c *client, r *record) bool {
	r.class = classOf(c, r)
	if !t.quota.hasRoom(c, r.class) {
		if r.class == classOwn {
			t.config.Count(wire.NamesFull)
		}
		return false
	}
	t.quota.charge(c, r.class, r.weight())
	return true
}

// remove reports whether it removed a record.
func (t *Table) remove(e *entry, unwanted func(*record) bool) bool {
	before := len(e.records)
	e.records = slices.DeleteFunc(e.records, func(r *record) bool {
		if !unwanted(r) {
			return false
		}
		t.quota.charge(e.client, r.class, -r.weight())
		return true
	})
	return len(e.records) < before
}

// revoke is remove for records whose selectors must end at the next flush, without grace.
func (t *Table) revoke(e *entry, unwanted func(*record) bool) bool {
	if !t.remove(e, unwanted) {
		return false
	}
	e.revoked = true
	t.touch(e)
	return true
}

// reselect matches the records against the current selectors, and moves them to their classes.
func (t *Table) reselect(e *entry) {
	e.records = slices.DeleteFunc(e.records, func(r *record) bool {
		selectors := t.sets.matching(r)
		if !slices.Equal(selectors, r.selectors) {
			r.selectors = selectors
			t.touch(e)
		}
		if classOf(e.client, r) == r.class {
			return false
		}
		t.touch(e)
		t.quota.charge(e.client, r.class, -r.weight())
		return r.Copy || !t.admit(e.client, r)
	})
}
