package lab

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
)

func TestAProbeSkipsASourcePortThatIsInUse(t *testing.T) {
	testutils.Kernel(t)
	ns, here := Netns(testutils.NewNetns(t).Path()), netip.MustParseAddr("127.0.0.1")
	var servers sync.WaitGroup
	defer servers.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	require.NoError(t, ServePorts(ctx, &servers, ns, []Port{{Proto: types.ProtoTCP, Port: 80}}, nil))
	taken, server := netip.AddrPortFrom(here, new(ports).next()), netip.AddrPortFrom(here, 80)
	var other net.Conn
	require.NoError(t, ns.Do(func() (err error) {
		other, err = net.DialTCP("tcp", net.TCPAddrFromAddrPort(taken), net.TCPAddrFromAddrPort(server))
		return err
	}))
	defer other.Close()

	probeFrom := func(port uint16) Result {
		r := Result{From: Source{Netns: ns}, Flow: Flow{types.ProtoTCP, netip.AddrPortFrom(here, port), server}}
		r.probe(ctx, ProbeOptions{Timeout: time.Minute}, new(ports))
		return r
	}
	r := probeFrom(0)
	require.NoError(t, r.Err)
	require.Equal(t, taken.Port()+1, r.Flow.Src.Port())
	require.ErrorIs(t, probeFrom(taken.Port()).Err, syscall.EADDRINUSE, "the caller's own port is kept")
}
