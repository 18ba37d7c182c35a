package chained

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
)

const (
	streamPatience = 2 * time.Minute // it includes TCP's backoff after a killed uninstall

	firstClientPort, clientPortCount = 10000, 22000 // below those that the kernel chooses
)

var clientPorts atomic.Int32

// stream is a TCP connection of which the test has both ends.
type stream struct{ client, server net.Conn }

func (s stream) String() string {
	return fmt.Sprintf("%s to %s (%s)", s.client.LocalAddr(), s.client.RemoteAddr(), s.server.LocalAddr())
}

func (s stream) close() { _, _ = s.client.Close(), s.server.Close() }

func passByte(from, to net.Conn, patience time.Duration) error {
	_, err := from.Write([]byte{1})
	if err = errors.Join(err, to.SetReadDeadline(time.Now().Add(patience))); err == nil {
		_, err = io.ReadFull(to, make([]byte, 1))
	}
	return err
}

// exchange lets the server speak first.
func (s stream) exchange() error {
	err := passByte(s.server, s.client, streamPatience)
	if err == nil {
		err = passByte(s.client, s.server, streamPatience)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s, err)
	}
	return nil
}

// streamServer takes one connection at a time, so that the two ends belong together.
type streamServer struct {
	t        *testing.T
	mu       sync.Mutex
	listener *net.TCPListener
}

func listenIn(t *testing.T, p *pod, port int) *streamServer {
	t.Helper()
	s := &streamServer{t: t}
	require.NoError(t, p.Netns.Do(func() (err error) {
		s.listener, err = net.ListenTCP("tcp", &net.TCPAddr{Port: port})
		return err
	}))
	t.Cleanup(func() { _ = s.listener.Close() })
	return s
}

func (s *streamServer) dial(from lab.Netns, to netip.AddrPort) (c stream, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// No port repeats: Weir refuses one that reaches the same backend both directly and through a Service.
	err = from.Do(func() (err error) {
		for err = syscall.EADDRINUSE; errors.Is(err, syscall.EADDRINUSE); {
			local := &net.TCPAddr{Port: firstClientPort + int(clientPorts.Add(1))%clientPortCount}
			c.client, err = (&net.Dialer{LocalAddr: local, Timeout: streamPatience, KeepAlive: -1}).Dial("tcp", to.String())
		}
		return err
	})
	if err = errors.Join(err, s.listener.SetDeadline(time.Now().Add(streamPatience))); err != nil {
		return c, err
	}
	server, err := s.listener.AcceptTCP()
	if err != nil {
		return c, err
	}
	c.server = server
	return c, server.SetKeepAlive(false)
}

// open makes a connection in each family.
func (s *streamServer) open(from lab.Netns, to []netip.Addr, port uint16) (streams []stream) {
	s.t.Helper()
	for _, addr := range to {
		c, err := s.dial(from, netip.AddrPortFrom(addr, port))
		require.NoError(s.t, err)
		s.t.Cleanup(c.close)
		streams = append(streams, c)
	}
	return streams
}

func exchangeAll(t *testing.T, streams []stream) {
	t.Helper()
	var group sync.WaitGroup
	for _, s := range streams {
		group.Go(func() { assert.NoError(t, s.exchange()) })
	}
	group.Wait()
}

// background repeats steps, each of which fails the test at its first error.
type background struct {
	t       *testing.T
	stopped atomic.Bool
	group   sync.WaitGroup
}

// repeat also runs the step once after stop was called.
func (b *background) repeat(pause time.Duration, step func() error) {
	b.t.Cleanup(b.stop)
	b.group.Go(func() {
		for last := false; !last; time.Sleep(pause) {
			last = b.stopped.Load()
			if !assert.NoError(b.t, step()) {
				return
			}
		}
	})
}

func (b *background) stop() {
	b.stopped.Store(true)
	b.group.Wait()
}

func (b *background) keepBusy(streams []stream) {
	for _, s := range streams {
		b.repeat(5*time.Millisecond, s.exchange)
	}
}

// keepOpening opens connections all the time. Each is idle until a hundred newer ones exist, and is then used and closed.
func (b *background) keepOpening(s *streamServer, from *pod, to []netip.Addr, port uint16) {
	for _, addr := range to {
		var idle []stream
		b.repeat(20*time.Millisecond, func() error {
			c, err := s.dial(from.Netns, netip.AddrPortFrom(addr, port))
			for idle = append(idle, c); err == nil && (len(idle) > 100 || len(idle) > 0 && b.stopped.Load()); idle = idle[1:] {
				err = idle[0].exchange()
				idle[0].close()
			}
			return err
		})
	}
}

// datagramFlows opens a UDP flow in each family. Both sockets are connected, so a flow breaks if it changes its port.
func datagramFlows(t *testing.T, from *pod, to []netip.Addr, port uint16, backend *pod, target uint16) (flows []stream) {
	t.Helper()
	for i, addr := range to {
		client, err := from.Netns.Dial(t.Context(), "udp", netip.AddrPortFrom(addr, port).String())
		require.NoError(t, err)
		flow := stream{client: client}
		require.NoError(t, backend.Netns.Do(func() (err error) {
			local := net.UDPAddrFromAddrPort(netip.AddrPortFrom(backend.Addrs[i], target))
			flow.server, err = (&net.Dialer{LocalAddr: local}).Dial("udp", client.LocalAddr().String())
			return err
		}))
		t.Cleanup(flow.close)
		require.NoError(t, errors.Join(passByte(flow.client, flow.server, streamPatience), flow.exchange()))
		flows = append(flows, flow)
	}
	return flows
}

// imitateKubeProxy masquerades hairpins, outside clients of Services, and all that leaves the node. Its firewall drops invalid packets.
func (n *node) imitateKubeProxy() {
	n.sh(`nft -f - <<END
table inet kube {
	chain services { type nat hook prerouting priority dstnat; }
	chain sources { type nat hook postrouting priority srcnat; oifname out0 meta l4proto tcp masquerade fully-random; iifname out0 ct status dnat masquerade; }
	chain firewall { type filter hook forward priority filter; meta l4proto tcp ct state invalid drop; }
}
END`)
}

// expose leads port 80 of a Service to port 8080 of a backend, for Weir and for imitateKubeProxy. It returns the cluster IPs.
func (n *node) expose(number int, backend *pod) []netip.Addr {
	ips := addrs(fmt.Sprint("10.96.0.", number), fmt.Sprint("fd00:96::", number))
	objects := []string{fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {namespace: shop, name: s%d},
  spec: {clusterIPs: [%q, %q], ports: [{name: tcp, port: 80}, {name: udp, port: 80, protocol: UDP}]}}`, number, ips[0], ips[1])}
	for i, ip := range []string{"ip", "ip6"} {
		to := backend.Addrs[i]
		n.sh("nft 'add rule inet kube services %s daddr %s meta l4proto {tcp, udp} th dport 80 dnat %[1]s to %[3]s'", ip, ips[i], netip.AddrPortFrom(to, 8080))
		n.sh("nft add rule inet kube sources %s saddr %s %[1]s daddr %s masquerade", ip, to)
		objects = append(objects, fmt.Sprintf(`{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice,
  metadata: {namespace: shop, name: s%d-%s, labels: {kubernetes.io/service-name: s%[1]d}}, addressType: IPv%[3]d,
  endpoints: [{addresses: [%q]}], ports: [{name: tcp, port: 8080}, {name: udp, port: 8080, protocol: UDP}]}`, number, ip, 4+2*i, to))
	}
	n.Write(fmt.Sprintf("service-%d.yaml", number), strings.Join(objects, "\n---\n"))
	return ips
}
