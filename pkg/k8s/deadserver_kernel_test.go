//go:build linux

package k8s

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestIdleAndBusyConnectionsToADeadServerEnd(t *testing.T) {
	testutils.Kernel(t)
	server, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })

	var config rest.Config
	require.NoError(t, ConfigureFailover(&config, ""))
	var conns [2]net.Conn
	for i := range conns {
		conns[i], err = config.Dial(t.Context(), "tcp", server.Addr().String())
		require.NoError(t, err)
		t.Cleanup(func() { _ = conns[i].Close() })
	}

	loopback, err := netlink.LinkByName("lo")
	require.NoError(t, err)
	require.NoError(t, netlink.LinkSetDown(loopback))
	_, err = conns[0].Write([]byte("request"))
	require.NoError(t, err)

	// Linux's own limits are minutes, and the deadline gives another error.
	for _, conn := range conns {
		require.NoError(t, conn.SetReadDeadline(time.Now().Add(time.Minute)))
		_, err = conn.Read(make([]byte, 1))
		require.ErrorIs(t, err, errDeadServer)
		require.False(t, resumable(err), "the server may come back with a restored store")
	}
}
