package box

import (
	byteorder "encoding/binary"
	"errors"
	"net/netip"
	"os"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
)

// Packet is an IP packet that a Capture has seen. Data is valid only during the call that gets it.
type Packet struct {
	Source, Destination netip.Addr
	Fragment            bool
	UDPPort             uint16 // of the destination; 0: it has no UDP header
	Data                []byte // from the IP header on
}

// Capture calls see for each IP packet that arrives at any device of a namespace, until stop has
// returned. The test fails if the capture has missed one.
func Capture(t testing.TB, ns lab.Netns, see func(Packet)) (stop func()) {
	t.Helper()
	var fd int
	all := int(byteorder.NativeEndian.Uint16(byteorder.BigEndian.AppendUint16(nil, unix.ETH_P_ALL)))
	err := ns.Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, all)
		return err
	})
	if err == nil {
		err = errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 64<<20), unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1))
	}
	if err != nil {
		t.Fatalf("open a packet socket: %v", err)
	}
	stopping, done := make(chan struct{}), make(chan error)
	go func() { done <- readPackets(fd, stopping, see) }()
	stop = sync.OnceFunc(func() {
		close(stopping)
		err := <-done
		stats, failed := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
		if err = errors.Join(err, failed, unix.Close(fd)); err != nil || stats.Drops > 0 {
			t.Errorf("the capture is incomplete: %+v, %v", stats, err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// readPackets also reads those that have arrived before it was told to stop.
func readPackets(fd int, stopping <-chan struct{}, see func(Packet)) error {
	buffer := make([]byte, 1<<17)
	for last := false; !last; {
		select {
		case <-stopping:
			last = true
		default:
			_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 20) // the read tells what has happened
		}
		n, err := unix.Read(fd, buffer)
		for ; err == nil; n, err = unix.Read(fd, buffer) {
			if p, ok := parsePacket(buffer[:n]); ok {
				see(p)
			}
		}
		if !slices.Contains([]error{unix.EAGAIN, unix.EINTR}, err) {
			return os.NewSyscallError("read", err)
		}
	}
	return nil
}

func parsePacket(data []byte) (p Packet, ok bool) {
	var protocol byte
	var payload []byte
	switch {
	case len(data) >= 20 && data[0] == 0x45:
		p = Packet{Source: netip.AddrFrom4([4]byte(data[12:])), Destination: netip.AddrFrom4([4]byte(data[16:])), Fragment: byteorder.BigEndian.Uint16(data[6:])&0x3fff != 0}
		protocol, payload = data[9], data[20:]
	case len(data) >= 40 && data[0]>>4 == 6:
		p = Packet{Source: netip.AddrFrom16([16]byte(data[8:])), Destination: netip.AddrFrom16([16]byte(data[24:])), Fragment: data[6] == unix.IPPROTO_FRAGMENT}
		protocol, payload = data[6], data[40:]
	default:
		return p, false
	}
	if p.Data = data; protocol == unix.IPPROTO_UDP && !p.Fragment && len(payload) >= 4 {
		p.UDPPort = byteorder.BigEndian.Uint16(payload[2:])
	}
	return p, true
}
