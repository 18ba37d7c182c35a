package dns

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestQueriesFromSeveralPortsGetTheirOwnAnswers(t *testing.T) {
	r := newRig(t, "udp")
	server := must(net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	t.Cleanup(func() { _ = server.Close() })
	answered := make(chan netip.AddrPort)
	r.config.Reply = func(client, _ netip.AddrPort, _ []byte) error { answered <- client; return nil }
	ask := func(client string, id uint16) (socket string) {
		r.ServeUDP(netip.MustParseAddrPort(client), server.LocalAddr().(*net.UDPAddr).AddrPort(), question(id, "a.test."))
		_, from, err := server.ReadFrom(make([]byte, 512))
		require.NoError(t, err)
		t.Cleanup(func() { // in reverse order
			must(server.WriteTo(response(t, id, "a.test.", "a.test. A 1.1.1.1"), from))
			require.Equal(t, client, (<-answered).String())
		})
		return from.String()
	}
	ask("10.0.0.1:1", 1)
	shared := ask("10.0.0.1:2", 2)
	require.NotEqual(t, shared, ask("10.0.0.2:1", 3), "another pod")
	require.NotEqual(t, shared, ask("10.0.0.1:1", 2), "the same id from the socket's own port")
	next := ask("10.0.0.1:3", 2)
	require.NotEqual(t, shared, next, "the same id")
	time.Sleep(linger)
	require.NotEqual(t, next, ask("10.0.0.1:4", 4), "an old socket")
}
