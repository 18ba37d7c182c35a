package l7

import (
	"fmt"
	"io"
	"net/netip"
	"strings"
	"testing"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestAtItsMemoryLimitTheProxyClosesTheBusiestClient(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("ip"), testutils.Tool("dnsmasq"))
	t.Setenv("GOMEMLIMIT", "64MiB")
	l := startNamesLab(t, env)
	for family := range 2 {
		eventually(t, func() error { _, err := resolve(l.client, "udp", at(l.dns, 0, 53), siteName(1), family); return err })
	}
	modest := connect(t, l.client.Netns, "tcp", netip.AddrPortFrom(site(1, 1), 80))
	requireAlive(t, modest)
	unfinished := "GET /ok/x HTTP/1.1\r\nX: " + strings.Repeat("x", 59<<10)
	for range 900 {
		if c, err := dial(l.client.Netns, "tcp", netip.AddrPortFrom(site(1, 0), 80)); err == nil { // else it was reset at once
			defer c.Close()
			io.WriteString(c, unfinished)
		}
	}
	until(t, "the status tells of closed connections", func() bool {
		status, err := l.Agent.Status(t.Context())
		return err == nil && strings.Contains(fmt.Sprint(status.Components), "memory limit")
	})
	requireAlive(t, modest)
	l.lookUp(t, siteName(2))
}
