package wire

import (
	"bufio"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The literals have no keys, so a new field does not compile until it is tested here.
var fullLog = []Access{{}, {
	time.Unix(1, 2).UTC(), netip.MustParseAddrPort("10.0.0.1:3"), netip.MustParseAddrPort("[fd00::1]:4"), true, 5, 1 << 31, 7, true, 8, Audit, "why", 9,
	&HTTP{"HTTP/2.0", "GET", "host", "/ä", 200, []string{"a", ""}},
	&DNS{"name", "A", -1, []string{"alias"}, []netip.Addr{netip.IPv6Loopback()}, 10, time.Hour},
	&TLS{"server", true},
}}

func TestRecordsArePackedOnlyForAPeerWithTheSamePacking(t *testing.T) {
	for greeting, field := range map[string]string{`{}`: `"log"`, `{"packing":999}`: `"log"`, `{"packing":1}`: `"log"`, `{"packing":2}`: `"packed"`} {
		ours, peer := net.Pipe()
		c := NewConn(ours)
		go io.WriteString(peer, greeting)
		_, err := c.Receive()
		require.NoError(t, err)
		go c.Send(Message{Log: fullLog})
		line, _ := bufio.NewReader(peer).ReadString('\n')
		require.Contains(t, line, field)
		go io.WriteString(peer, line)
		m, err := c.Receive()
		require.NoError(t, err)
		require.Equal(t, Message{Log: fullLog}, m)
		c.Close()
	}
}

func FuzzUnpack(f *testing.F) {
	whole := pack(fullLog)
	for n := range whole {
		_, err := unpack(whole[:n])
		require.Error(f, err)
	}
	f.Add(whole)
	f.Add(pack([]Access{{Reason: "\xff"}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		log, _ := unpack(data)
		require.LessOrEqual(t, len(log), len(data))
		for _, a := range log {
			require.NotContains(t, a.Reason, "\xff")
		}
	})
}
