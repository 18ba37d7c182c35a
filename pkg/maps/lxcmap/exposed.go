package lxcmap

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"sync/atomic"
)

// Mirror lets Put and Delete keep the addresses and identities in c too, where programs find them by
// endpoint id, and writes those that are in the map already.
func (l *Map) Mirror(c *Config) error {
	all, err := l.Dump()
	if err != nil {
		return err
	}
	l.config, l.ours = c, map[key]bool{}
	for addr, i := range all {
		k, _ := makeKey(addr) // the address comes from a key
		l.ours[k] = true
		if err := l.mirrored(addr, i, func() error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

// mirrored calls put, which writes an address into the map, and writes the same into the
// configuration. The address comes first, because a program that finds it in the map goes
// on by the endpoint's id. The identities are unknown meanwhile, so they are never stale,
// even if the agent dies.
func (l *Map) mirrored(addr netip.Addr, i Info, put func() error) error {
	if err := errors.Join(l.config.setIdentities(i.ID, 0), l.config.expose(addr, i)); err != nil {
		return err
	}
	if err := put(); err != nil {
		return err
	}
	other, err := l.config.address(i.ID, !addr.Is4())
	if err != nil {
		return err
	}
	if !other.IsUnspecified() {
		if o, _, err := l.Get(other); err != nil || o != i {
			return err
		}
	}
	return l.config.setIdentities(i.ID, uint64(i.PrefixIdentity)<<32|uint64(i.Identity))
}

// hideUnless takes an address from the configuration of the endpoint that has it in the map, unless
// that is the endpoint id. It comes before the change of the map: programs trust the copy, and
// after a kill only the map could tell where the copy is.
func (l *Map) hideUnless(addr netip.Addr, id uint16) error {
	if l.config == nil {
		return nil
	}
	former, found, err := l.Get(addr)
	if err != nil || !found || former.ID == id || former.ID >= MaxEndpoints { // another program may have written any id
		return err
	}
	return l.config.hide(addr, former.ID)
}

func (c *Config) setIdentities(id uint16, both uint64) error {
	return c.with(id, func() { atomic.StoreUint64(c.identitiesWord(id), both) })
}

// address returns an endpoint's address of one family; the unspecified one if it has none.
func (c *Config) address(id uint16, is4 bool) (addr netip.Addr, err error) {
	err = c.with(id, func() {
		var b []byte // ifindex, ip4, ip6
		for at := 24; at < 48; at += 8 {
			b = binary.NativeEndian.AppendUint64(b, atomic.LoadUint64(c.word(id, at)))
		}
		if addr = netip.AddrFrom16([16]byte(b[8:])); is4 {
			addr = netip.AddrFrom4([4]byte(b[4:]))
		}
	})
	return addr, err
}

// expose says where packets to an address of an endpoint go. A program that compares the
// address meanwhile sees none, or the whole of it: the words that it needs come first.
func (c *Config) expose(addr netip.Addr, i Info) error {
	return c.with(i.ID, func() {
		var b [8]byte
		mac := c.word(i.ID, 48)
		binary.NativeEndian.PutUint64(b[:], atomic.LoadUint64(mac))
		copy(b[:], i.NodeMAC[:])
		atomic.StoreUint64(mac, binary.NativeEndian.Uint64(b[:]))

		device := c.word(i.ID, 24) // with the IPv4 address
		binary.NativeEndian.PutUint64(b[:], atomic.LoadUint64(device))
		binary.NativeEndian.PutUint32(b[:], i.IfIndex)
		if addr.Is4() {
			copy(b[4:], addr.AsSlice())
		}
		atomic.StoreUint64(device, binary.NativeEndian.Uint64(b[:]))
		if addr.Is6() {
			a := addr.As16()
			atomic.StoreUint64(c.word(i.ID, 40), binary.NativeEndian.Uint64(a[8:]))
			atomic.StoreUint64(c.word(i.ID, 32), binary.NativeEndian.Uint64(a[:8]))
		}
	})
}

// hide takes an address of an endpoint away, if it is the one that is known.
func (c *Config) hide(addr netip.Addr, id uint16) error {
	if known, err := c.address(id, addr.Is4()); err != nil || known != addr {
		return err
	}
	return c.with(id, func() {
		if addr.Is4() {
			atomic.AndUint64(c.word(id, 24), binary.NativeEndian.Uint64([]byte{0xff, 0xff, 0xff, 0xff, 7: 0})) // ifindex stays
			return
		}
		atomic.StoreUint64(c.word(id, 32), 0)
		atomic.StoreUint64(c.word(id, 40), 0)
	})
}

// IfIndex returns the host side of an endpoint's veth; 0 if the endpoint is not exposed.
func (c *Config) IfIndex(id uint16) uint32 {
	var b [8]byte
	_ = c.with(id, func() { binary.NativeEndian.PutUint64(b[:], atomic.LoadUint64(c.word(id, 24))) })
	return binary.NativeEndian.Uint32(b[:])
}
