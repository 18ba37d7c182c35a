package chained

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/chained/adopt"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/test/box"
)

func (n *node) cleanUpCommand(flags ...string) *exec.Cmd {
	return n.agentCommand(slices.Concat([]string{"cleanup"}, n.Record.AgentArgs, flags)...)
}

func (n *node) agentCommand(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(n.t.Context(), box.Binary(n.t, "weir-agent"), args...)
	// The command would take a variable of the tests for a setting.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "WEIR_") })
	return cmd
}

func (n *node) cleanUp(flags ...string) string {
	n.t.Helper()
	out, err := box.OutputIn(n.Node(), n.cleanUpCommand(flags...))
	require.NoError(n.t, err, out)
	n.t.Logf("cleanup at %s: %s", time.Now().Format(time.TimeOnly), out)
	return out
}

// killCleanUp kills the command when it has blocked the packets of a hand-over.
func (n *node) killCleanUp() {
	n.t.Helper()
	cmd := n.cleanUpCommand()
	require.NoError(n.t, n.Node().Do(func() error {
		if err := cmd.Start(); err != nil {
			return err
		}
		box.Soon(streamPatience, time.Millisecond, func() bool {
			_, err := new(nftables.Conn).ListTableOfFamily("weir_handover", nftables.TableFamilyINet)
			return err == nil
		})
		return cmd.Process.Kill()
	}))
	require.ErrorContains(n.t, cmd.Wait(), "killed")
}

func (n *node) linksWithPrograms() (links []link.Host) {
	n.t.Helper()
	require.NoError(n.t, n.Node().Do(func() (err error) {
		links, err = adopt.ForeignLinks()
		return err
	}))
	return links
}

// awaitAddresses waits for the duplicate detection of IPv6, at whose end the kernel adds a route.
func (n *node) awaitAddresses() {
	n.Eventually("duplicate detection has ended", func() bool { return !strings.Contains(n.sh("ip address"), "tentative") })
}

// footprint lists all that Weir might leave on the node.
func (n *node) footprint() string {
	return n.sh(`ip -o link; ip -o address; for ip in "ip -4" "ip -6"; do $ip route show table all; $ip rule; done; tc qdisc; nft list ruleset
		grep -rs . /proc/sys/net/ipv4 /proc/sys/net/ipv6 /proc/sys/net/bridge --exclude=tcp_fastopen_key | sort
		find %s %s 2>&1 | sort`, n.Record.BPFRoot, filepath.Dir(n.LogFile()))
}

// openProxied returns connections whose request has reached the server through the proxy.
func (n *runningNode) openProxied() (streams []stream) {
	for _, addr := range n.server.Addrs {
		client, err := n.client.Netns.Dial(n.t.Context(), "tcp", net.JoinHostPort(addr.String(), "8081"))
		require.NoError(n.t, err)
		_, err = io.WriteString(client, "GET / HTTP/1.1\r\nHost: server\r\n\r\n")
		require.NoError(n.t, errors.Join(err, n.web.listener.SetDeadline(time.Now().Add(streamPatience))))
		server, err := n.web.listener.Accept()
		require.NoError(n.t, err)
		streams = append(streams, stream{client, server})
		n.t.Cleanup(stream{client, server}.close)
	}
	return streams
}

// requireEnded checks that both ends learn that their connection has ended.
func requireEnded(t *testing.T, streams []stream) {
	t.Helper()
	for _, s := range streams {
		for _, end := range []net.Conn{s.client, s.server} {
			require.NoError(t, end.SetDeadline(time.Now().Add(streamPatience)))
			_, err := io.ReadAll(end)
			require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
		}
	}
}

// uninstallUnderLoad installs Weir with enforcement, and checks the node after uninstall has run.
func uninstallUnderLoad(t *testing.T, kind network, uninstall func(n *runningNode, datagrams []stream)) {
	t.Helper()
	n := startWithoutWeir(t, kind)
	idle, load := n.openAllowed(), n.startLoad()
	n.awaitAddresses()
	before := n.footprint()
	n.start("--chained-mode=enforce")
	exchangeAll(t, n.untracked)
	datagrams := datagramFlows(t, n.client, n.serverIPs, 80, n.server, 8080)
	idle = slices.Concat(idle, n.openAllowed(), datagrams)
	load.keepBusy(n.openAllowed())

	uninstall(n, datagrams)
	exchangeAll(t, idle)
	load.stop()
	require.Equal(t, before, n.footprint())
	require.Empty(t, n.linksWithPrograms())
	exchangeAll(t, n.inside.open(n.connect("shop", "new", "app=new").Netns, n.serverIPs, 80))
}

func TestUninstallLeavesNoTraceAndEndsOnlyProxiedConnections(t *testing.T) {
	uninstallUnderLoad(t, bridge, func(n *runningNode, _ []stream) {
		proxied := n.openProxied()
		code, report := n.checkEnforcement()
		require.Equal(t, []string{"shop: reset at uninstall: 2 of shop/client to shop/server:8081"}, report)
		require.Zero(t, code)
		require.Contains(t, n.cleanUp("--dry-run"), "programs on link "+n.client.HostLink)
		n.stop()
		out := n.cleanUp()
		for _, s := range proxied {
			require.Contains(t, out, "reset: the proxied connection from "+s.client.LocalAddr().String())
		}
		requireEnded(t, proxied)
	})
}

func TestUninstallCanBeRepeatedAfterAKill(t *testing.T) {
	uninstallUnderLoad(t, routed, func(n *runningNode, datagrams []stream) {
		n.stop()
		n.killCleanUp()
		exchangeAll(t, datagrams) // only TCP is blocked
		n.cleanUp()
		n.cleanUp()
	})
}
