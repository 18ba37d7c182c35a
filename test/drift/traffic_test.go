package drift

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
)

var outside = lab.Host{Name: "ext", Addresses: []netip.Addr{netip.MustParseAddr("198.51.100.7"), netip.MustParseAddr("2001:db8:7::7")}}

var epoch = time.Now()

// now is the monotonic time.
func now() time.Duration { return time.Since(epoch) }

// stream is a flow of datagrams, each of which carries the time at which it was sent.
type stream struct {
	from, to       int // sockets
	address        unix.SockaddrInet6
	sent, received atomic.Int64
	newest         atomic.Int64 // the time in the last datagram that arrived
}

func (n *node) newStream(from, to lab.Netns, a netip.Addr, port int) *stream {
	socket := func(ns lab.Netns) (fd int) {
		n.must(ns.Do(func() (err error) {
			fd, err = unix.Socket(unix.AF_INET6, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
			return err
		}))
		n.t.Cleanup(func() { unix.Close(fd) })
		return fd
	}
	s := &stream{from: socket(from), to: socket(to), address: unix.SockaddrInet6{Addr: a.As16(), Port: port}}
	n.must(unix.Bind(s.to, &unix.SockaddrInet6{Port: port}))
	return s
}

func (s *stream) send(count int) {
	for range count {
		_ = unix.Sendto(s.from, binary.BigEndian.AppendUint64(nil, uint64(now())), 0, &s.address) // a failure counts as a loss
	}
	s.receive()
	s.sent.Add(int64(count))
}

func (s *stream) receive() {
	for b := make([]byte, 8); ; s.received.Add(1) {
		if _, err := unix.Read(s.to, b); err != nil {
			return
		}
		s.newest.Store(int64(binary.BigEndian.Uint64(b)))
	}
}

// startTraffic sends 500 datagrams a second on each allowed stream, and flood times as many on
// each of the four denied ones. The counts begin when all allowed streams work.
func (n *node) startTraffic(flood int) (stop func()) {
	web, ext, v4, v6 := n.web.Netns, n.Record.Hosts[0].Netns, n.web.Addresses[0], n.web.Addresses[1]
	n.allowed = []*stream{n.newStream(n.client.Netns, web, v4, 1000), n.newStream(n.client.Netns, web, v6, 1001),
		n.newStream(ext, web, v4, 1002), n.newStream(n.client.Netns, web, netip.MustParseAddr("10.96.0.1"), 1003)}
	n.denied = []*stream{n.newStream(n.stranger.Netns, web, v4, 1004), n.newStream(n.stranger.Netns, web, v6, 1005),
		n.newStream(ext, web, v4, 2000), n.newStream(web, ext, outside.Addresses[0], 2001)}
	for _, s := range n.allowed {
		n.until("an allowed stream works", func() bool { at := now(); s.send(1); return s.newest.Load() >= int64(at) })
		s.sent.Store(0)
		s.received.Store(0)
	}
	var stopped atomic.Bool
	var sender sync.WaitGroup
	sender.Go(func() {
		for tick := time.Tick(2 * time.Millisecond); !stopped.Load(); <-tick {
			for i := range n.allowed {
				n.allowed[i].send(1)
				n.denied[i].send(flood)
			}
		}
	})
	stop = func() { stopped.Store(true); sender.Wait() }
	n.t.Cleanup(stop)
	return stop
}

// lastLeak returns the time of the last denied datagram that arrived.
func (n *node) lastLeak() (at time.Duration) {
	for _, s := range n.denied {
		at = max(at, time.Duration(s.newest.Load()))
	}
	return at
}

func (n *node) awaitAllowed() {
	n.t.Helper()
	at := int64(now())
	n.until("all allowed streams pass", func() bool {
		return !slices.ContainsFunc(n.allowed, func(s *stream) bool { return s.newest.Load() < at })
	})
}

// awaitDenied waits for ten rounds in which no denied datagram arrives.
func (n *node) awaitDenied() {
	n.t.Helper()
	n.until("all denied streams are dropped", func() bool {
		at, sent := now(), n.allowed[0].sent.Load()
		return soon(func() bool { return n.allowed[0].sent.Load() > sent+10 }) && n.lastLeak() < at
	})
}
