//go:build linux

package syngate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/socket"
)

const (
	passMark   = 0x57534e59
	localTable = 100 // pkg/proxy makes it; every address is local there

	minHeader, maxHeader = 20, 60 // bytes, of IPv4 and of TCP

	flagSYN = 0x02
	flagRST = 0x04
	flagACK = 0x10
)

const ipv4DestinationOffset = 16

// Offsets in the header of TCP.
const (
	sourcePortOffset      = 0
	destinationPortOffset = 2
	sequenceOffset        = 4
	ackOffset             = 8
	lengthOffset          = 12 // the upper four bits count words
	flagsOffset           = 13
	checksumOffset        = 16
)

// segment is a SYN or a reset.
type segment struct {
	guard.Tuple        // its sender is the client
	header      []byte // of TCP. The client sends the data of Fast Open again
}

func (s segment) sequence() uint32 { return binary.BigEndian.Uint32(s.header[sequenceOffset:]) }
func (s segment) isReset() bool    { return s.header[flagsOffset]&flagRST != 0 }
func (s segment) isSYN() bool      { return s.header[flagsOffset]&(flagSYN|flagRST|flagACK) == flagSYN }

// parseSegment takes what a raw socket has received: a packet of IPv4, or only the segment of IPv6.
func parseSegment(data []byte, from, to netip.Addr) (segment, bool) {
	if from.Is4() && len(data) >= minHeader {
		to = netip.AddrFrom4([4]byte(data[ipv4DestinationOffset:]))
		ipLength := int(data[0]&15) * 4
		data = data[min(len(data), ipLength):]
	}

	if len(data) < minHeader {
		return segment{}, false
	}
	length := int(data[lengthOffset]>>4) * 4
	if length < minHeader || length > len(data) {
		return segment{}, false
	}

	tuple := guard.Tuple{
		Client: netip.AddrPortFrom(from, binary.BigEndian.Uint16(data[sourcePortOffset:])),
		Server: netip.AddrPortFrom(to, binary.BigEndian.Uint16(data[destinationPortOffset:])),
	}
	s := segment{Tuple: tuple, header: slices.Clone(data[:length])}
	return s, s.isSYN() || s.isReset()
}

// rawSocket receives the resets and the unmarked SYNs of one family, and sends segments from any address.
type rawSocket struct {
	*net.IPConn
	raw syscall.RawConn
}

func openRawSocket(ipv6 bool) (*rawSocket, error) {
	network := "ip4:6"
	family := unix.AF_INET
	findHeader := bpf.Instruction(bpf.LoadMemShift{})
	level, options := unix.SOL_IP, []int{unix.IP_TRANSPARENT}
	if ipv6 {
		network = "ip6:6"
		family = unix.AF_INET6
		findHeader = bpf.LoadConstant{Dst: bpf.RegX}
		level, options = unix.SOL_IPV6, []int{unix.IPV6_TRANSPARENT, unix.IPV6_RECVPKTINFO}
	}

	rule := netlink.NewRule()
	rule.Family = family
	rule.Mark = passMark
	rule.Table = localTable
	rule.Priority = localTable + 1
	if err := netlink.RuleAdd(rule); err != nil && !errors.Is(err, unix.EEXIST) {
		return nil, fmt.Errorf("add a routing rule: %w", err)
	}

	c, err := net.ListenIP(network, nil)
	if err != nil {
		return nil, fmt.Errorf("open a raw socket: %w; the proxy needs CAP_NET_RAW", err)
	}

	err = errors.Join(attachFilter(c, findHeader, 2*maxHeader, 2*maxHeader, 0), socket.WithFD(c, func(fd int) error {
		err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20)
		for _, option := range options {
			err = errors.Join(err, unix.SetsockoptInt(fd, level, option, 1))
		}
		return err
	}))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("set up a raw socket: %w", err), c.Close())
	}

	raw, _ := c.SyscallConn() // it fails only for nil
	return &rawSocket{c, raw}, nil
}

// attachFilter lets a socket keep so many bytes of an unmarked SYN, of a reset, and of other segments.
func attachFilter(s socket.Socket, findHeader bpf.Instruction, ofSYN, ofReset, ofOthers uint32) error {
	program, err := bpf.Assemble([]bpf.Instruction{
		findHeader,
		bpf.LoadIndirect{Off: flagsOffset, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: flagRST, SkipFalse: 1},
		bpf.RetConstant{Val: ofReset},
		bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: flagSYN | flagACK},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: flagSYN, SkipFalse: 3},
		bpf.LoadExtension{Num: bpf.ExtMark},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: passMark, SkipTrue: 1},
		bpf.RetConstant{Val: ofSYN},
		bpf.RetConstant{Val: ofOthers},
	})
	if err != nil {
		return err
	}

	var filter []unix.SockFilter
	for _, i := range program {
		filter = append(filter, unix.SockFilter{Code: i.Op, Jt: i.Jt, Jf: i.Jf, K: i.K})
	}
	return socket.WithFD(s, func(fd int) error {
		fprog := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
		return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, fprog)
	})
}

func hideSYNs(l *net.TCPListener) error {
	return attachFilter(l, bpf.LoadConstant{Dst: bpf.RegX}, 0, math.MaxUint32, math.MaxUint32)
}

func showSYNs(l *net.TCPListener) error {
	return socket.WithFD(l, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0) })
}

// serve handles segments until the read deadline, and then those that are queued.
func (r *rawSocket) serve(handle func(segment)) {
	data := make([]byte, 2*maxHeader)
	control := make([]byte, unix.CmsgSpace(unix.SizeofInet6Pktinfo))
	readQueued := func(fd uintptr) {
		for {
			n, _, _, sender, err := unix.Recvmsg(int(fd), data, control, 0)
			if err != nil {
				return
			}

			var from, to netip.Addr
			switch a := sender.(type) {
			case *unix.SockaddrInet4:
				from = netip.AddrFrom4(a.Addr)
			case *unix.SockaddrInet6:
				from, to = netip.AddrFrom16(a.Addr), netip.AddrFrom16([16]byte(control[unix.SizeofCmsghdr:]))
			}
			if s, ok := parseSegment(data[:n], from, to); ok {
				handle(s)
			}
		}
	}

	_ = r.raw.Read(func(fd uintptr) bool {
		readQueued(fd)
		return false
	})
	_ = r.raw.Control(readQueued)
}

// pass gives a SYN to the listener.
func (r *rawSocket) pass(s segment) {
	r.send(s.Client.Addr(), s.Server.Addr(), slices.Clone(s.header), passMark)
}

// refuse answers a SYN as a closed port does.
func (r *rawSocket) refuse(s segment) {
	reset := make([]byte, minHeader)
	binary.BigEndian.PutUint16(reset[sourcePortOffset:], binary.BigEndian.Uint16(s.header[destinationPortOffset:]))
	binary.BigEndian.PutUint16(reset[destinationPortOffset:], binary.BigEndian.Uint16(s.header[sourcePortOffset:]))
	binary.BigEndian.PutUint32(reset[ackOffset:], s.sequence()+1)
	reset[lengthOffset] = minHeader / 4 << 4
	reset[flagsOffset] = flagRST | flagACK

	r.send(s.Server.Addr(), s.Client.Addr(), reset, 0)
}

// send sets the checksum, which a veth leaves unfinished. After a failure, the client repeats its SYN.
func (r *rawSocket) send(from, to netip.Addr, header []byte, mark uint32) {
	checksum := header[checksumOffset : checksumOffset+2]
	clear(checksum)
	sum := uint32(unix.IPPROTO_TCP + len(header))
	for word := range slices.Chunk(slices.Concat(from.AsSlice(), to.AsSlice(), header), 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	sum = sum>>16 + sum&0xffff
	binary.BigEndian.PutUint16(checksum, ^uint16(sum+sum>>16))

	var control []byte
	if from.Is4() {
		control = unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: from.As4()})
	} else {
		control = unix.PktInfo6(&unix.Inet6Pktinfo{Addr: from.As16()})
	}
	control = binary.NativeEndian.AppendUint64(control, uint64(unix.CmsgLen(4)))
	for _, word := range []uint32{unix.SOL_SOCKET, unix.SO_MARK, mark} {
		control = binary.NativeEndian.AppendUint32(control, word)
	}
	_, _, _ = r.WriteMsgIP(header, control, &net.IPAddr{IP: to.AsSlice()})
}
