//go:build machines

package inside

import (
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/box"
)

// counter counts the forwarded packets of known connections.
const counter = `nft 'table inet guard { chain forward { type filter hook forward priority 0; ct state new,established counter; }; }'`

// checkOutsideTraffic must come before anything else loads nf_conntrack. Linux 6.1 keeps to the stack.
func (s *shop) checkOutsideTraffic(t *testing.T) {
	const oldKernel = "because the kernel is older than Linux 6.2"
	require.NoDirExists(t, "/sys/module/nf_conntrack")
	restart(t, s.n1, "--outside-traffic=shortcut")
	if isLinux61(t) {
		s.waitForWarning(t, oldKernel)
	}
	s.checkNodePorts(t)

	require.FileExists(t, "/sys/module/nf_conntrack/refcnt", "the rule that marks accepted connections has loaded the module")
	sh(t, s.n1.Node(), counter)
	defer sh(t, s.n1.Node(), "nft delete table inet guard")
	if !isLinux61(t) {
		s.waitForFirewallToSee(t, "a handshake", "198.19.0.1:30001") // without a restart
	}

	customer, scanner := s.end(t, "customer"), s.end(t, "scanner")
	serveEcho(t, customer.Netns, echoPort)
	var open []net.Conn
	for _, c := range []struct{ value, seen string }{{"shortcut", "a handshake"}, {"bypass", "nothing"}, {"stack", "everything"}} {
		t.Run(c.value, func(t *testing.T) {
			restart(t, s.n1, "--masquerade=nftables", "--outside-traffic="+c.value)
			if isLinux61(t) && c.value != "stack" {
				s.waitForWarning(t, oldKernel)
				c.seen = "everything"
			}

			for _, address := range []string{"198.19.0.1:30001", "[fd00:198:19::1]:30001"} {
				s.waitForFirewallToSee(t, c.seen, address)
				conn, err := customer.Netns.Dial(t.Context(), "tcp", address)
				require.NoError(t, err)
				open = append(open, conn)
			}
			for _, forwarded := range []string{"198.19.0.1:30002", "[fd00:198:19::1]:30002"} { // these have no bypass
				s.waitForFirewallToSee(t, strings.Replace(c.seen, "nothing", "a handshake", 1), forwarded)
			}
			s.checkNodePorts(t)
			for _, a := range customer.Addrs {
				checkEcho(t, scanner, net.JoinHostPort(a.String(), fmt.Sprint(echoPort)))
			}
			for _, conn := range open {
				require.NoError(t, conn.SetDeadline(time.Now().Add(box.Scaled(patience))))
				require.NoError(t, exchange(conn, 100_000), "a connection that began under this or an earlier value")
			}
		})
	}

	for _, conn := range open {
		_ = conn.Close()
	}
	restart(t, s.n1, "--masquerade=off")
}

func (s *shop) waitForWarning(t *testing.T, text string) {
	eventually(t, func() error {
		status, err := s.agents()[0].Status(t.Context())
		if err != nil {
			return err
		}
		for _, c := range status.Components {
			if strings.Contains(c.Message, text) {
				return nil
			}
		}
		return fmt.Errorf("no warning says %q: %+v", text, status.Components)
	})
}

func (s *shop) forwardedPackets(t *testing.T) int {
	listing := sh(t, s.n1.Node(), "nft list table inet guard")
	packets, err := strconv.Atoi(regexp.MustCompile(`packets (\d+)`).FindStringSubmatch(listing)[1])
	require.NoError(t, err)
	return packets
}

// waitForFirewallToSee waits until it sees "nothing", "a handshake" or "everything" of a new connection.
func (s *shop) waitForFirewallToSee(t *testing.T, want, address string) {
	const exchanges = 20
	eventually(t, func() error {
		before := s.forwardedPackets(t)
		conn, err := s.end(t, "customer").Netns.Dial(t.Context(), "tcp", address)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()

		err = conn.SetDeadline(time.Now().Add(box.Scaled(exchanges * answerTime)))
		for i := 0; i < exchanges && err == nil; i++ {
			err = exchange(conn, 100)
		}
		if err != nil {
			return err
		}

		packets := s.forwardedPackets(t) - before
		seen := map[string]bool{"nothing": packets == 0, "a handshake": packets > 0 && packets < exchanges, "everything": packets >= 2*exchanges}
		if !seen[want] {
			return fmt.Errorf("%s: the firewall sees %d packets, and should see %s", address, packets, want)
		}
		return nil
	})
}
