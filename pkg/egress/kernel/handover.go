package kernel

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nfct"
)

// Handover has the TCP connections of local pods whose address has moved to another gateway.
//
// A gateway learns of a connection only from a packet of the pod. A pod that waits for an answer sends none,
// and would wait for ever.
type Handover []movedConnection

type movedConnection struct {
	nfct.Tuple
	mark uint32 // that its packets have when they are routed
}

// FindHandover returns the connections of some exits that have moved. It must be called before EndStaleConnections.
func FindHandover(moved map[string]bool, now *State) (h Handover, _ error) {
	if len(moved) == 0 {
		return nil, nil
	}

	groups := now.groupsByPod()
	err := nfct.Each(func(e nfct.Entry) {
		pod := e.Original.From.Addr()
		isOpen := e.Original.Protocol == unix.IPPROTO_TCP && e.Answered && !e.Closed
		r := groups[pod].Lookup(e.Original.To.Addr())
		if !isOpen || e.Mark&markMask != ofLocalPod || r == nil || !moved[r.Exit] {
			return
		}

		c := movedConnection{Tuple: e.Original}
		if _, own := now.ownSource(*r, pod.BitLen()); own.IsValid() {
			c.mark = markExempt
			if mark, found := now.Steering.markOf(own); found {
				c.mark = mark
			}
		}
		h = append(h, c)
	})
	return h, err
}

// MovedExits returns those whose address has another gateway now. before may be nil.
func MovedExits(before, now *State) map[string]bool {
	if before == nil {
		return nil
	}

	gateways := map[string]string{}
	for _, g := range before.Groups {
		for _, r := range g.Routes {
			gateways[r.Exit] = r.Gateway
		}
	}

	moved := map[string]bool{}
	for _, g := range now.Groups {
		for _, r := range g.Routes {
			if former, known := gateways[r.Exit]; known && r.Moving && r.Gateway != "" && r.Gateway != former {
				moved[r.Exit] = true
			}
		}
	}
	return moved
}

// Send passes one empty segment of each connection through its new gateway. As with a keepalive, the server finds it
// outside its window, and only acknowledges. It returns the last error.
func (h Handover) Send() (err error) {
	for _, c := range h {
		if failed := c.send(); failed != nil {
			err = fmt.Errorf("send from %s to %s: %w", c.From, c.To, failed)
		}
	}
	return err
}

func (c movedConnection) send() error {
	family := unix.AF_INET6
	level, transparent := unix.SOL_IPV6, unix.IPV6_TRANSPARENT
	from := unix.PktInfo6(&unix.Inet6Pktinfo{Addr: c.From.Addr().As16()})
	var to unix.Sockaddr = &unix.SockaddrInet6{Addr: c.To.Addr().As16()}
	if c.From.Addr().Is4() {
		family = unix.AF_INET
		level, transparent = unix.SOL_IP, unix.IP_TRANSPARENT
		from = unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: c.From.Addr().As4()})
		to = &unix.SockaddrInet4{Addr: c.To.Addr().As4()}
	}

	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_TCP)
	if err != nil {
		return err
	}
	return errors.Join(
		unix.SetsockoptInt(fd, level, transparent, 1),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, int(c.mark)),
		unix.Sendmsg(fd, emptySegment(c.Tuple), from, to, 0),
		unix.Close(fd),
	)
}

func emptySegment(t nfct.Tuple) []byte {
	const (
		size           = 20
		ack            = 0x10
		flagsOffset    = 12
		windowOffset   = 14
		checksumOffset = 16
	)

	segment := make([]byte, size)
	binary.BigEndian.PutUint16(segment, t.From.Port())
	binary.BigEndian.PutUint16(segment[2:], t.To.Port())
	binary.BigEndian.PutUint16(segment[flagsOffset:], size/4<<12|ack)
	binary.BigEndian.PutUint16(segment[windowOffset:], math.MaxUint16)

	sum := uint32(unix.IPPROTO_TCP + size)
	for word := range slices.Chunk(slices.Concat(t.From.Addr().AsSlice(), t.To.Addr().AsSlice(), segment), 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	for sum > math.MaxUint16 {
		sum = sum>>16 + sum&math.MaxUint16
	}
	binary.BigEndian.PutUint16(segment[checksumOffset:], ^uint16(sum))
	return segment
}
