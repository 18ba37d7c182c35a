package policy

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/types"
)

// page holds the pods whose addresses differ only in the last byte. The pods of a node have
// such addresses, and a row of a page is much smaller than an element of a table. A page in a
// table never changes.
type page struct {
	first netip.Addr // its last byte is 0
	rows  []podRow   // sorted
}

// podRow is a Pod with the last byte of its address.
type podRow struct {
	ports    types.NamedPorts
	id, also identity.NumericIdentity
	last     byte
}

func (r podRow) pod() Pod { return Pod{Identity: r.id, Also: r.also, NamedPorts: r.ports} }

func withLastByte(a netip.Addr, last byte) netip.Addr {
	b := a.As16()
	if b[15] = last; a.Is4() {
		return netip.AddrFrom16(b).Unmap()
	}
	return netip.AddrFrom16(b)
}

func pageKey(a netip.Addr) []byte { return addrKey(withLastByte(a, 0)) }

// find returns the index of the row of an address of the page, or where it belongs.
func (p *page) find(a netip.Addr) (int, bool) {
	return slices.BinarySearchFunc(p.rows, a.As16()[15], func(r podRow, last byte) int { return cmp.Compare(r.last, last) })
}

// names returns the port names of all pods.
func (p *page) names() map[types.NamedPort]bool {
	out := map[types.NamedPort]bool{}
	for _, r := range p.rows {
		for name := range r.ports {
			out[name] = true
		}
	}
	return out
}

// Pod returns the pod with an address.
func (x *Index) Pod(a netip.Addr) (Pod, bool) {
	if p, ok := tablesOf(x).pods.Get(pageKey(a.Unmap())); ok {
		if i, ok := p.find(a); ok {
			return p.rows[i].pod(), true
		}
	}
	return Pod{}, false
}

// PodCount is the number of pod addresses known.
func (x *Index) PodCount() (n int) {
	for _, p := range tablesOf(x).pods.All {
		n += len(p.rows)
	}
	return n
}

// pageEdits holds changed copies of the pages of an Index, by their first addresses.
type pageEdits struct {
	x     *Index
	pages map[netip.Addr]*page
}

// of returns the copy of the page of an address.
func (e pageEdits) of(a netip.Addr) *page {
	first := withLastByte(a, 0)
	if e.pages[first] == nil {
		e.pages[first] = &page{first: first}
		if old, ok := tablesOf(e.x).pods.Get(addrKey(first)); ok {
			e.pages[first].rows = slices.Clone(old.rows)
		}
	}
	return e.pages[first]
}

// commit puts the copies into the tables.
func (e pageEdits) commit() {
	t := tablesOf(e.x)
	pods, named := t.pods.Txn(), t.named.Txn()
	for first, p := range e.pages {
		if old, was := pods.Delete(addrKey(first)); was {
			for name := range old.names() {
				named.Delete(appendAddr(nameKey(name), first))
			}
		}
		if len(p.rows) == 0 {
			continue
		}
		p.rows = slices.Clone(p.rows) // without spare room
		pods.Insert(addrKey(first), p)
		for name := range p.names() {
			named.Insert(appendAddr(nameKey(name), first), p)
		}
	}
	t.pods, t.named = pods.Commit(), named.Commit()
}
