//go:build machines

package inside

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

func (s *shop) checkTable(t *testing.T) {
	text, err := os.ReadFile(shopDir + "/lab/expected.txt")
	require.NoError(t, err)
	want, err := lab.ReadTables(bytes.NewReader(text))
	require.NoError(t, err)
	eventually(t, func() error {
		results := s.Matrix(s.Sources(), s.Targets())
		denials, err := lab.Send(t.Context(), s.agents(), results, lab.ProbeOptions{Timeout: box.Scaled(answerTime)})
		if err != nil {
			return err
		}
		for _, d := range slices.DeleteFunc(lab.Compare(want, lab.Tables(results, s.Targets(), denials)), s.isExpected) {
			require.NotEqual(t, lab.CellAllowed, d.Got, d)
			err = errors.Join(err, errors.New(d.String()))
		}
		return err
	})
}

// isExpected knows how this lab differs from a new lab of one node.
func (s *shop) isExpected(d lab.Difference) bool {
	to, _, _ := strings.Cut(d.To, ":")
	if d.Want == lab.CellBoth && d.Got == lab.CellEgress {
		return s.NodeOf(d.From) != s.NodeOf(to) // the other node never sees the packet
	}
	return s.lookedUp && d.From == "shop/api" && to == "rates" && d.Got == lab.CellAllowed
}

func (s *shop) checkHTTPAndDNS(t *testing.T) {
	s.lookedUp = true
	for _, c := range []struct{ to, method, target, want string }{
		{"resolver:53", "query", "ads.example.com", "refused"},
		{"resolver:53", "query", "rates.example.com", "192.0.2.80"},
		{"rates:80", "GET", "/rates/eur", "200"},
		{"rates:80", "POST", "/rates/eur", "403"},
	} {
		request := lab.Request{From: "shop/api", To: c.to, Method: c.method, Target: c.target}
		eventually(t, func() error {
			got, err := s.Ask(t.Context(), request, box.Scaled(answerTime))
			if err != nil || got == c.want {
				return err
			}
			require.NotContains(t, []string{"200", "no-address"}, got, "the server has answered %s", request)
			return fmt.Errorf("%s: got %s, want %s", request, got, c.want)
		})
	}
	server := s.end(t, "rates").Netns
	defer sh(t, server, "nft flush ruleset")
	for verdict, want := range map[string]string{"drop": "timeout", "reject with tcp reset": "refused"} {
		sh(t, server, "nft 'flush ruleset; table inet dead { chain in { type filter hook input priority 0; tcp dport 80 "+verdict+"; }; }'")
		eventually(t, func() error {
			err := echo(t.Context(), s.end(t, "shop/api").Netns, net.Dialer{}, "tcp", "192.0.2.80:80", 1)
			if !regexp.MustCompile("dial .*" + want).MatchString(fmt.Sprint(err)) {
				return fmt.Errorf("a dead server does not look dead through the proxy: %w", err)
			}
			return nil
		})
	}
}

// checkServices uses the Services of testdata. The first has its backend on n1, the second on n2.
func (s *shop) checkServices(t *testing.T) {
	for _, name := range []string{"scanner", "console", "n1"} {
		checkEcho(t, s.end(t, name), "10.96.0.1:80", "[fd00:96::1]:80", "10.96.0.2:80", "[fd00:96::2]:80")
	}
}

func (s *shop) checkNodePorts(t *testing.T) {
	checkEcho(t, s.end(t, "customer"), nodePorts("198.19.0.1", "fd00:198:19::1", "198.19.0.2", "fd00:198:19::2")...)
}

func nodePorts(hosts ...string) (addresses []string) {
	for _, host := range hosts {
		addresses = append(addresses, net.JoinHostPort(host, "30001"), net.JoinHostPort(host, "30002"))
	}
	return addresses
}

// checkEcho sends enough UDP for fragments, and enough TCP for segmentation offload.
func checkEcho(t *testing.T, from lab.Source, addresses ...string) {
	t.Helper()
	for _, address := range addresses {
		for network, size := range map[string]int{"udp": 3000, "tcp": 100_000} {
			eventually(t, func() error {
				if err := echo(t.Context(), from.Netns, net.Dialer{}, network, address, size); err != nil {
					return fmt.Errorf("%s: %w", from.Name, err)
				}
				return nil
			})
		}
	}
}

// echo expects a short message back, and then one of the given size.
func echo(ctx context.Context, from lab.Netns, dialer net.Dialer, network, address string, size int) error {
	dialer.Deadline = time.Now().Add(box.Scaled(answerTime))
	var conn net.Conn
	err := from.Do(func() (err error) {
		conn, err = dialer.DialContext(ctx, network, address)
		return err
	})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(dialer.Deadline); err != nil {
		return err
	}
	if err := exchange(conn, 100); err != nil {
		return err
	}
	return exchange(conn, size)
}

func exchange(conn net.Conn, size int) error {
	sent, received := make([]byte, size), make([]byte, size)
	rand.Read(sent)
	written := make(chan error)
	go func() {
		_, err := conn.Write(sent)
		written <- err
	}()
	_, err := io.ReadFull(conn, received)
	if err = errors.Join(err, <-written); err == nil && !bytes.Equal(sent, received) {
		return fmt.Errorf("%s answered with other bytes", conn.RemoteAddr())
	}
	return err
}

// useSCTP replaces a new TCP socket by an SCTP socket, which the package net cannot make.
func useSCTP(network, _ string, c syscall.RawConn) error {
	family := map[string]int{"tcp4": unix.AF_INET, "tcp6": unix.AF_INET6}[network]
	sctp, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, unix.IPPROTO_SCTP)
	if err != nil {
		return err
	}
	controlErr := c.Control(func(fd uintptr) { err = unix.Dup3(sctp, int(fd), unix.O_CLOEXEC) })
	return errors.Join(err, controlErr, unix.Close(sctp))
}

func serveSCTP(t *testing.T, ns lab.Netns) {
	var listener net.Listener
	require.NoError(t, ns.Do(func() (err error) {
		listener, err = (&net.ListenConfig{Control: useSCTP}).Listen(t.Context(), "tcp", fmt.Sprint(":", echoPort))
		return err
	}))
	var server sync.WaitGroup
	t.Cleanup(server.Wait)
	context.AfterFunc(t.Context(), func() { _ = listener.Close() })
	server.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(t.Context(), func() { _ = conn.Close() })
			server.Go(func() { _, _ = io.Copy(conn, conn) }) // the client notices a failure
		}
	})
}

// checkSCTP relies on the policy "operators": the console may use every port of the shop, and the scanner none.
func (s *shop) checkSCTP(t *testing.T) {
	service := []netip.Addr{netip.MustParseAddr("10.96.0.3"), netip.MustParseAddr("fd00:96::3")}
	for _, addr := range slices.Concat(s.end(t, "api").Addrs, s.end(t, "db").Addrs, service) {
		address := netip.AddrPortFrom(addr, echoPort).String()
		eventually(t, func() error {
			return echo(t.Context(), s.end(t, "console").Netns, net.Dialer{Control: useSCTP}, "tcp", address, 20_000)
		})
		eventually(t, func() error {
			err := s.expectDenial(t, "scanner", types.ProtoSCTP, address)
			require.NotErrorIs(t, err, errPassed)
			return err
		})
	}
}

var errPassed = errors.New("the connection has passed")

// expectDenial returns nil if a connection by TCP or SCTP fails, and an agent reports its denial.
func (s *shop) expectDenial(t *testing.T, from string, proto types.Proto, address string) error {
	client, dialer := s.end(t, from), net.Dialer{Timeout: box.Scaled(time.Second)}
	if proto == types.ProtoSCTP {
		dialer.Control = useSCTP
	}
	recorder, err := lab.Follow(t.Context(), s.agents()...)
	if err != nil {
		return err
	}
	echoErr := echo(t.Context(), client.Netns, dialer, "tcp", address, 1)
	denials, _, err := recorder.Stop()
	if echoErr == nil {
		return fmt.Errorf("%s to %s: %w", from, address, errPassed)
	}
	for flow := range denials {
		if flow.Proto == proto && slices.Contains(client.Addrs, flow.Src.Addr()) {
			return nil
		}
	}
	return errors.Join(err, fmt.Errorf("no agent has denied %s from %s: %w", proto, from, echoErr))
}
