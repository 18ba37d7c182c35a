//go:build machines

package inside

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/test/box"
)

// checkEncryption uses the kernel's device, which the machines that run the other tests may lack.
func (s *shop) checkEncryption(t *testing.T) {
	flags := []string{"--pod-cidrs=10.77.0.0/16,fd00:77::/32", "--public-key-dir=" + s.Dir() + "/keys"}
	ways := len(s.secretWays(t))
	require.Len(t, s.plaintextOf(t), ways, "the control run")
	for _, node := range s.Nodes() {
		restart(t, node, append(flags, "--encryption=wireguard")...)
	}
	sh(t, s.n1.Node(), "weir --socket "+s.n1.Socket()+" encryption status --wait=4m; ip -details link show weir_wg0 | grep -w wireguard")
	assert.Empty(t, s.plaintextOf(t))

	t.Run("a rotation loses nothing", func(t *testing.T) {
		stop := s.countDatagrams(t)
		sh(t, s.n1.Node(), "weir --socket "+s.n1.Socket()+" encryption rotate --wait=4m")
		for _, node := range s.Nodes() {
			eventually(t, func() error {
				if links := sh(t, node.Node(), "ip -brief link show type wireguard"); strings.Contains(links, "weir_wg0") || !strings.Contains(links, "weir_wg1") {
					return fmt.Errorf("%s has %s", node.Record.NodeName, links)
				}
				return nil
			})
		}
		stop()
		assert.Empty(t, s.plaintextOf(t))
	})
	if testing.Short() {
		return
	}
	s.checkTraffic(t)
	t.Run("the outer family IPv6", func(t *testing.T) {
		for _, node := range s.Nodes() {
			restart(t, node, "--tunnel-underlay=ipv6")
		}
		assert.Empty(t, s.plaintextOf(t))
		s.checkServices(t)
	})
}

// secretWay is a request whose text passes between the nodes.
type secretWay struct {
	from             lab.Netns
	network, address string
}

func (s *shop) secretWays(t *testing.T) (ways []secretWay) {
	scanner, customer := s.end(t, "scanner").Netns, s.end(t, "customer").Netns
	for _, network := range []string{"tcp", "udp"} {
		for _, a := range s.end(t, "console").Addrs {
			ways = append(ways, secretWay{scanner, network, netip.AddrPortFrom(a, echoPort).String()})
		}
		ways = append(ways, secretWay{scanner, network, "10.96.0.2:80"}, secretWay{scanner, network, "[fd00:96::2]:80"},
			secretWay{customer, network, "198.19.0.1:30002"}, secretWay{customer, network, "[fd00:198:19::1]:30002"})
	}
	return ways
}

func (w secretWay) secret() []byte { return fmt.Appendf(nil, "<secret %s %s>", w.network, w.address) }

// plaintextOf sends on all ways, and returns those whose text the switch has seen between the nodes.
func (s *shop) plaintextOf(t *testing.T) map[secretWay]bool {
	ways, outside, seen := s.secretWays(t), s.end(t, "customer").Addrs, map[secretWay]bool{}
	stop := box.Capture(t, s.Node(), func(p box.Packet) {
		for _, w := range ways {
			if bytes.Contains(p.Data, w.secret()) && !slices.Contains(outside, p.Source) && !slices.Contains(outside, p.Destination) {
				seen[w] = true
			}
		}
	})
	for _, w := range ways {
		eventually(t, func() error { return w.send(t.Context()) })
	}
	stop()
	return seen
}

func (w secretWay) send(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, box.Scaled(answerTime))
	defer cancel()
	conn, err := w.from.Dial(ctx, w.network, w.address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if _, err = conn.Write(w.secret()); err == nil {
		_, err = conn.Read(make([]byte, 100))
	}
	return err
}

// countDatagrams sends between the nodes in both families, until stop. All must be echoed.
func (s *shop) countDatagrams(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var sending sync.WaitGroup
	var sent, echoed atomic.Int64
	for _, a := range s.end(t, "console").Addrs {
		conn, err := s.end(t, "scanner").Netns.Dial(ctx, "udp", netip.AddrPortFrom(a, echoPort).String())
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		go countAnswers(conn, &echoed)
		sending.Go(func() {
			for wait.Sleep(ctx, 20*time.Millisecond) {
				_, _ = conn.Write([]byte{0})
				sent.Add(1)
			}
		})
	}
	return func() {
		cancel()
		sending.Wait()
		assert.Eventually(t, func() bool { return echoed.Load() == sent.Load() }, box.Scaled(answerTime), 50*time.Millisecond)
		assert.Positive(t, sent.Load())
		t.Logf("%d datagrams sent, %d echoed", sent.Load(), echoed.Load())
	}
}

func countAnswers(conn net.Conn, count *atomic.Int64) {
	for _, err := conn.Read(make([]byte, 1)); err == nil; _, err = conn.Read(make([]byte, 1)) {
		count.Add(1)
	}
}
