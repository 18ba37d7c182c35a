package nft

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// elementsPerMessage keeps a list of elements below the 64 KiB of a netlink attribute.
const elementsPerMessage = 512

// Batch collects the changes of one transaction. The library's Conn only encodes them: in
// v0.3.0 it cannot send a masquerade that has both ports and flags.
type Batch struct {
	*nftables.Conn
	rules  []netlink.Message // they follow the library's messages
	chains []string          // of BaseChain
	sets   uint32
	err    error
}

// Commit makes all the changes that fill asks for, or none.
func Commit(ctx context.Context, fill func(*Batch)) error {
	var messages []netlink.Message
	b := Batch{Conn: &nftables.Conn{TestDial: func(encoded []netlink.Message) ([]netlink.Message, error) {
		messages = append(messages, encoded...)
		return nil, io.EOF // no answers
	}}}
	fill(&b)
	if err := errors.Join(b.err, b.Flush()); err != nil {
		return fmt.Errorf("encode a change of nftables: %w", err)
	}

	if len(messages) > 0 {
		messages = messages[1 : len(messages)-1] // without the begin and end
	}
	messages = append(messages, b.rules...)
	if len(messages) == 0 {
		return nil
	}
	return With(ctx, func(c Conn) error { return c.send(messages) })
}

// send asks only for the last acknowledgement. Errors come before it, so the first answer is the result.
func (c Conn) send(changes []netlink.Message) error {
	size := 4096
	for i, m := range changes {
		changes[i].Header = netlink.Header{Type: m.Header.Type, Flags: m.Header.Flags &^ (netlink.Acknowledge | netlink.Echo)}
		size += unix.NLMSG_HDRLEN + len(m.Data)
	}
	changes[len(changes)-1].Header.Flags |= netlink.Acknowledge

	marker := func(kind netlink.HeaderType) []netlink.Message {
		return []netlink.Message{{
			Header: netlink.Header{Type: kind, Flags: netlink.Request},
			Data:   []byte{0, 0, 0, unix.NFNL_SUBSYS_NFTABLES},
		}}
	}

	// A transaction is one datagram. If its errors overflow the socket, the first one still counts.
	err := errors.Join(
		c.socket.SetWriteBuffer(size),
		c.socket.SetOption(netlink.CapAcknowledge, true),
		c.socket.SetOption(netlink.NoENOBUFS, true),
	)
	if err == nil {
		_, err = c.socket.SendMessages(slices.Concat(marker(unix.NFNL_MSG_BATCH_BEGIN), changes, marker(unix.NFNL_MSG_BATCH_END)))
	}
	if err == nil {
		_, err = c.socket.Receive()
	}
	if err != nil {
		return fmt.Errorf("change nftables: %w", err)
	}
	return nil
}

// Set adds a set of any size, and returns the lookup of the loaded value in it.
func (b *Batch) Set(s *nftables.Set, elements []nftables.SetElement) Exprs {
	b.sets++
	s.ID = b.sets // the library's counter is not safe for concurrent use
	first := min(len(elements), elementsPerMessage)
	b.err = errors.Join(b.err, b.AddSet(s, elements[:first]))
	b.AddElements(s, elements[first:])
	return Exprs{&expr.Lookup{SourceRegister: register, SetName: s.Name, SetID: s.ID}}
}

// AddElements adds any number of elements to a set that exists.
func (b *Batch) AddElements(s *nftables.Set, elements []nftables.SetElement) {
	for some := range slices.Chunk(elements, elementsPerMessage) {
		b.err = errors.Join(b.err, b.SetAddElements(s, some))
	}
}

// DeleteElements removes any number of elements from a set.
func (b *Batch) DeleteElements(s *nftables.Set, elements []nftables.SetElement) {
	for some := range slices.Chunk(elements, elementsPerMessage) {
		b.err = errors.Join(b.err, b.SetDeleteElements(s, some))
	}
}

// Append adds a rule at the end of a chain. The comment may be empty.
func (b *Batch) Append(c *nftables.Chain, comment string, parts ...Exprs) {
	b.rule(netlink.Append, 0, c, comment, parts)
}

// Insert adds a rule after the one with a handle, or at the beginning of the chain if that is 0.
func (b *Batch) Insert(c *nftables.Chain, after uint64, comment string, parts ...Exprs) {
	var place netlink.HeaderFlags
	if after != 0 {
		place = netlink.Append
	}
	b.rule(place, after, c, comment, parts)
}

// Delete removes a rule.
func (b *Batch) Delete(c *nftables.Chain, handle uint64) {
	b.err = errors.Join(b.err, b.DelRule(&nftables.Rule{Table: c.Table, Chain: c, Handle: handle}))
}

// protocolOfExtension returns the protocol whose ports a rule matches by an extension of iptables; 0: there is none.
func protocolOfExtension(rule Exprs) uint32 {
	for _, e := range rule {
		if m, ok := e.(*expr.Match); ok && m.Name == "udp" {
			return unix.IPPROTO_UDP
		} else if ok && m.Name == "tcp" {
			return unix.IPPROTO_TCP
		}
	}
	return 0
}

func (b *Batch) rule(place netlink.HeaderFlags, neighbour uint64, c *nftables.Chain, comment string, parts []Exprs) {
	rule := netlink.NewAttributeEncoder()
	rule.String(unix.NFTA_RULE_TABLE, c.Table.Name)
	rule.String(unix.NFTA_RULE_CHAIN, c.Name)
	if neighbour != 0 {
		rule.Bytes(unix.NFTA_RULE_POSITION, binary.BigEndian.AppendUint64(nil, neighbour))
	}
	rule.Nested(unix.NFTA_RULE_EXPRESSIONS, func(list *netlink.AttributeEncoder) error {
		for _, e := range slices.Concat(parts...) {
			list.Do(netlink.Nested|unix.NFTA_LIST_ELEM, func() ([]byte, error) { return encode(byte(c.Table.Family), e) })
		}
		return nil
	})
	if protocol := protocolOfExtension(slices.Concat(parts...)); protocol != 0 { // the extension refuses a rule that does not name its protocol
		rule.Nested(unix.NFTA_RULE_COMPAT, func(compat *netlink.AttributeEncoder) error {
			compat.Bytes(unix.NFTA_RULE_COMPAT_PROTO, binary.BigEndian.AppendUint32(nil, protocol))
			compat.Uint32(unix.NFTA_RULE_COMPAT_FLAGS, 0)
			return nil
		})
	}
	if comment != "" {
		rule.Bytes(unix.NFTA_RULE_USERDATA, userdata.AppendString(nil, userdata.TypeComment, comment))
	}

	attrs, err := rule.Encode()
	b.rules = append(b.rules, message(unix.NFT_MSG_NEWRULE, netlink.Create|place, c.Table.Family, attrs))
	b.err = errors.Join(b.err, err)
}

// encode is expr.Marshal, but keeps the flags of a masquerade with ports, and knows DirectedCt.
func encode(family byte, e expr.Any) ([]byte, error) {
	if ct, ok := e.(DirectedCt); ok {
		return ct.encode()
	}
	masq, ok := e.(*expr.Masq)
	if !ok || !masq.ToPorts {
		return expr.Marshal(family, e)
	}

	flags := uint32(expr.NF_NAT_RANGE_PROTO_SPECIFIED) // without it the kernel ignores the ports
	for flag, on := range map[uint32]bool{
		expr.NF_NAT_RANGE_PROTO_RANDOM:       masq.Random,
		expr.NF_NAT_RANGE_PROTO_RANDOM_FULLY: masq.FullyRandom,
		expr.NF_NAT_RANGE_PERSISTENT:         masq.Persistent,
	} {
		if on {
			flags |= flag
		}
	}

	out := netlink.NewAttributeEncoder()
	out.ByteOrder = binary.BigEndian
	out.String(unix.NFTA_EXPR_NAME, "masq")
	out.Nested(unix.NFTA_EXPR_DATA, func(data *netlink.AttributeEncoder) error {
		data.Uint32(unix.NFTA_MASQ_FLAGS, flags)
		data.Uint32(unix.NFTA_MASQ_REG_PROTO_MIN, masq.RegProtoMin)
		data.Uint32(unix.NFTA_MASQ_REG_PROTO_MAX, masq.RegProtoMax)
		return nil
	})
	return out.Encode()
}

// DirectedCt reads or sets a property of one direction of a connection, by default the original one. The library encodes a
// direction only for some keys.
type DirectedCt struct{ *expr.Ct }

func (ct DirectedCt) encode() ([]byte, error) {
	registerAttr := uint16(unix.NFTA_CT_DREG)
	if ct.SourceRegister {
		registerAttr = unix.NFTA_CT_SREG
	}

	out := netlink.NewAttributeEncoder()
	out.ByteOrder = binary.BigEndian
	out.String(unix.NFTA_EXPR_NAME, "ct")
	out.Nested(unix.NFTA_EXPR_DATA, func(data *netlink.AttributeEncoder) error {
		data.Uint32(unix.NFTA_CT_KEY, uint32(ct.Key))
		data.Uint32(registerAttr, ct.Register)
		data.Uint8(unix.NFTA_CT_DIRECTION, uint8(ct.Direction))
		return nil
	})
	return out.Encode()
}
