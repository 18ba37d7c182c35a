package lxcmap

import (
	"encoding/binary"
	"net/netip"
	"sync/atomic"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/types"
)

// Holds reports whether the kernel still has all that Put writes for an address: the entry,
// and its copy in the configuration. It needs Mirror.
func (l *Map) Holds(addr netip.Addr, want Info) (entry, mirror bool) {
	have, found, _ := l.Get(addr)
	c := l.config
	_ = c.with(want.ID, func() { // after an error, mirror is false
		bytesAt := func(offset int) []byte {
			return binary.NativeEndian.AppendUint64(nil, atomic.LoadUint64(c.word(want.ID, offset)))
		}
		both := atomic.LoadUint64(c.identitiesWord(want.ID))
		mirror = binary.NativeEndian.Uint32(bytesAt(24)) == want.IfIndex && types.MAC(bytesAt(48)) == want.NodeMAC &&
			(both == 0 || both == uint64(want.PrefixIdentity)<<32|uint64(want.Identity))
	})
	mirrored, _ := c.address(want.ID, addr.Is4())
	return found && have == want, mirror && mirrored == addr
}

// RemoveForeign deletes the entries that other programs have added since Mirror, and returns
// their number.
func (l *Map) RemoveForeign() (removed int, err error) {
	var keys []key
	if err := bpf.Each(l.m, func(k key, _ info) { keys = append(keys, k) }); err != nil {
		return 0, err
	}
	err = l.lock.Do(func() error {
		var foreign []key
		for _, k := range keys {
			if !l.ours[k] && l.m.Lookup(&k, &info{}) == nil { // else Delete has removed it meanwhile
				foreign = append(foreign, k)
			}
		}
		if err := bpf.Delete(l.m, foreign); err != nil {
			return err
		}
		removed = len(foreign)
		return nil
	})
	return removed, err
}

// Limited returns the value of SetLimited.
func (c *Config) Limited(id uint16) (limited bool) {
	_ = c.with(id, func() { // an id outside the array has no limit
		flags, _ := splitLink(atomic.LoadUint64(c.linkWord(id)))
		limited = flags&flagLimited != 0
	})
	return limited
}
