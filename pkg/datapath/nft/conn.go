package nft

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// timeout bounds the life of a Conn.
const timeout = 20 * time.Second

// ErrUnsupported says that the kernel cannot have any table.
var ErrUnsupported = errors.New("the kernel has no nftables")

// Conn is a netlink socket for nftables.
type Conn struct{ socket *netlink.Conn }

// With calls use with a Conn, which works until ctx ends or the time is up.
func With(ctx context.Context, use func(Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	socket, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{MessageBufferSize: 64 << 10})
	if errors.Is(err, unix.EPROTONOSUPPORT) {
		return ErrUnsupported
	}
	if err != nil {
		return fmt.Errorf("open a netlink socket for nftables: %w", err)
	}
	defer func() { _ = socket.Close() }()
	defer context.AfterFunc(ctx, func() { _ = socket.SetDeadline(time.Now()) })()

	_, err = socket.Execute(message(unix.NFT_MSG_GETGEN, 0, nftables.TableFamilyUnspecified, nil))
	if errors.Is(err, unix.EINVAL) { // the answer for an unknown subsystem
		return ErrUnsupported
	}
	if err != nil {
		return fmt.Errorf("ask the kernel for nftables: %w", err)
	}
	return use(Conn{socket})
}

// message puts a struct nfgenmsg before the attributes.
func message(kind netlink.HeaderType, flags netlink.HeaderFlags, family nftables.TableFamily, attrs []byte) netlink.Message {
	return netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | kind, Flags: netlink.Request | flags},
		Data:   append([]byte{byte(family), unix.NFNETLINK_V0, 0, 0}, attrs...),
	}
}

// dump calls each for the objects of a kind. The names narrow it to a table, and then to a
// chain or set: these are the attributes 1 and 2 of every request.
func (c Conn) dump(kind netlink.HeaderType, family nftables.TableFamily, names []string, each func(nftables.TableFamily, attributes)) error {
	request := netlink.NewAttributeEncoder()
	for i, name := range names {
		request.String(uint16(i+1), name)
	}
	attrs, err := request.Encode()
	if err != nil {
		return err
	}

	for {
		answers, err := c.socket.Execute(message(kind, netlink.Dump, family, attrs))
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("read nftables: %w", err)
		}

		// A commit to any table marks a dump as interrupted. That of a large set might never end unmarked.
		interrupted := func(m netlink.Message) bool { return m.Header.Flags&netlink.DumpInterrupted != 0 }
		if kind != unix.NFT_MSG_GETSETELEM && slices.ContainsFunc(answers, interrupted) {
			continue
		}

		const familyOffset, attributesOffset = 0, 4 // a struct nfgenmsg comes first
		for _, m := range answers {
			each(nftables.TableFamily(m.Data[familyOffset]), parse(m.Data[attributesOffset:]))
		}
		return nil
	}
}

// attributes are those of one level of a message. A missing one has the zero value.
type attributes []netlink.Attribute

func parse(data []byte) attributes {
	list, _ := netlink.UnmarshalAttributes(data) // none after an error
	return list
}

func (list attributes) bytes(kind uint16) []byte {
	for _, a := range list {
		if a.Type&^(netlink.Nested|netlink.NetByteOrder) == kind {
			return a.Data
		}
	}
	return nil
}

func (list attributes) nested(kind uint16) attributes { return parse(list.bytes(kind)) }
func (list attributes) text(kind uint16) string       { return unix.ByteSliceToString(list.bytes(kind)) }

func (list attributes) number(kind uint16) uint64 {
	switch b := list.bytes(kind); len(b) {
	case 4:
		return uint64(binary.BigEndian.Uint32(b))
	case 8:
		return binary.BigEndian.Uint64(b)
	}
	return 0
}
