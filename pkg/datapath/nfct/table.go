package nfct

import (
	"errors"
	"fmt"
	"time"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

const requestTimeout = 30 * time.Second

// Table is the conntrack table of the namespace in which it was opened. It is not safe for concurrent use.
type Table struct{ socket *netlink.Conn }

// With calls use with the table of the caller's namespace.
func With(use func(Table) error) error {
	socket, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{MessageBufferSize: 32 << 10}) // the most that a dump fills
	if err != nil {
		return fmt.Errorf("open a netlink socket for conntrack: %w", err)
	}
	return errors.Join(use(Table{socket}), socket.Close())
}

func message(kind netlink.HeaderType, flags netlink.HeaderFlags, family byte) netlink.Message {
	return netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_CTNETLINK<<8 | kind, Flags: netlink.Request | flags},
		Data:   []byte{family, unix.NFNETLINK_V0, 0, 0},
	}
}

func (t Tuple) message(kind netlink.HeaderType, flags netlink.HeaderFlags, attrs ...*nl.RtAttr) netlink.Message {
	m := message(kind, flags, byte(nl.GetIPFamily(t.From.Addr().AsSlice())))
	for _, a := range append(attrs, t.encode(nl.CTA_TUPLE_ORIG)) {
		m.Data = append(m.Data, a.Serialize()...)
	}
	return m
}

// execute sends requests in one system call, and returns the answer to the last one.
func (t Table) execute(requests ...netlink.Message) (answer []netlink.Message, err error) {
	if err := t.socket.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return nil, err
	}
	if _, err := t.socket.SendMessages(requests); err != nil {
		return nil, err
	}

	for range requests {
		answer, err = t.socket.Receive()
	}
	return answer, err
}

// List returns the entries of both families whose protocol has ports.
func List() (entries []Entry, err error) {
	err = Each(func(e Entry) { entries = append(entries, e) })
	return entries, err
}

// Each is List without a copy of the table, most of which is closed connections on a busy node.
func Each(fn func(Entry)) error {
	dump := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP)
	dump.AddData(&nl.Nfgenmsg{NfgenFamily: unix.AF_UNSPEC})
	err := dump.ExecuteIter(unix.NETLINK_NETFILTER, 0, func(data []byte) bool {
		if e := decodeEntry(netlink.Message{Data: data}); e.Original.To.Port() != 0 {
			fn(e)
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("list netfilter's connections: %w; the kernel needs the module nf_conntrack_netlink", err)
	}
	return nil
}

// Put writes an established entry in place of those that have one of its tuples. A kill cannot
// come between the deletions and the insertion, but a packet can: see Block.
func (t Table) Put(e Entry) error {
	_, err := t.execute(
		e.Original.message(nl.IPCTNL_MSG_CT_DELETE, netlink.Acknowledge),
		e.Reply.message(nl.IPCTNL_MSG_CT_DELETE, netlink.Acknowledge),
		e.Original.message(nl.IPCTNL_MSG_CT_NEW, netlink.Acknowledge|netlink.Create|netlink.Excl, e.encode()...))
	if err != nil {
		return fmt.Errorf("write netfilter's connection from %s to %s: %w", e.Original.From, e.Original.To, err)
	}
	return nil
}

// Delete removes the entry with a tuple, if there is one.
func (t Table) Delete(tuple Tuple) error {
	_, err := t.execute(tuple.message(nl.IPCTNL_MSG_CT_DELETE, netlink.Acknowledge))
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("delete netfilter's connection from %s to %s: %w", tuple.From, tuple.To, err)
	}
	return nil
}
