package apisource

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

const serverAddr = "127.0.0.1:6443"

// relay delays the answers of the API server by c.delay.
func (c *cluster) relay(agent net.Conn, server io.Reader) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 1024)
	go func() {
		defer close(chunks)
		for {
			data := make([]byte, 8192)
			n, err := server.Read(data)
			if err != nil {
				return
			}
			chunks <- chunk{data[:n], time.Now().Add(time.Duration(c.delay.Load()))}
		}
	}()
	for one := range chunks {
		time.Sleep(time.Until(one.due))
		agent.Write(one.data)
	}
}

// stream is a flow of datagrams in each family.
type stream struct {
	from, to *lab.AttachedPod
	port     uint16
	via      []netip.Addr // cluster IPs; nil: the addresses of to
	allowed  bool
}

func (c *cluster) udp(p *lab.AttachedPod, family int, port uint16) (conn *net.UDPConn) {
	require.NoError(c.t, p.Netns.Do(func() (err error) {
		conn, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(p.Addresses[family], port)))
		return err
	}))
	c.t.Cleanup(func() { conn.Close() })
	return conn
}

// send sends datagrams at a fixed rate in each stream and family until stop is called. The test
// fails if an allowed one is lost or a denied one arrives. Each allowed datagram is awaited, so
// that no buffer can overflow.
func (c *cluster) send(streams ...stream) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var senders sync.WaitGroup
	var sent atomic.Int64
	begun, gap := time.Now(), testmode.Size(10*time.Millisecond, time.Millisecond)
	for _, s := range streams {
		if s.via == nil {
			s.via = s.to.Addresses
		}
		for family, dst := range s.via {
			out, in, buf := c.udp(s.from, family, 0), c.udp(s.to, family, s.port), make([]byte, 1)
			senders.Go(func() {
				for due := time.Now(); ctx.Err() == nil; due = due.Add(gap) {
					if time.Until(due) > 0 {
						time.Sleep(5 * gap) // small bursts need much less CPU
					}
					_, err := out.WriteToUDPAddrPort(buf, netip.AddrPortFrom(dst, s.port))
					if sent.Add(1); s.allowed && err == nil {
						in.SetReadDeadline(time.Now().Add(patience))
						_, err = in.Read(buf)
					}
					if s.allowed && !assert.NoError(c.t, err, "a datagram from %s to %s was lost at %s", s.from.Name, dst, due) {
						return
					}
				}
				in.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
				_, err := in.Read(buf)
				assert.ErrorIs(c.t, err, os.ErrDeadlineExceeded, "a denied datagram from %s reached %s", s.from.Name, dst)
			})
		}
	}
	stop = sync.OnceFunc(func() {
		cancel()
		senders.Wait()
		c.t.Logf("%d flows sent %d datagrams in %s", 2*len(streams), sent.Load(), time.Since(begun).Round(time.Second))
	})
	c.t.Cleanup(stop)
	return stop
}

// reaches reports whether the next connection from a pod to port 80 of an address is accepted.
func reaches(from *lab.AttachedPod, to netip.Addr) bool {
	return from.Netns.Do(func() error {
		conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(to, 80).String(), 50*time.Millisecond)
		if err == nil {
			conn.Close()
		}
		return err
	}) == nil
}

// awaitOpen waits until a pod reaches all the addresses.
func (c *cluster) awaitOpen(what string, from *lab.AttachedPod, to []netip.Addr) {
	c.t.Helper()
	c.await(what, func() bool { return reaches(from, to[0]) && reaches(from, to[len(to)-1]) })
}
