package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

const serviceRanges = "10.96.0.0/16,fd00:96::/112"

// Services and deny-response are switched on and off on n1, with a kill after each change. Beside
// Weir, nftables translates the first Service as kube-proxy would.
func TestFeaturesAreSwitchedUnderTraffic(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...))
	const service = "---\n{apiVersion: v1, kind: Service, metadata: {name: s%d, namespace: t}, spec: {clusterIPs: [%q, %q], selector: {pod: b}, ports: [" +
		"{name: a, port: 80}, {name: b, port: 8000, targetPort: 81}, {name: c, port: 7000, protocol: UDP}, {name: d, port: 8000, targetPort: 7002, protocol: UDP}]}}\n"
	both := []netip.Addr{netip.MustParseAddr("10.96.0.1"), netip.MustParseAddr("fd00:96::1")}
	ours := []netip.Addr{both[0].Next(), both[1].Next()}
	p.n1.Write("services.yaml", fmt.Sprintf(service, 1, both[0], both[1])+fmt.Sprintf(service, 2, ours[0], ours[1]))
	p.n1.Write("c.yaml", box.PodYAML("t", "c", "", ""))
	p.n1.Write("policy.yaml", policyOf("c", "ingress: [{}]")+
		policyOf("a", `egress: [{toEntities: [all], toPorts: [{ports: [{port: "80", protocol: TCP}, {port: "7000", endPort: 7001, protocol: UDP}]}]}]`))
	p.InForce(2)
	c := p.n1.Add(lab.Pod{Namespace: "t", Name: "c", Ports: []lab.Port{tcp80}})
	p.n2.Serve(p.b.Netns, lab.Port{Proto: tcp80.Proto, Port: 81})
	box.Sh(t, p.n1.Node(), "nft 'table inet other { chain c { type nat hook prerouting priority -100; ip daddr %s dnat ip to %s; ip6 daddr %s dnat ip6 to %s; }; }'",
		both[0], p.b.Addresses[0], both[1], p.b.Addresses[1])

	ctx, cancel := context.WithCancel(t.Context())
	var traffic sync.WaitGroup
	stop := func() { cancel(); traffic.Wait() }
	defer stop()
	// repeat runs a step of traffic about 1,000 times a second.
	repeat := func(what string, step func() error) {
		traffic.Go(func() {
			n := 0
			for ; ctx.Err() == nil && assert.NoError(t, step(), "%s, step %d", what, n); n++ {
				time.Sleep(time.Millisecond)
			}
			t.Logf("%s: %d steps", what, n)
		})
	}
	datagrams := func(server *net.UDPConn, family int, allowed bool, to ...netip.AddrPort) {
		client := udp(t, p.a.Netns, p.a.Addresses[family], 0)
		repeat(fmt.Sprint("UDP to ", to), func() (err error) {
			for _, dst := range to {
				if _, err = client.WriteToUDPAddrPort([]byte{0}, dst); err == nil && allowed {
					server.SetReadDeadline(time.Now().Add(time.Minute))
					_, err = server.Read(make([]byte, 1))
				}
				if err != nil {
					break
				}
			}
			return err
		})
	}
	var shut []*net.UDPConn
	for i, b := range p.b.Addresses {
		at := netip.AddrPortFrom
		shut = append(shut, udp(t, p.b.Netns, b, 7002), udp(t, c.Netns, c.Addresses[i], 7001))
		datagrams(nil, i, false, at(b, 7002), at(ours[i], 8000), at(c.Addresses[i], 7001))
		datagrams(udp(t, p.b.Netns, b, 7001), i, true, at(b, 7001))
		datagrams(udp(t, p.b.Netns, b, 7000), i, true, at(both[i], 7000))
		for _, to := range []netip.AddrPort{at(b, 80), at(both[i], 80)} {
			conn, err := connect(p.a.Netns, "tcp", to, time.Minute)
			require.NoError(t, err)
			defer func() { stop(); conn.Close() }()
			repeat(fmt.Sprint("TCP to ", to), func() error { conn.SetDeadline(time.Now().Add(time.Minute)); return ask(conn) })
		}
	}

	try := func(network string, to netip.AddrPort, answered bool) error {
		conn, err := connect(p.a.Netns, network, to, map[bool]time.Duration{true: time.Minute, false: 30 * time.Millisecond}[answered])
		if err != nil {
			return err
		}
		return errors.Join(ask(conn), conn.Close())
	}
	// check compares the behaviour of new connections with the settings.
	check := func(services, reject bool) {
		t.Helper()
		p.n1.Eventually("the Services follow the setting", func() bool {
			s, err := p.n1.Agent.Service(t.Context(), "t", "s2")
			return err == nil && (len(s.Frontends) > 0) == services
		})
		for i, ip := range ours {
			require.Equal(t, services, try("tcp", netip.AddrPortFrom(ip, 80), services) == nil)
			denied := map[netip.AddrPort]string{
				netip.AddrPortFrom(p.b.Addresses[i], 81): "tcp", netip.AddrPortFrom(p.b.Addresses[i], 7002): "udp", netip.AddrPortFrom(c.Addresses[i], 80): "tcp",
				netip.AddrPortFrom(ip, 8000): "tcp", netip.AddrPortFrom(both[i], 8000): "udp",
			}
			for to, network := range denied {
				err := try(network, to, reject)
				require.Error(t, err)
				require.Equal(t, reject, errors.Is(err, syscall.ECONNREFUSED), "%s to %s: %v", network, to, err)
			}
		}
	}
	programs := func() []os.DirEntry {
		shapes, err := os.ReadDir(filepath.Join(p.n1.Record.BPFRoot, "shapes"))
		require.NoError(t, err)
		return shapes
	}
	shapes := programs()
	config := func(args ...string) string {
		return weir(t, append([]string{"--socket", p.n1.Socket(), "config"}, args...)...)
	}
	check(false, false)
	for _, step := range []struct {
		name, value      string
		services, reject bool
	}{{"service-cidrs", serviceRanges, true, false}, {"deny-response", "reject", true, true}, {"service-cidrs", "", false, true}, {"deny-response", "none", false, false}} {
		require.Empty(t, config("set", step.name, step.value))
		check(step.services, step.reject)
		p.n1.Restart(t)
		check(step.services, step.reject)
		require.Regexp(t, step.name+" +"+step.value, config("list"))
	}
	require.ErrorContains(t, p.n1.Agent.ChangeSettings(t.Context(), map[string]string{"deny-response": "reject", "mtu": "1400"}), "(deny-response, service-cidrs)")
	check(false, false)
	stop()
	for _, server := range shut {
		requireSilence(t, server)
	}
	require.Equal(t, fmt.Sprint(shapes), fmt.Sprint(programs()), "a switch needs no other programs")
	require.Empty(t, warnings(t, p.n1))
}

// connect opens a connection from a namespace. All its calls must end within the wait.
func connect(from lab.Netns, network string, to netip.AddrPort, wait time.Duration) (c net.Conn, err error) {
	d := net.Dialer{Timeout: wait}
	if network == "tcp" {
		d.LocalAddr = &net.TCPAddr{} // a port of its own, so that a connection to a Service cannot collide with a direct one
	}
	err = from.Do(func() (err error) {
		c, err = d.Dial(network, to.String())
		return err
	})
	if err != nil {
		return nil, err
	}
	return c, c.SetDeadline(time.Now().Add(wait))
}
