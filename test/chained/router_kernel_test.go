package chained

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/test/box"
)

var (
	officePrefixes = []string{"198.51.100.0/24", "2001:db8:77::/64"}
	officeGateways = addrs("198.51.100.1", "2001:db8:77::1")
)

// vpnScene has a pod that routes for an office without NAT.
type vpnScene struct {
	scene
	gateway, office *pod
}

func TestAPodThatRoutesForOthers(t *testing.T) {
	n := startNode(t, bridge)
	s := vpnScene{
		scene:   scene{node: n, client: n.add("x", "client", ""), server: n.add("x", "server", "")},
		gateway: n.add("vpn", "gateway", ""),
	}
	s.connectOffice()
	n.serveHTTP(s.server, 8080, 8081)
	n.serveHTTP(s.office, 8080)
	n.writePolicy(s.server, fmt.Sprintf("ingress: [{fromCIDR: [%q, %q], toPorts: [{ports: [{port: '8080'}]}]}]", officePrefixes[0], officePrefixes[1]))

	n.step("the check names what audit lets pass", s.checkInAudit)
	n.step("enforcing another namespace changes nothing", s.otherNamespace)
	n.step("a pod in audit cannot pose as another", s.posing)
	n.step("enforcing its own namespace cuts it, and the status says so at once", s.ownNamespace)
	n.step("each emergency switch restores its calls", s.switches)
	n.step("router-pods exempts its prefixes, and no others", s.routerPods)
}

func (s *vpnScene) connectOffice() {
	netns, err := lab.NewNetns(filepath.Join(s.t.TempDir(), "office"))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = netns.Remove() })
	s.office = &pod{Name: "office", Netns: netns, Addrs: addrs("198.51.100.2", "2001:db8:77::2")}

	// The link is narrower than that of the pod, so large answers need the gateway's ICMP errors.
	box.Sh(s.t, s.gateway.Netns, `cd /proc/sys/net; echo 1 >ipv4/ip_forward; echo 1 >ipv6/conf/all/forwarding
		ip link add vpn0 mtu 1300 up type veth peer name eth0 netns %s
		ip address add %s/24 dev vpn0; ip address add %s/64 dev vpn0 nodad`, netns, officeGateways[0], officeGateways[1])
	box.Sh(s.t, netns, `ip link set eth0 up; ip address add %s/24 dev eth0; ip address add %s/64 dev eth0 nodad
		ip route add default via %s; ip route add default via %s`, s.office.Addrs[0], s.office.Addrs[1], officeGateways[0], officeGateways[1])
	for i, prefix := range officePrefixes {
		s.sh("ip route add %s via %s", prefix, s.gateway.Addrs[i])
	}
}

// requireRouted calls in both directions. The pods first forget what they have learned about the path.
func (s vpnScene) requireRouted() {
	s.t.Helper()
	box.Sh(s.t, s.server.Netns, "ip route flush cache; ip -6 route flush cache")
	s.requireOpen(s.office, s.server.Addrs, 8080)
	s.requireOpen(s.client, s.office.Addrs, 8080)
}

func (s vpnScene) sendMulticast() {
	for _, group := range addrs("239.1.1.1", "ff05::1") {
		_, err := s.listenUDP(s.gateway, 0).WriteToUDPAddrPort([]byte("x"), netip.AddrPortFrom(group, 5353))
		require.NoError(s.t, err)
	}
}

// ownDrops returns the exit code of the check, and its rows that have a drop reason.
func (s vpnScene) ownDrops(args ...string) (code int, rows []string) {
	out, code := s.runWeir(append([]string{"check", "enforcement", "-o=json"}, args...)...)
	var all []gen.Disruption
	require.NoError(s.t, json.NewDecoder(strings.NewReader(out)).Decode(&all), "%s", out)
	for _, d := range all {
		if d.Reason != "" {
			rows = append(rows, d.Namespace+": "+d.Reason)
		}
	}
	slices.Sort(rows)
	return code, rows
}

func (s vpnScene) requireOwnDrops(want []string, args ...string) {
	s.t.Helper()
	var rows []string
	defer func() { assert.Equal(s.t, want, rows) }() // shows the difference after a timeout
	s.Eventually("the check lists the drops", func() bool {
		_, rows = s.ownDrops(args...)
		return slices.Equal(rows, want)
	})
}

func inBothFamilies(rows ...string) []string {
	return slices.Sorted(slices.Values(slices.Repeat(rows, 2)))
}

var gatewayDrops = inBothFamilies("vpn: destination-not-endpoint", "vpn: invalid-source", "vpn: multicast")

func (s vpnScene) checkInAudit() {
	s.requireRouted()
	box.Sh(s.t, s.gateway.Netns, "ip -6 route add multicast ff05::/16 dev eth0 table local")
	s.sendMulticast()
	s.requireOwnDrops(gatewayDrops)

	file := filepath.Join(s.t.TempDir(), "policy.yaml")
	require.NoError(s.t, os.WriteFile(file, []byte("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: a, namespace: empty}, spec: {podSelector: {}}}"), 0o600))
	out, code := s.runWeir("check", "enforcement", "-f", file)
	require.Equal(s.t, 1, code, out)
	require.Contains(s.t, out, "vpn/gateway=PREFIX")

	code, rows := s.ownDrops("-n", "x")
	require.Zero(s.t, code)
	require.Empty(s.t, rows)

	// Enforcing any namespace would cut a pod that has the address of another one.
	s.listenUDP(s.server, 7)
	undo := s.sendFrom(s.gateway, s.client.Addrs)
	for _, a := range s.server.Addrs {
		_, err := s.listenUDP(s.gateway, 0).WriteToUDPAddrPort([]byte("x"), netip.AddrPortFrom(a, 7))
		require.NoError(s.t, err)
	}
	s.requireOwnDrops(inBothFamilies(": invalid-source", "x: pod-address-forged"), "-n", "x")
	undo()
	box.Sh(s.t, s.server.Netns, "ip neighbour flush all")
}

func (s vpnScene) otherNamespace() {
	require.NoError(s.t, s.StopAgent())
	s.start("--chained-enforce-namespaces=x")
	s.requireOwnDrops(gatewayDrops)
	s.requireRouted()

	// A further address and a further MAC, as with a virtual IP or a guest.
	box.Sh(s.t, s.gateway.Netns, `ip link add guest link eth0 up type macvlan; ip address add 10.78.0.250 dev guest; ip address add fd00:78::250 dev guest nodad
		ip route add %s via %s dev guest onlink src 10.78.0.250; ip route add %s via %s dev guest onlink src fd00:78::250`,
		outsideAddrs[0], gateways[0], outsideAddrs[1], gateways[1])
	s.serveHTTP(s.outside, 8080)
	s.requireOpen(s.gateway, outsideAddrs, 8080)
	box.Sh(s.t, s.gateway.Netns, "ip link del guest")
	require.NotContains(s.t, s.dropReasons(), "invalid-source")

	s.requireDropped(defaultDeny, s.office, s.server.Addrs, 8081)
}

func (s vpnScene) posing() {
	for _, victim := range [][]netip.Addr{s.client.Addrs, gateways} {
		undo := s.sendFrom(s.gateway, victim)
		s.requireDropped("invalid-source", s.gateway, s.server.Addrs, 8080)
		undo()
	}

	// A router advertisement passes its sender's link, but not that of an enforced pod.
	since := time.Now()
	require.NoError(s.t, s.gateway.Netns.Do(func() error {
		c, err := net.Dial("ip6:ipv6-icmp", s.server.Addrs[1].String())
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		if err := os.WriteFile("/proc/sys/net/ipv6/conf/eth0/hop_limit", []byte("255"), 0); err != nil {
			return err
		}
		_, err = c.Write([]byte{134, 15: 0})
		return err
	}))
	s.Eventually("the advertisement is dropped", func() bool { return s.reported("drop", "forbidden-icmpv6", since) })
}

func (s vpnScene) ownNamespace() {
	require.NoError(s.t, s.StopAgent())
	s.start("--chained-mode=enforce")
	s.requireDropped("invalid-source", s.office, s.server.Addrs, 8080)
	s.requireDropped("destination-not-endpoint", s.client, s.office.Addrs, 8080)
	s.sendMulticast()
	s.Eventually("the status warns", func() bool {
		out, _ := s.runWeir("status")
		return strings.Contains(out, "(multicast)") && strings.Contains(out, "router-pods")
	})
	s.requireOwnDrops(nil)
}

func (s vpnScene) switches() {
	allowAll, err := os.ReadFile("../../install/allow-all.yaml")
	require.NoError(s.t, err)
	s.Write("allow-all.yaml", string(allowAll))
	s.Settle()
	s.requireRouted()
	s.Remove("allow-all.yaml")
	s.Settle()
	s.requireCutAgain()

	setMode := func(mode string) {
		out, code := s.runWeir("endpoint", "enforcement", "pod-name:vpn/gateway", mode)
		require.Zero(s.t, code, out)
	}
	setMode("never")
	s.requireRouted()
	s.requireDropped(defaultDeny, s.office, s.server.Addrs, 8081)
	setMode("node")
	s.requireCutAgain()
}

// requireCutAgain first waits for the flag in the kernel, which follows a switch a moment later.
func (s vpnScene) requireCutAgain() {
	since := time.Now()
	s.Eventually("multicast is dropped again", func() bool {
		s.sendMulticast()
		return s.reported("drop", "multicast", since)
	})
	s.requireDropped("invalid-source", s.office, s.server.Addrs, 8080)
}

func (s vpnScene) routerPods() {
	s.writePolicy(s.gateway, "ingress: [{}], egress: [{}]")
	require.NoError(s.t, s.StopAgent())
	s.start("--router-pods=vpn/gateway="+officePrefixes[0], "--router-pods=vpn/gateway="+officePrefixes[1], "--router-pods=vpn/gateway=10.78.0.0/24")
	s.requireRouted()
	s.requireDropped(defaultDeny, s.office, s.server.Addrs, 8081)
	s.requireDropped(defaultDeny, s.gateway, outsideAddrs, 8080)

	undo := s.sendFrom(s.gateway, addrs("10.78.0.250", "fd00:78::250"))
	s.requireDropped("invalid-source", s.gateway, s.server.Addrs, 8080)
	undo()
	undo = s.sendFrom(s.client, addrs("198.51.100.9", "2001:db8:77::9"))
	s.requireDropped("invalid-source", s.client, s.server.Addrs, 8080)
	undo()

	s.Eventually("the status names the refused prefix", func() bool {
		out, _ := s.runWeir("status")
		return strings.Contains(out, "10.78.0.0/24 of the router")
	})

	s.restart("--chained-mode=audit")
	out, _ := s.runWeir("check", "enforcement")
	require.Contains(s.t, out, "multicast")
	for _, a := range s.office.Addrs {
		require.NotContains(s.t, out, "vpn/gateway as "+a.String())
	}
}
