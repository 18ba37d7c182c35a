package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

const (
	echoID  = 0x5765 // of all Pingers
	tcpPort = 4240   // no program needs to listen there
	tries   = 3
)

// TCP reports whether a host answers a SYN within a time, if only by a reset.
// source is an address of this host; with the zero value, the kernel chooses one.
func TCP(ctx context.Context, source, host netip.Addr, limit time.Duration) bool {
	dialer := net.Dialer{Timeout: limit}
	if source.IsValid() {
		dialer.LocalAddr = &net.TCPAddr{IP: source.AsSlice()}
	}
	c, err := dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(host, tcpPort).String())
	if err == nil {
		_ = c.(*net.TCPConn).SetLinger(0) // or each probe of a listening agent would hold a port for a minute
		c.Close()
	}
	return err == nil || errors.Is(err, syscall.ECONNREFUSED)
}

// Pinger sends and hears echoes. It is safe for concurrent use.
type Pinger struct {
	conn           *icmp.PacketConn
	request, reply icmp.Type
	headers        int // bytes before the data of an echo
	heard          func(from netip.Addr, tag byte)
	reading        sync.WaitGroup

	mu      sync.Mutex
	last    uint16 // sequence number
	waiting map[echo]chan struct{}
}

type echo struct {
	host     netip.Addr
	sequence uint16
}

// Listen returns a Pinger for a family. It calls heard for each request of another Pinger.
func Listen(v4 bool, heard func(from netip.Addr, tag byte)) (_ *Pinger, err error) {
	p := &Pinger{request: ipv6.ICMPTypeEchoRequest, reply: ipv6.ICMPTypeEchoReply, headers: ipv6.HeaderLen + 8, heard: heard, waiting: map[echo]chan struct{}{}}
	network, any := "ip6:ipv6-icmp", "::"
	var start bpf.Instruction = bpf.LoadConstant{Dst: bpf.RegX} // of the ICMP header
	if v4 {
		p.request, p.reply, p.headers = ipv4.ICMPTypeEcho, ipv4.ICMPTypeEchoReply, ipv4.HeaderLen+8
		network, any, start = "ip4:icmp", "0.0.0.0", bpf.LoadMemShift{}
	}
	filter, err := bpf.Assemble([]bpf.Instruction{
		start, bpf.LoadIndirect{Off: 4, Size: 2}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: echoID, SkipFalse: 1}, bpf.RetConstant{Val: 128}, bpf.RetConstant{},
	})
	if err != nil {
		return nil, err
	}
	if p.conn, err = icmp.ListenPacket(network, any); err != nil {
		return nil, fmt.Errorf("open a raw socket for ICMP: %w", err)
	}
	if v4 {
		err = p.conn.IPv4PacketConn().SetBPF(filter)
	} else {
		err = p.conn.IPv6PacketConn().SetBPF(filter)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("filter the socket for ICMP: %w", err), p.conn.Close())
	}
	p.reading.Go(p.read)
	return p, nil
}

// Close ends the Pinger.
func (p *Pinger) Close() {
	p.conn.Close()
	p.reading.Wait()
}

func (p *Pinger) read() {
	for text := make([]byte, 128); ; {
		n, peer, err := p.conn.ReadFrom(text)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		m, wrong := icmp.ParseMessage(p.request.Protocol(), text[:n])
		if err != nil || wrong != nil {
			continue
		}
		body, ok := m.Body.(*icmp.Echo)
		from, _ := netip.AddrFromSlice(peer.(*net.IPAddr).IP)
		switch {
		case !ok || body.ID != echoID || len(body.Data) == 0:
		case m.Type == p.request:
			p.heard(from.Unmap(), body.Data[0])
		case m.Type == p.reply:
			p.mu.Lock()
			if answered := p.waiting[echo{from.Unmap(), uint16(body.Seq)}]; answered != nil && len(answered) == 0 {
				answered <- struct{}{}
			}
			p.mu.Unlock()
		}
	}
}

// Ping reports whether a host answers one of three requests within a time. size is that of the
// IP packet in bytes; 0: a small one. The host's Pinger hears the tag.
func (p *Pinger) Ping(ctx context.Context, host netip.Addr, tag byte, size int, limit time.Duration) bool {
	answered := make(chan struct{}, 1)
	p.mu.Lock()
	p.last++
	key := echo{host, p.last}
	p.waiting[key] = answered
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.waiting, key)
	}()
	data := make([]byte, max(size-p.headers, 1))
	data[0] = tag
	text, err := (&icmp.Message{Type: p.request, Body: &icmp.Echo{ID: echoID, Seq: int(key.sequence), Data: data}}).Marshal(nil)
	for i := 0; i < tries && err == nil; i++ {
		_, _ = p.conn.WriteTo(text, &net.IPAddr{IP: host.AsSlice()}) // without a route there is no answer
		select {
		case <-answered:
			return true
		case <-ctx.Done():
			return false
		case <-time.After(limit / tries):
		}
	}
	return false
}
