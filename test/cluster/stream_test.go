package cluster

import (
	"context"
	"encoding/binary"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
)

// stream sends 1,000 datagrams a second until stop, which returns the counts.
func stream(t *testing.T, from, to *net.UDPConn) (stop func() (sent, delivered int)) {
	return streamBy(t, to, time.Millisecond, func(int) { from.WriteTo([]byte{0}, to.LocalAddr()) })
}

// streamOfNewFlows sends each datagram from the next port, so that policy judges it. A socket for
// each would cost too much time.
func streamOfNewFlows(t *testing.T, from lab.Netns, to *net.UDPConn) (stop func() (sent, delivered int)) {
	target := to.LocalAddr().(*net.UDPAddr)
	var raw *net.IPConn
	require.NoError(t, from.Do(func() (err error) {
		if raw, err = net.DialIP("ip:17", nil, &net.IPAddr{IP: target.IP}); err != nil || target.IP.To4() != nil {
			return err
		}
		return ipv6.NewPacketConn(raw).SetChecksum(true, 6) // only IPv4 may go without one
	}))
	t.Cleanup(func() { raw.Close() })
	return streamBy(t, to, time.Millisecond, func(i int) {
		datagram, _ := binary.Append(nil, binary.BigEndian, []uint16{uint16(1024 + i%30000), uint16(target.Port), 10, 0, 0})
		raw.Write(datagram)
	})
}

// streamBy counts a failed send as a loss. To keep its rate on a loaded machine, it catches up
// after a pause. A higher priority would starve the rest of the test.
func streamBy(t *testing.T, to *net.UDPConn, gap time.Duration, send func(i int)) (stop func() (sent, delivered int)) {
	receiver, err := to.SyscallConn()
	require.NoError(t, err)
	require.NoError(t, receiver.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4<<20) }))
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var sent, delivered int
	var lasted, pause time.Duration
	drain := func(fd uintptr) {
		for n := 1; n > 0; {
			if n, _ = unix.Read(int(fd), make([]byte, 1)); n > 0 {
				delivered++
			}
		}
	}
	wg.Go(func() {
		for begun := time.Now(); ctx.Err() == nil; sent++ {
			time.Sleep(time.Duration(sent)*gap - time.Since(begun))
			if send(sent); sent%100 == 0 {
				receiver.Control(drain)
			}
			now := time.Since(begun)
			lasted, pause = now, max(pause, now-lasted)
		}
		for i := 0; i < 20 && delivered < sent; i++ {
			time.Sleep(10 * time.Millisecond)
			receiver.Control(drain)
		}
	})
	return func() (int, int) {
		cancel()
		wg.Wait()
		t.Logf("to %s: %d sent, %d delivered; %.0f a second, longest pause %d ms", to.LocalAddr(), sent, delivered, float64(sent)/lasted.Seconds(), pause.Milliseconds())
		require.Positive(t, sent)
		return sent, delivered
	}
}
