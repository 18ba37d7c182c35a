//go:build linux

package socket

import (
	"net"
	"net/netip"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestAPortThatIsTakenIsReplacedByOneOfItsClass(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("ip"))
	require.NoError(t, exec.CommandContext(t.Context(), "ip", "link", "set", "lo", "up").Run())

	for _, text := range []string{"127.0.0.1:700", "127.0.0.1:1024", "[::1]:1023", "[::1]:40000"} {
		client := netip.MustParseAddrPort(text)
		var ports []uint16
		for range 2 {
			c, err := Dial(t.Context(), "udp", client, netip.AddrPortFrom(client.Addr(), 53), func() bool { return false })
			require.NoError(t, err)
			t.Cleanup(func() { _ = c.Close() })
			ports = append(ports, c.LocalAddr().(*net.UDPAddr).AddrPort().Port())
		}

		require.Equal(t, client.Port(), ports[0])
		require.NotEqual(t, client.Port(), ports[1])
		require.Equal(t, client.Port() < 1024, ports[1] < 1024, "%s became %d", client, ports[1])
	}
}
