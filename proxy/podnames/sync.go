package podnames

import (
	"cmp"
	"errors"
	"math"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/maps/podnamesmap"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// entry is one address of one pod.
type entry struct {
	client    *client
	addr      netip.Addr
	records   []*record
	usedUntil uint32 // no record expires before

	value     podnamesmap.Entry // in the kernel; zero: none
	written   []types.NameMatch // the selectors of value.Identity
	due       uint32            // time of the next sync
	waiting   uint32            // since when its set has no number; 0: it has one
	requested bool              // the agent was asked for that number
	revoked   bool              // written may have a selector that must not stay
	dirty     bool              // it is in Table.dirty
}

// touch queues an entry for the next flush.
func (t *Table) touch(e *entry) {
	if !e.dirty {
		e.dirty = true
		t.dirty = append(t.dirty, e)
		t.unsaved = true
	}
}

// flush is write for callers that leave a failure to the next sweep.
func (t *Table) flush() {
	if t.write() != nil {
		t.config.Count(wire.NamesFull)
	}
}

// write brings the kernel up to date with the queued entries. It makes no system call without any.
func (t *Table) write() error {
	if len(t.dirty)+len(t.undeleted) == 0 {
		return nil
	}

	var changed []*entry
	var keys []podnamesmap.Key
	var values []podnamesmap.Entry
	now := t.config.Now()
	for _, e := range t.dirty {
		e.dirty = false
		t.readUse(e)
		t.expire(e, now)

		switch value := t.desired(e, now); {
		case value == e.value:
			e.revoked = false
		case value.Identity == 0:
			t.undeleted = append(t.undeleted, e.client.key(e.addr))
			e.value = value
			e.written = nil
			e.usedUntil = 0
		default:
			if e.value.Identity == 0 {
				t.dropTombstones(e.client, func(s tombstone) bool { return s.Addr == e.addr })
			}
			changed = append(changed, e)
			keys = append(keys, e.client.key(e.addr))
			values = append(values, value)
		}

		if len(e.records) == 0 {
			delete(e.client.entries, e.addr)
		}
	}
	t.dirty = nil

	deleteErr := t.config.Kernel.Delete(t.undeleted)
	t.undeleted = slices.DeleteFunc(t.undeleted, func(k podnamesmap.Key) bool { return deleteErr == nil || slices.Contains(keys, k) })

	err := t.config.Kernel.Put(keys, values)
	for i, e := range changed {
		if err != nil { // a part was written
			values[i], _ = t.config.Kernel.Get(keys[i])
			e.due = 0
		}
		if values[i].Identity != e.value.Identity {
			e.written = t.sets.byIdentity[values[i].Identity]
		}
		e.value = values[i]
		e.revoked = e.revoked && err != nil
	}
	return errors.Join(deleteErr, err)
}

// readUse fetches the time that the programs write.
func (t *Table) readUse(e *entry) {
	if e.value.Identity != 0 {
		e.value, _ = t.config.Kernel.Get(e.client.key(e.addr))
		e.usedUntil = max(e.usedUntil, e.value.UsedUntil)
	}
}

// desired returns the value that the kernel should have, or zero. It sets the next sync.
func (t *Table) desired(e *entry, now uint32) podnamesmap.Entry {
	var selectors []types.NameMatch
	e.due = math.MaxUint32
	for _, r := range e.records {
		e.due = min(e.due, max(r.end(), e.usedUntil))
		selectors = append(selectors, r.selectors...)
	}

	last := e.lastSelected()
	if last == nil {
		e.waiting = 0
		return podnamesmap.Entry{}
	}
	id := t.identity(e, sortedSet(selectors), now)
	if id == 0 {
		return podnamesmap.Entry{}
	}

	value := podnamesmap.Entry{Identity: id, Expires: last.end(), UsedUntil: e.usedUntil, Idle: t.idle()}
	if r := t.resolvers[last.Resolver]; r != nil {
		value.Server = last.Server.Addr().As16()
		value.ServerPort = uint32(r.Port)
		value.ServerIdentity = r.Identity
	}
	return value
}

// lastSelected returns the record that opens the address longest, or nil.
func (e *entry) lastSelected() (last *record) {
	for _, r := range e.records {
		if r.class != classRemembered && (last == nil || r.end() > last.end()) {
			last = r
		}
	}
	return last
}

// identity returns the number of the selectors. If they have none, it asks for one, and returns
// the entry's present number or that of a subset.
func (t *Table) identity(e *entry, selectors []types.NameMatch, now uint32) uint32 {
	key := keyOf(selectors)
	set, known := t.sets.byKey[key]
	if known {
		e.waiting = 0
	} else {
		e.waiting = cmp.Or(e.waiting, now)
		e.due = 0
		e.requested = false
		if t.sets.charge(e.client.Namespace, key, now) {
			t.sets.sent[key] = t.sets.sent[key] || t.config.Want(selectors)
			e.requested = t.sets.sent[key]
		} else {
			t.config.Count(wire.NamesFull)
			e.due = now + grace
		}

		open := e.value.Identity != 0 && e.value.End() > now
		inGrace := !e.revoked && now < e.waiting+grace
		if open && (containsAll(selectors, e.written) || inGrace) {
			return e.value.Identity
		}
		set = t.sets.bestSubset(selectors, e.client)
	}

	if e.addr.Is4() {
		return uint32(set.IPv4)
	}
	return uint32(set.IPv6)
}
