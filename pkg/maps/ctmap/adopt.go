package ctmap

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// Adopt writes the entry of a direct flow that is older than the programs, which judge it at its next
// packet. Only the ends, Protocol, Expires, SeenReply, Established, Exempt and InitiatorClosing of f count.
// fromOutside says that the initiator is neither the node nor one of its pods. Adopt returns the bytes
// for a backup.
func (c *Map) Adopt(f Flow, fromOutside bool) (key [40]byte, value [56]byte, err error) {
	e := entry{Expires: f.Expires, Flags: viaStack}
	low, high := f.Initiator, f.Responder
	if low.Compare(high) > 0 {
		low, high = high, low
		e.Flags |= initiatorIs1
	}

	if f.SeenReply {
		e.Flags |= seenReply
	}
	if f.Established {
		e.Flags |= established
	}
	if f.InitiatorClosing {
		e.Flags |= closingInit
	}
	if f.Exempt {
		e.Flags |= exempt
	}
	if fromOutside {
		e.Flags |= outside
	}

	ports := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, low.Port()), high.Port())
	copy(key[:], slices.Concat(low.Addr().AsSlice(), high.Addr().AsSlice(), ports, []byte{f.Protocol}))
	copy(value[:], bytesOf(&e))

	if err = c.lock.Do(func() error { return c.m.Put(key[:c.m.KeySize()], value[:]) }); err != nil {
		err = fmt.Errorf("record the connection from %s to %s: %w", f.Initiator, f.Responder, err)
	}
	return key, value, err
}
