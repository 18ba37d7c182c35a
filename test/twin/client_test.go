package twin

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// patience is the time after which a call hangs. It leaves room for a busy machine.
	patience = 6 * time.Second
	// A datagram above this size may be lost until its sender has learned the MTU of the path, so it is repeated.
	safeDatagram = 1100
	repeatAfter  = 250 * time.Millisecond
	// Netfilter keeps a UDP flow for 30 s, and for 120 s once it has lasted for 2 s.
	shortestMemory = 25 * time.Second
	streamAfter    = 2500 * time.Millisecond
	// The kernel chooses among so few ports that a short burst meets those of the pool.
	portRange = 600
)

func socketOption(level, name, value int) func(_, _ string, raw syscall.RawConn) error {
	return func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), level, name, value) }) // an older kernel may lack it
	}
}

// client plays a scenario on one cluster, and notes what an application would notice.
type client struct {
	*scenario
	cluster    *cluster
	afterEvent bool
	open       []*flow
	lastServer map[int]string // of the short flows, by way
	seen       observations
	servers    ownServers  // under a rule
	stalled    atomic.Bool // an empty connection has kept a server's only worker
}

// flow is a connection, or the datagrams of a socket on one way.
type flow struct {
	way      int
	conn     net.Conn // nil if it could not be opened
	err      error    // of the last exchange; TCP does not recover
	server   string   // that answered last
	answered time.Time
	body     []byte // of the request that awaits its answer; nil: none does
}

// dial opens a flow on each way. The caller is in the client's namespace.
func (c *client) dial(ways []int, boundPort int) (flows []*flow) {
	d, network := net.Dialer{Timeout: c.patience(), KeepAlive: -1}, "tcp"
	first := 32768 + c.portBlock()%40*portRange
	if d.Control = socketOption(unix.SOL_IP, unix.IP_LOCAL_PORT_RANGE, first|(first+portRange)<<16); c.bound {
		d.LocalAddr, d.Control = &net.TCPAddr{Port: boundPort}, socketOption(unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	} else {
		boundPort = 0
	}
	if c.transport != tcp {
		d.LocalAddr, network = &net.UDPAddr{Port: boundPort}, "udp"
	}
	for _, way := range ways {
		f := &flow{way: way}
		switch {
		case c.transport == unconnectedUDP && len(flows) > 0:
			f.conn, f.err = flows[0].conn, flows[0].err
		case c.transport == unconnectedUDP:
			config := net.ListenConfig{Control: d.Control}
			conn, err := config.ListenPacket(context.Background(), []string{"udp4", "udp6"}[c.family], fmt.Sprint(":", boundPort))
			f.conn, _ = conn.(net.Conn)
			f.err = err
		default:
			for range 100 { // the last connection from a bound port may still be closing
				if f.conn, f.err = d.Dial(network, c.address(way).String()); !errors.Is(f.err, unix.EADDRNOTAVAIL) {
					break
				}
				time.Sleep(20 * time.Millisecond)
			}
		}
		flows = append(flows, f)
	}
	return flows
}

// portBlock changes when a Service gets its first backend. Netfilter remembers that a SYN was not translated, so
// kube-proxy goes on refusing its port. Scenarios with bound ports meet that on all clusters, and not by chance.
func (c *client) portBlock() int {
	if c.event == firstUp && c.transport == tcp && c.afterEvent {
		return c.slot + 1
	}
	return c.slot
}

func closeAll(flows []*flow) {
	for _, f := range flows {
		if f.conn != nil {
			_ = f.conn.Close()
		}
	}
}

func (c *client) send(f *flow, r request) (err error) {
	envelope, _ := c.rule.envelopes(c.transport, r.size)
	text := slices.Concat(envelope, header(r.size, int64(r.delay), r.then), f.body)
	_ = f.conn.SetWriteDeadline(time.Now().Add(patience))
	if c.transport == unconnectedUDP {
		_, err = f.conn.(*net.UDPConn).WriteToUDPAddrPort(text, c.address(f.way))
		return err
	}
	if _, err = f.conn.Write(text); err == nil && c.transport == tcp && r.then == halfClose {
		err = f.conn.(*net.TCPConn).CloseWrite()
	}
	return err
}

// exchange sends a request on all flows before it reads an answer, and sets their errors.
func (c *client) exchange(flows []*flow, r request) {
	for _, f := range flows {
		if f.body = nil; f.conn != nil && (f.err == nil || c.transport != tcp) {
			f.body = make([]byte, r.size)
			_, _ = rand.Read(f.body)
			f.err = c.send(f, r)
		}
	}
	deadline := time.Now().Add(r.delay + c.patience())
	for _, f := range flows {
		if time.Until(deadline) < 2*repeatAfter { // another flow has used the time up; this one may still need its repetition
			deadline = time.Now().Add(2 * repeatAfter)
		}
		switch {
		case f.body == nil:
		case c.transport != tcp:
			c.receiveDatagram(f, flows, r, deadline)
		case f.err == nil:
			f.err = c.receiveStream(f, r, deadline)
		}
	}
}

func (c *client) receiveStream(f *flow, r request, deadline time.Time) error {
	_ = f.conn.SetReadDeadline(deadline)
	_, envelope := c.rule.envelopes(c.transport, r.size)
	text := make([]byte, len(envelope)+headerSize+r.size)
	_, err := io.ReadFull(f.conn, text)
	switch text = text[len(envelope):]; {
	case r.then == serverReset && errors.Is(err, unix.ECONNRESET):
		return nil
	case err != nil:
		return err
	case !bytes.Equal(text[headerSize:], f.body):
		return errors.New("wrong data")
	case r.then == clientReset:
		_ = f.conn.(*net.TCPConn).SetLinger(0)
	case r.then == halfClose || r.then == serverClose:
		if _, err := io.ReadAll(f.conn); err != nil {
			return err
		}
	}
	return c.checkAnswer(f, text)
}

// receiveDatagram reads until f has its answer. It may meet those of other flows on the same socket.
func (c *client) receiveDatagram(f *flow, all []*flow, r request, deadline time.Time) {
	_, envelope := c.rule.envelopes(c.transport, r.size)
	datagram := make([]byte, len(envelope)+headerSize+r.size+1)
	text := datagram[len(envelope):]
	for f.body != nil {
		repeats := r.size > safeDatagram && time.Now().Before(deadline)
		if repeats && (errors.Is(f.err, unix.EMSGSIZE) || os.IsTimeout(f.err)) {
			f.err = c.send(f, r)
			continue
		} else if f.err != nil {
			return
		}
		if _ = f.conn.SetReadDeadline(deadline); repeats {
			_ = f.conn.SetReadDeadline(time.Now().Add(repeatAfter))
		}
		n, from, err := f.conn.(*net.UDPConn).ReadFromUDPAddrPort(datagram)
		n -= len(envelope)
		f.err = err
		for _, asked := range all {
			if n > headerSize && asked.conn == f.conn && bytes.Equal(text[headerSize:n], asked.body) {
				if asked.body, asked.err = nil, c.checkAnswer(asked, text); from != c.address(asked.way) {
					asked.err = errOtherAddress
				}
			}
		}
	}
}

var (
	errOtherAddress   = errors.New("the answer comes from another address")
	errRemovedBackend = errors.New("a removed backend answers")
)

// answers counts those of all clients.
var answers atomic.Int64

// checkAnswer notes the source that the server has seen, and returns an error if the choice of that server is surprising.
// Whether plain Linux springs the same surprise decides if that is a fault.
func (c *client) checkAnswer(f *flow, text []byte) error {
	answers.Add(1)
	former, source := f.server, ""
	if _, err := fmt.Sscan(string(text[:headerSize]), &f.server, &source); err != nil {
		return errors.New("wrong data")
	}
	remembered := time.Since(f.answered) < shortestMemory
	f.answered = time.Now()
	c.noteSource(f, netip.MustParseAddrPort(source))
	if !c.ways[f.way].balanced() || c.transport == tcp && former != "" {
		return nil
	}
	ready, draining := c.endpoints(c.afterEvent)
	among := func(list []host, name string) bool {
		return slices.ContainsFunc(list, func(h host) bool { return h.name == name })
	}
	last, isNew := c.lastServer[f.way], former == "" && (c.transport == tcp || !c.afterEvent) // a UDP port may have been used before
	if isNew {
		c.lastServer[f.way] = f.server
	}
	switch {
	case !among(ready, f.server) && !among(draining, f.server):
		return errRemovedBackend
	case former != f.server && remembered && (among(ready, former) || among(draining, former)):
		return errors.New("the flow leaves a backend that still serves")
	case isNew && len(ready) > 0 && !c.local && among(draining, f.server):
		return errors.New("a draining backend gets a new flow")
	case isNew && c.affinity && last != f.server && among(ready, last):
		return errors.New("the client loses its affinity")
	}
	return nil
}

func (c *client) noteSource(f *flow, source netip.AddrPort) {
	at := "at " + f.server
	c.seen.note(subject{sourceAddress, at, f.way}, c.kindOf(source.Addr()))
	c.seen.note(subject{portClass, at, f.way}, map[bool]string{true: "privileged", false: "unprivileged"}[source.Port() < 1024])
	if c.comparesPort {
		c.seen.note(subject{keptPort, at, f.way}, fmt.Sprint(int(source.Port()) == f.conn.LocalAddr().(*net.UDPAddr).Port))
	}
}

// kindOf names the kind of a source address.
func (c *client) kindOf(source netip.Addr) string {
	if source == c.client.addrs[c.family] && !c.client.isNode() {
		return clientAddress
	}
	for _, n := range nodes {
		switch network := addrs("10.77.%d.0", "fd00:77:%d::", n.node)[c.family]; source {
		case n.addrs[c.family], network.Next():
			return nodeAddress
		case network:
			return forwardedAddress
		}
	}
	return source.String()
}

// report notes the results of flows, and returns the ways on which all went well.
func (c *client) report(what, phase string, flows []*flow, ways []int) []int {
	for _, f := range flows {
		if c.rule == dnsRule && c.condition == silent {
			c.seen.note(subject{silence, phase, f.way}, fmt.Sprint(os.IsTimeout(f.err)))
		}
		if c.rule != "" && what == newFlows && !errors.Is(f.err, unix.EADDRNOTAVAIL) { // that error comes before the SYN
			c.seen.note(subject{handshakes, phase, f.way}, fmt.Sprint(f.conn != nil))
		}
		if c.seen.note(subject{what, phase, f.way}, outcome(f.err)); f.err != nil {
			ways = slices.DeleteFunc(slices.Clone(ways), func(way int) bool { return way == f.way })
		}
	}
	return ways
}

// talk uses the pool, which it opens at first, and makes a burst of short flows.
func (c *client) talk(phase string) {
	poolPort, all := c.poolPort(), []int{0, 1, 2}[:len(c.ways)]
	if c.open == nil {
		if c.addsRoute {
			c.seen.note(subject{"a route via the gateway", phase, 0}, c.addRoute())
		}
		for i, ways := 0, all; i < c.pool; i++ {
			flows := c.dial(ways, poolPort)
			c.open, ways = append(c.open, flows...), c.report(openFlows, phase, flows, ways)
		}
	}
	c.exchange(c.open, request{size: c.size, then: staysOpen})
	ways := all
	if working := c.report(openFlows, phase, c.open, all); c.transport == unconnectedUDP || c.local && c.event != firstUp {
		ways = working // the others would only hang once more
	}
	if c.disturbance != "" {
		c.talkToOneWorker(phase, ways)
		return
	}
	for i := range c.burst {
		// A bound port serves the ways at once, or in turn.
		for some := range slices.Chunk(ways, []int{maxWays, 1}[i%2]) {
			flows := c.dial(some, poolPort+1)
			c.exchange(flows, request{size: c.size, then: c.ending})
			closeAll(flows)
			ways = c.report(newFlows, phase, flows, ways)
		}
	}
}

// stayIdle lets the servers speak first after a silence.
func (c *client) stayIdle() {
	kept := min(len(c.open), 4*maxWays) // later rounds need the file descriptors
	closeAll(c.open[kept:])
	c.open = c.open[:kept]
	then := staysOpen
	if c.ending == halfClose {
		then = halfClose
	}
	c.exchange(c.open, request{16, streamAfter, staysOpen})
	c.exchange(c.open, request{16, c.idle, then})
	c.report(openFlows, "after the silence", c.open, nil)
}

func (c *client) addRoute() string {
	out, err := exec.Command("sh", "-ec", `gateway=$(ip $0 route show default | cut -d " " -f 3)
		ip $0 route replace $1 via $gateway dev eth0; ip $0 route replace default via $gateway dev eth0 table 200`,
		[]string{"-4", "-6"}[c.family], c.address(0).Addr().String()).CombinedOutput()
	return cmp.Or(string(bytes.TrimSpace(out)), outcome(err))
}
