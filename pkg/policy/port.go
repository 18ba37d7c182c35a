package policy

import (
	"cmp"
	"math/bits"

	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// portKey is the part of a map key below the plane: protocol and port prefix.
// The zero value is every port of every protocol.
type portKey struct {
	proto wtypes.Proto
	port  uint16
	bits  uint8 // 0 to 16
}

func comparePortKeys(a, b portKey) int {
	return cmp.Or(cmp.Compare(a.proto, b.proto), cmp.Compare(a.port, b.port), cmp.Compare(a.bits, b.bits))
}

// covers reports whether every packet of o is a packet of k.
func (k portKey) covers(o portKey) bool {
	switch {
	case k.proto == wtypes.ProtoAny:
		return true
	case k.proto != o.proto || k.bits > o.bits:
		return false
	}
	return o.port&portMask(k.bits) == k.port
}

// portMask has the n leading bits of a port set, n from 0 to 16.
func portMask(n uint8) uint16 { return ^uint16(uint32(0xFFFF) >> n) }

// portKeys returns the smallest set of masked ports that covers a numeric port or range.
// End 0 means only the first port. A first port 0 means every port of the protocol,
// unless it is an ICMP type. An end below the first port means no port.
func portKeys(p types.Port) []portKey {
	proto, first, last := p.Proto, p.Port, p.End
	switch {
	case p.ICMPType:
		return []portKey{{proto, first, 16}}
	case proto == wtypes.ProtoAny || first == 0:
		return []portKey{{proto: proto}}
	}
	if last == 0 {
		last = first
	}
	var out []portKey
	for at, end := uint32(first), uint32(last)+1; at < end; {
		size := at & -at // the biggest block that starts here
		if fit := uint32(1) << (bits.Len32(end-at) - 1); fit < size {
			size = fit
		}
		out = append(out, portKey{proto, uint16(at), uint8(16 - bits.TrailingZeros32(size))})
		at += size
	}
	return out
}

// PortLines returns how many lines the ports of a rule take for each peer.
func PortLines(ports []types.Port) (lines int) {
	if ports == nil {
		return 1
	}
	for _, p := range ports {
		lines += len(portKeys(p))
	}
	return lines
}
