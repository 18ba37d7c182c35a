package nft

import (
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
)

// PortRange includes both its ends.
type PortRange struct{ First, Last uint16 }

// PortMapping gives the connections with a source port in From one in To.
type PortMapping struct{ From, To PortRange }

// These mappings are for a translation to the node's address. A port keeps its class, because a firewall without state
// admits answers only to ephemeral ports. They avoid the ports of the clients that node ports forward (bpf/lib/ports.h).
// Other privileged ports need none: netfilter keeps their class, and moves none to 512-599.
var (
	EphemeralPorts  = PortMapping{From: PortRange{32768, 65535}, To: PortRange{32768, 60999}}
	RegisteredPorts = PortMapping{From: PortRange{1024, 32767}, To: PortRange{1024, 32767}}
	ReservedPorts   = PortMapping{From: PortRange{550, 599}, To: PortRange{600, 1023}}
)

// Size returns the number of ports.
func (r PortRange) Size() int { return int(r.Last-r.First) + 1 }

// HasSource matches a packet of TCP or UDP whose source port is in the range.
func (r PortRange) HasSource() Exprs {
	const offset, length = 0, 2
	return Payload(expr.PayloadBaseTransportHeader, offset, length).
		then(&expr.Cmp{Op: expr.CmpOpGte, Register: register, Data: binaryutil.BigEndian.PutUint16(r.First)}).
		then(&expr.Cmp{Op: expr.CmpOpLte, Register: register, Data: binaryutil.BigEndian.PutUint16(r.Last)})
}

// Load writes the ends of the range into a register and the next one.
func (r PortRange) Load(first uint32) Exprs {
	return Exprs{
		&expr.Immediate{Register: first, Data: binaryutil.BigEndian.PutUint16(r.First)},
		&expr.Immediate{Register: first + 1, Data: binaryutil.BigEndian.PutUint16(r.Last)},
	}
}
