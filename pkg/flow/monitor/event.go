package monitor

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/identity"
	ptypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// Peer is one end of the packet or connection of an event.
type Peer struct {
	Addr           netip.Addr // zero if the packet was not IP
	Port           uint16     // of an ICMP echo: the identifier, at the source
	Identity       identity.NumericIdentity
	PrefixIdentity identity.NumericIdentity // 0 if no prefix selector covers the address
}

// Event is one record of the data plane. In a verdict of a policy, source and destination
// are those of the connection; in every other event, those of the packet.
type Event struct {
	Time        time.Time
	Type        flow.Type
	Verdict     ptypes.Verdict
	Reason      drop.Reason // drop.Forwarded for an allow
	Direction   ptypes.Direction
	Endpoint    uint16 // id of the endpoint whose policy or program decided; for type Lost: the endpoint that sent more events than its share
	Service     bool   // the packet was sent to a frontend
	Source      Peer
	Destination Peer
	Protocol    types.Proto // ProtoAny if the packet was not IP
	TCPFlags    flow.TCPFlags
	ICMPType    uint8 // of ICMP and ICMPv6
	ICMPCode    uint8
	Rule        ptypes.RuleID // 0: none
	Flags       flow.Flags
	Version     uint8  // of the record
	Revision    uint32 // policy revision that decided
	Length      uint32 // bytes from the network header on
	IfIndex     uint32 // device that the program ran on
	Lost        uint64 // number of lost events, if the type is Lost
}

// record is struct event.
type record struct {
	Timestamp                         uint64
	Type, Reason, Direction, Family   uint8
	Endpoint                          uint16
	Protocol, TCPFlags                uint8
	SourcePort, DestinationPort       [2]byte // big endian
	Length                            uint32
	SourceIdentity, DestIdentity      uint32
	SourcePrefix, DestPrefix          uint32
	Rule, Revision, IfIndex           uint32
	Version, Flags                    uint8
	L7                                uint16
	SourceAddress, DestinationAddress [16]byte
}

const (
	recordSize    = 88
	knownFlags    = flow.Reply | flow.Proxied | flow.Upstream | flow.Midstream | flow.Presumed | flow.Several
	typeDNSAnswer = 53
	eventService  = 0x80
)

// errUnknownType marks a record that only a later agent can read.
var errUnknownType = errors.New("agent and programs are of different versions")

// Decode reads a record of the ring. booted is the wall-clock time of the boot,
// to which the record's time is added. A record of a later version may be longer; the
// additional bytes are ignored. Bytes that are not a record give an error.
func Decode(b []byte, booted time.Time) (Event, error) {
	if len(b) < recordSize {
		return Event{}, fmt.Errorf("decode event: it has %d bytes, but a record has %d", len(b), recordSize)
	}
	u32 := func(at int) uint32 { return binary.NativeEndian.Uint32(b[at:]) }
	id := func(at int) identity.NumericIdentity { return identity.NumericIdentity(u32(at)) }
	family := b[11]
	e := Event{
		Time: booted.Add(time.Duration(binary.NativeEndian.Uint64(b))),
		Type: flow.Type(b[8]), Reason: drop.Reason(b[9]), Direction: ptypes.Direction(b[10]),
		Endpoint: binary.NativeEndian.Uint16(b[12:]), Protocol: types.Proto(b[14]), TCPFlags: flow.TCPFlags(b[15]),
		Length: u32(20), Rule: ptypes.RuleID(u32(40)), Revision: u32(44), IfIndex: u32(48),
		Source:      Peer{Port: binary.BigEndian.Uint16(b[16:]), Identity: id(24), PrefixIdentity: id(32)},
		Destination: Peer{Port: binary.BigEndian.Uint16(b[18:]), Identity: id(28), PrefixIdentity: id(36)},
	}
	switch {
	case e.Type < flow.Drop || e.Type > flow.Audit:
		return Event{}, fmt.Errorf("decode event: type %d is not known: %w", b[8], errUnknownType)
	case e.Direction > ptypes.Egress, family > bpf.FamilyV6:
		return Event{}, fmt.Errorf("decode event: direction %d or family %d is not known", b[10], family)
	}
	e.Source.Addr, e.Destination.Addr = address(family, b[56:72]), address(family, b[72:88])
	e.Service = b[53]&eventService != 0
	if e.Type == flow.Verdict && e.Reason == drop.Forwarded {
		e.Verdict = ptypes.Allow
	}
	if e.Version = b[52]; e.Version > 0 {
		e.Flags = flow.Flags(b[53]) & knownFlags
	} else if e.Verdict == ptypes.Allow && binary.NativeEndian.Uint16(b[54:]) != 0 {
		e.Flags = flow.Proxied
	}
	if family == bpf.FamilyV4 && e.Protocol == types.ProtoICMP || family == bpf.FamilyV6 && e.Protocol == types.ProtoICMPv6 {
		e.ICMPType, e.ICMPCode = b[18], b[19]
		e.Destination.Port = 0
	}
	return e, nil
}

func address(family uint8, b []byte) netip.Addr {
	switch family {
	case bpf.FamilyV4:
		return netip.AddrFrom4([4]byte(b))
	case bpf.FamilyV6:
		return netip.AddrFrom16([16]byte(b))
	}
	return netip.Addr{}
}
