package backupmap

import "net/netip"

// Table is the view of one table's backups.
type Table struct {
	m    *Map
	kind Kind
}

// Table returns the view of a table.
func (m *Map) Table(kind Kind) Table { return Table{m, kind} }

// Each calls fn with the padded key and the value of each backup; if addr is valid, only with
// those of its flows.
func (t Table) Each(addr netip.Addr, fn func(key *[40]byte, value *[56]byte)) error {
	visit := func(k *key, b *backup) error {
		if k.Kind == t.kind {
			fn(&k.Key, &b.Value)
		}
		return nil
	}

	if addr.IsValid() {
		return t.m.eachOf(addr, visit)
	}
	if used := &t.m.ledger.Used; used[poolTCP].Load() == 0 && used[poolOther].Load() == 0 {
		return nil
	}
	return t.m.each(visit)
}

// Find returns the value of an entry's backup. It returns false if there is none, or it cannot be read.
func (t Table) Find(padded [40]byte) (value [56]byte, found bool) {
	var b backup
	found = t.m.hash != nil && t.m.hash.Lookup(&key{padded, t.kind}, &b) == nil
	return b.Value, found
}

// Delete deletes the backup of an entry, if it has one.
func (t Table) Delete(padded [40]byte) error { return t.m.delete(&key{padded, t.kind}) }

// Purge deletes the backups of an address, also those of the other tables.
func (t Table) Purge(addr netip.Addr) error { return t.m.Purge(addr) }

func (t Table) counts() *unprotected { return &t.m.ledger.Unprotected[t.kind-Conntrack4] }

// EndUnprotected must be called before the entry of an unprotected connection is deleted.
func (t Table) EndUnprotected() { t.counts().Ended.Add(1) }

// CountLost must be called before a sweep of the table, and its result afterwards, with the
// number of unprotected connections that the sweep has left. The missing ones were evicted.
// Connections that begin or end during the sweep can only hide a loss until a later one.
func (t Table) CountLost() func(left int) {
	c := t.counts()
	began := c.Began.Load()
	return func(left int) { c.Lost.Add(uint32(max(c.open(began)-left, 0))) }
}

// open returns how many of the connections that have begun are neither ended nor known to be lost.
func (c *unprotected) open(began uint32) int {
	return int(int32(began - c.Ended.Load() - c.Lost.Load()))
}
