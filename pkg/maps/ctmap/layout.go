package ctmap

import (
	"encoding/binary"
	"errors"
	"math"
	"net/netip"

	"github.com/cilium/ebpf"
)

// Flags of an entry (CT_* of bpf/lib/types.h).
const (
	initiatorIs1 = 1 << 0
	seenReply    = 1 << 1
	closingInit  = 1 << 2
	closingResp  = 1 << 3
	established  = 1 << 4
	viaStack     = 1 << 7
	viaService   = 1 << 8
	presumed     = 1 << 9
	exempt       = 1 << 10
	outside      = 1 << 11
	forwarded    = 1 << 13
	byClient     = 1 << 14
)

// Flow is one connection, seen from the end that opened it.
type Flow struct {
	// Initiator and Responder are the two ends. An ICMP echo has its identifier
	// as the initiator's port and 0 as the responder's; other ICMP messages have
	// their type as both; protocols without ports have 0.
	Initiator netip.AddrPort
	Responder netip.AddrPort
	Protocol  uint8
	Packets   uint64 // both directions
	Bytes     uint64
	Expires   uint32 // seconds of bpf.FlowTime

	SeenReply        bool
	InitiatorClosing bool // FIN or RST seen from it
	ResponderClosing bool
	Established      bool // a TCP segment other than SYN was seen
	Service          bool // the initiator sent to a frontend, and Responder is the backend
	Exempt           bool // kube-proxy has hidden the initiator, so the flow is not judged
	Presumed         bool // Responder is a frontend that kube-proxy translates
	Outside          bool // the initiator is neither a local pod nor the node, whose address it may have
	Forwarded        bool // with Outside: if the initiator's address is any node's, that node has masqueraded a client
	ByClient         bool // the initiator is a forwarded client that was judged by its own address
	Stack            bool // the initiator's last packet passed the node's stack

	// Revisions under which the flow was allowed; 0: that end is not a local endpoint.
	EgressRevision  uint32
	IngressRevision uint32
	// Numbers of the rules that allowed it; 0: none.
	EgressRule  uint32
	IngressRule uint32

	InitiatorID uint16 // endpoint id; 0: not a local endpoint
	ResponderID uint16
	Opened      uint32 // seconds of bpf.FlowTime; 0: not known

	Leg   Leg
	Named uint32 // the responder's identity if it came from a DNS answer, else 0
}

// Leg tells the two connections of a proxied flow apart, which may have the same ends.
type Leg uint8

// The legs, numbered as in bpf/lib/types.h.
const (
	Direct Leg = iota // the flow is not proxied
	Client            // from the client to the proxy
	Server            // from the proxy to the server
)

// key4 is struct ct4_key. Side 0 has the smaller address, then port.
type key4 struct {
	Addr     [2][4]byte
	Port     [2][2]byte // big endian
	Protocol uint8
	Leg      uint8
	Pad      [2]byte
}

// key6 is struct ct6_key.
type key6 struct {
	Addr     [2][16]byte
	Port     [2][2]byte // big endian
	Protocol uint8
	Leg      uint8
	Pad      [2]byte
}

// entry is struct ct_entry.
type entry struct {
	Packets, Bytes                  uint64
	Expires, Flags                  uint32
	EgressRevision, IngressRevision uint32
	EgressRule, IngressRule         uint32
	Endpoint                        [2]uint16 // initiator, responder
	Named, Opened                   uint32
	Service, Kinds                  uint16
}

// fragKey is struct frag_key.
type fragKey struct {
	Source, Destination [16]byte
	ID                  [4]byte
	Protocol, Family    uint8
	Pad                 [2]byte
}

// fragEntry is struct frag_entry.
type fragEntry struct {
	Source, Destination [2]byte
	Protocol, ICMPType  uint8
	Headers             uint16
}

// rawKey is a key of either family.
type rawKey interface {
	key4 | key6
	// decode sets the ends, protocol and leg of a flow whose initiator is on side 0 or 1.
	decode(f *Flow, initiator uint32)
}

func (k key4) decode(f *Flow, i uint32) {
	f.Initiator = netip.AddrPortFrom(netip.AddrFrom4(k.Addr[i]), binary.BigEndian.Uint16(k.Port[i][:]))
	f.Responder = netip.AddrPortFrom(netip.AddrFrom4(k.Addr[1-i]), binary.BigEndian.Uint16(k.Port[1-i][:]))
	f.Protocol, f.Leg = k.Protocol, Leg(k.Leg)
}

func (k key6) decode(f *Flow, i uint32) {
	f.Initiator = netip.AddrPortFrom(netip.AddrFrom16(k.Addr[i]), binary.BigEndian.Uint16(k.Port[i][:]))
	f.Responder = netip.AddrPortFrom(netip.AddrFrom16(k.Addr[1-i]), binary.BigEndian.Uint16(k.Port[1-i][:]))
	f.Protocol, f.Leg = k.Protocol, Leg(k.Leg)
}

// decode sets all fields of f. It writes in place, because copies are much of the time of a sweep.
func decode[K rawKey](f *Flow, k K, e *entry) {
	k.decode(f, e.Flags&initiatorIs1)
	f.Packets, f.Bytes, f.Expires = e.Packets, e.Bytes, e.Expires
	f.SeenReply, f.Established, f.Service = e.Flags&seenReply != 0, e.Flags&established != 0, e.Flags&viaService != 0
	f.Exempt, f.Presumed, f.Outside = e.Flags&exempt != 0, e.Flags&presumed != 0, e.Flags&outside != 0
	f.Stack, f.Forwarded = e.Flags&viaStack != 0, e.Flags&forwarded != 0
	f.ByClient = e.Flags&byClient != 0
	f.InitiatorClosing, f.ResponderClosing = e.Flags&closingInit != 0, e.Flags&closingResp != 0
	f.EgressRevision, f.IngressRevision, f.EgressRule, f.IngressRule = e.EgressRevision, e.IngressRevision, e.EgressRule, e.IngressRule
	f.InitiatorID, f.ResponderID, f.Opened, f.Named = e.Endpoint[0], e.Endpoint[1], e.Opened, e.Named
}

// Specs are the layouts of a family's map that OpenOrCreate takes, of any room; the first
// is that of now.
func Specs(f Family) []*ebpf.MapSpec { return []*ebpf.MapSpec{spec(f, 0), spec1(f)} }

// Newest returns the largest revision and the largest rule number of any flow, also of
// those that only the former map has.
func (c *Map) Newest() (revision, rule uint32, err error) {
	see := func(f Flow) bool {
		for _, r := range []uint32{f.EgressRevision, f.IngressRevision} {
			if r != math.MaxUint32 { // of an endpoint without policy
				revision = max(revision, r)
			}
		}
		rule = max(rule, f.EgressRule, f.IngressRule)
		return true
	}
	err = c.Each(see)
	if former := c.Former(); former != nil {
		err = errors.Join(err, (&Map{m: former, family: c.family}).Each(see))
	}
	return revision, rule, err
}
