package ipam

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
)

// Reasons to refuse an address, to be compared with errors.Is.
var (
	ErrExhausted = errors.New("exhausted")
	ErrInUse     = errors.New("in use")
	ErrNotInPool = errors.New("not in pool")
)

// Pool is the state of one prefix. The zero value is not usable; see NewPool.
type Pool struct {
	name    string
	prefix  netip.Prefix
	first   netip.Addr // first and last address that may be handed out
	last    netip.Addr
	gateway netip.Addr
	size    uint64 // addresses that may be handed out; saturated

	used  map[netip.Addr]string // owner
	next  netip.Addr            // where the search continues
	freed map[netip.Addr]uint64 // the addresses freed last, each with its turn
	queue []freed               // the same addresses, oldest first; an entry whose turn differs from freed is void
	turn  uint64                // counts freed addresses
	avoid map[netip.Addr]bool   // addresses that Take does not pick; all inside the prefix, without the gateway
}

// maxFreed bounds the memory of a large pool. An address that was freed before so many others
// counts as never used, so it waits until the search comes round to it.
const maxFreed = 1024

// freed is a freed address with its turn.
type freed struct {
	addr netip.Addr
	turn uint64
}

// NewPool returns a pool with no address in use. The gateway may be outside the prefix but
// must be of its family; the zero Addr stands for the first address. The prefix must have
// at least one address besides the gateway.
func NewPool(name string, prefix netip.Prefix, gateway netip.Addr) (*Pool, error) {
	if !prefix.IsValid() {
		return nil, fmt.Errorf("pool %s: the prefix is not valid", name)
	}
	if prefix != prefix.Masked() {
		return nil, fmt.Errorf("pool %s: %s has host bits set; write %s", name, prefix, prefix.Masked())
	}
	p := &Pool{name: name, prefix: prefix, first: prefix.Addr(), last: lastOf(prefix),
		used: map[netip.Addr]string{}, freed: map[netip.Addr]uint64{}}
	hostBits := prefix.Addr().BitLen() - prefix.Bits()
	if hostBits > 1 {
		p.first = p.first.Next()
		if prefix.Addr().Is4() {
			p.last = p.last.Prev()
		}
	}
	p.size = math.MaxUint64
	if hostBits < 64 {
		p.size = 1 << hostBits
	}
	if p.first != prefix.Addr() && hostBits < 64 {
		p.size--
	}
	if p.last != lastOf(prefix) {
		p.size--
	}
	p.gateway = gateway
	if !gateway.IsValid() {
		p.gateway = p.first
	}
	if p.gateway.Is4() != prefix.Addr().Is4() {
		return nil, fmt.Errorf("pool %s: the gateway %s and the prefix %s are of different families", name, gateway, prefix)
	}
	if p.inside(p.gateway) {
		p.size--
	}
	if p.size == 0 {
		return nil, fmt.Errorf("pool %s: %s has no address besides the gateway %s; choose a shorter prefix", name, prefix, p.gateway)
	}
	p.next = p.first
	return p, nil
}

func lastOf(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for i := p.Bits(); i < len(b)*8; i++ {
		b[i/8] |= 0x80 >> (i % 8)
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}

func (p *Pool) inside(a netip.Addr) bool {
	return a.BitLen() == p.first.BitLen() && a.Compare(p.first) >= 0 && a.Compare(p.last) <= 0
}

// Prefix returns the pool's prefix.
func (p *Pool) Prefix() netip.Prefix { return p.prefix }

// Gateway returns the gateway's address, for which the node answers.
func (p *Pool) Gateway() netip.Addr { return p.gateway }

// Size returns how many addresses can be in use at once, and how many are. A
// size beyond 64 bits is 2^64-1 less the gateway.
func (p *Pool) Size() (used, size uint64) { return uint64(len(p.used)), p.size }

// IsExhausted reports whether Take would fail.
func (p *Pool) IsExhausted() bool {
	busy := uint64(len(p.used))
	for a := range p.avoid {
		if _, used := p.used[a]; !used {
			busy++
		}
	}
	return busy >= p.size
}

// Next returns the address at which the search for a free address continues; SetNext
// restores it after a restart. An address outside the pool is ignored.
func (p *Pool) Next() netip.Addr { return p.next }

// SetNext sets what Next returns.
func (p *Pool) SetNext(a netip.Addr) {
	if p.inside(a) {
		p.next = a
	}
}

// Take gives the owner the address that, as far as the pool knows, has been free for the
// longest time. It fails with ErrExhausted.
func (p *Pool) Take(owner string) (netip.Addr, error) {
	busy, kept := uint64(len(p.used)), uint64(0) // kept: freed addresses that Take must not pick
	for a := range p.avoid {
		if _, used := p.used[a]; !used {
			busy++
		}
		if p.freed[a] != 0 {
			kept++
		}
	}
	if busy >= p.size {
		others := ""
		if n := busy - uint64(len(p.used)); n > 0 {
			others = fmt.Sprintf(", and %d belong to nodes or to other Pod objects", n)
		}
		return netip.Addr{}, fmt.Errorf("pool %s %w: %d of %d%s", p.name, ErrExhausted, len(p.used), p.size, others)
	}
	if busy+uint64(len(p.freed))-kept >= p.size {
		a := p.oldestFreed()
		p.use(a, owner)
		return a, nil
	}
	// At least one address is neither in use nor freed nor avoided, so the search ends.
	for {
		a := p.next
		if p.next = a.Next(); a == p.last {
			p.next = p.first
		}
		if _, used := p.used[a]; !used && p.freed[a] == 0 && a != p.gateway && !p.avoid[a] {
			p.use(a, owner)
			return a, nil
		}
	}
}

// oldestFreed returns the address that was freed first, of those that Take may pick. The
// caller makes sure that there is one.
func (p *Pool) oldestFreed() netip.Addr {
	for p.void(p.queue[0]) {
		p.queue = p.queue[1:]
	}
	i := slices.IndexFunc(p.queue, func(f freed) bool { return !p.void(f) && !p.avoid[f.addr] })
	return p.queue[i].addr
}

// Avoid sets the addresses that Take must not pick, and replaces those of the last call.
// Addresses outside the pool are ignored. TakeAddr still gives out avoided addresses.
func (p *Pool) Avoid(addrs []netip.Addr) {
	p.avoid = map[netip.Addr]bool{}
	for _, a := range addrs {
		if p.inside(a) && a != p.gateway {
			p.avoid[a] = true
		}
	}
}

func (p *Pool) void(f freed) bool { return p.freed[f.addr] != f.turn }

func (p *Pool) use(a netip.Addr, owner string) {
	p.used[a] = owner
	delete(p.freed, a)
}

// TakeAddr gives the owner this address. It fails with ErrNotInPool, which
// includes addresses that are never handed out, or ErrInUse, which names the
// owner.
func (p *Pool) TakeAddr(a netip.Addr, owner string) error {
	if !p.inside(a) || a == p.gateway {
		return fmt.Errorf("address %s %w %s (%s to %s without the gateway %s)", a, ErrNotInPool, p.name, p.first, p.last, p.gateway)
	}
	if other, ok := p.used[a]; ok {
		return fmt.Errorf("address %s %w by %s", a, ErrInUse, other)
	}
	p.use(a, owner)
	return nil
}

// Free frees an address. It returns false if nobody had it.
func (p *Pool) Free(a netip.Addr) bool {
	if _, ok := p.used[a]; !ok {
		return false
	}
	delete(p.used, a)
	p.turn++
	p.freed[a] = p.turn
	p.queue = append(p.queue, freed{a, p.turn})
	for len(p.freed) > maxFreed {
		if oldest := p.queue[0]; !p.void(oldest) {
			delete(p.freed, oldest.addr)
		}
		p.queue = p.queue[1:]
	}
	if len(p.queue) > 64 && len(p.queue) > 2*len(p.freed) {
		p.queue = slices.DeleteFunc(p.queue, p.void)
	}
	return true
}
