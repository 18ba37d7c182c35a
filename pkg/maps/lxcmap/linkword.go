package lxcmap

import (
	"encoding/binary"
	"errors"
	"sync/atomic"

	"github.com/weirnet/weir/pkg/types"
)

// Flags are the settings that an endpoint's programs read as one bit each. They are the
// CONFIG_* constants in bpf/lib/types.h, which also explains them.
type Flags uint16

// The flags, in the order of their bits.
const (
	FlagAudit Flags = 1 << iota
	FlagQuiet

	flagsEnd // SetFlags never changes higher bits

	flagFiltered   Flags = 1 << 7  // of the node; see SetFiltered
	flagUnguarded  Flags = 1 << 8  // not a setting; see SetUnguarded
	flagBalanced   Flags = 1 << 9  // not a setting; see SetBalanced
	flagLeaving    Flags = 1 << 10 // of the node; see SetLeaving
	flagAuditProxy Flags = 1 << 11 // of the node; see SetChained
	flagAntiSpoof  Flags = 1 << 12 // likewise
	flagHost       Flags = 1 << 13 // of the node; see SetHost
	flagReject     Flags = 1 << 14 // of the node; see SetReject
	flagLimited    Flags = 1 << 15 // not a setting; see SetLimited
)

// SetFlags sets all flags that this agent knows. Flows that are open are judged anew
// by the next SetPolicy.
func (c *Config) SetFlags(id uint16, flags Flags) error {
	return c.changeLink(id, func(old Flags, mac types.MAC) (Flags, types.MAC) {
		return old&^(flagsEnd-1) | flags, mac
	})
}

// Flags returns the flags that SetFlags has set.
func (c *Config) Flags(id uint16) (flags Flags, err error) {
	err = c.with(id, func() { flags, _ = splitLink(atomic.LoadUint64(c.linkWord(id))) })
	return flags & (flagsEnd - 1), err
}

// SetLimited notes whether the endpoint has a limit of bandwidth. Packets of such an
// endpoint do not take the fast path, which knows no limits.
func (c *Config) SetLimited(id uint16, limited bool) error {
	return c.setFlag(id, flagLimited, limited)
}

// SetReject chooses for all endpoints whether their denied packets are answered. The flag is
// in element 0, which no endpoint has.
func (c *Config) SetReject(reject bool) error { return c.setFlag(0, flagReject, reject) }

// SetFiltered chooses whether the packets between local pods pass the node's stack. Open flows follow
// when they are judged anew.
func (c *Config) SetFiltered(filtered bool) error { return c.setFlag(NodeID, flagFiltered, filtered) }

// SetChained chooses for the audited pods of chained mode whether their L7 rules use the proxy, and
// whether their packets with the address of a node or of another pod are dropped.
func (c *Config) SetChained(proxy, antiSpoof bool) error {
	if err := c.setFlag(NodeID, flagAntiSpoof, antiSpoof); err != nil {
		return err
	}
	return errors.Join(c.setFlag(NodeID, flagAuditProxy, proxy), c.setFlag(NodeID, flagLeaving, false))
}

// SetUnguarded chooses whether the packets of an endpoint in chained mode pass if only Weir's own checks would drop
// them. With NodeID it holds for all endpoints, but not for their own connections, nor if they pose as others.
func (c *Config) SetUnguarded(id uint16, on bool) error { return c.setFlag(id, flagUnguarded, on) }

// SetBalanced chooses whether Weir, and not kube-proxy, translates the new flows of an audited endpoint in chained
// mode. With NodeID it holds for all endpoints.
func (c *Config) SetBalanced(id uint16, on bool) error { return c.setFlag(id, flagBalanced, on) }

// Balanced returns the value of SetBalanced, or false if the map is closed.
func (c *Config) Balanced(id uint16) bool {
	var flags Flags
	_ = c.with(id, func() { flags, _ = splitLink(atomic.LoadUint64(c.linkWord(id))) })
	return flags&flagBalanced != 0
}

// SetLeaving turns off both choices of SetChained, and leaves new flows to Services to kube-proxy.
// It holds until the next SetChained.
func (c *Config) SetLeaving() error {
	return c.changeLink(NodeID, func(flags Flags, mac types.MAC) (Flags, types.MAC) {
		return flags&^(flagAuditProxy|flagAntiSpoof) | flagLeaving, mac
	})
}

// NodeID is the element that holds the node's own policy and flags.
const NodeID = 0

// Host is the state of host policy in the kernel.
type Host struct {
	On    bool // the policy word of NodeID counts
	Audit bool
}

// SetHost sets both flags of host policy in one store.
func (c *Config) SetHost(h Host) error {
	return c.changeLink(NodeID, func(flags Flags, mac types.MAC) (Flags, types.MAC) {
		if flags &^= flagHost | FlagAudit; h.On {
			flags |= flagHost
		}
		if h.Audit {
			flags |= FlagAudit
		}
		return flags, mac
	})
}

// Host returns the value of SetHost.
func (c *Config) Host() (h Host, err error) {
	err = c.with(NodeID, func() {
		flags, _ := splitLink(atomic.LoadUint64(c.linkWord(NodeID)))
		h = Host{On: flags&flagHost != 0, Audit: flags&FlagAudit != 0}
	})
	return h, err
}

func (c *Config) setFlag(id uint16, flag Flags, on bool) error {
	return c.changeLink(id, func(flags Flags, mac types.MAC) (Flags, types.MAC) {
		if on {
			return flags | flag, mac
		}
		return flags &^ flag, mac
	})
}

// SetMAC sets the MAC of a new pod's link. From then on the program updates it, with the
// source MAC of the last frame that had one of the pod's addresses.
func (c *Config) SetMAC(id uint16, mac types.MAC) error {
	return c.changeLink(id, func(flags Flags, _ types.MAC) (Flags, types.MAC) { return flags, mac })
}

// AdoptMAC does the same as SetMAC, but only if no MAC is known, as in maps of older
// versions.
func (c *Config) AdoptMAC(id uint16, mac types.MAC) error {
	return c.changeLink(id, func(flags Flags, known types.MAC) (Flags, types.MAC) {
		if known.IsZero() {
			known = mac
		}
		return flags, known
	})
}

// MAC returns the MAC to which frames for the pod are sent; zero if it was never set.
func (c *Config) MAC(id uint16) (mac types.MAC, err error) {
	err = c.with(id, func() { _, mac = splitLink(atomic.LoadUint64(c.linkWord(id))) })
	return mac, err
}

// changeLink replaces the flags and the MAC in one store that fails, and is repeated,
// if the program wrote meanwhile.
func (c *Config) changeLink(id uint16, change func(flags Flags, mac types.MAC) (Flags, types.MAC)) error {
	return c.with(id, func() {
		for p := c.linkWord(id); ; {
			old := atomic.LoadUint64(p)
			if atomic.CompareAndSwapUint64(p, old, joinLink(change(splitLink(old)))) {
				return
			}
		}
	})
}

// splitLink takes the word apart as it lies in memory: two bytes of flags, six of MAC.
func splitLink(word uint64) (flags Flags, mac types.MAC) {
	var b [8]byte
	binary.NativeEndian.PutUint64(b[:], word)
	return Flags(binary.NativeEndian.Uint16(b[:])), types.MAC(b[2:])
}

func joinLink(flags Flags, mac types.MAC) uint64 {
	var b [8]byte
	binary.NativeEndian.PutUint16(b[:], uint16(flags))
	copy(b[2:], mac[:])
	return binary.NativeEndian.Uint64(b[:])
}
