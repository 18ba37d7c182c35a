package chained

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/test/box"
)

func TestFromAuditToEnforcement(t *testing.T) {
	n := startNode(t, bridge)
	s := scene{node: n, client: n.add("x", "client", ""), server: n.add("x", "server", ""), stranger: n.add("z", "stranger", "")}
	n.serveHTTP(s.server, 8080)
	n.serveHTTP(s.stranger, 8080)
	n.writePolicy(s.server, "ingress: [{fromEndpoints: [{matchLabels: {pod: client}}], "+onlyPublic+"}]")
	n.writePolicy(s.stranger, "ingress: [{}], egress: [{}]")
	n.step("audit drops nothing", s.auditDropsNothing)
	n.step("the proxy needs an opt-in", s.auditProxy)
	n.step("with it, Weir translates all Services that have backends", s.unservedService)
	n.step("an enforced namespace is safe from an audited one", s.oneNamespace)
	n.step("each emergency switch frees a pod, and the status says so", s.emergencySwitches)
	n.step("all are enforced, and audited again", func() {
		n.restart("--chained-mode=enforce")
		n.requireDropped(defaultDeny, s.client, s.stranger.Addrs, 8080)
		n.restart("--chained-mode=audit")
		n.requireOpen(s.client, s.stranger.Addrs, 8080)
	})
}

// sendFrom makes a pod reach the server from further addresses, until undo is called.
func (s scene) sendFrom(p *pod, sources []netip.Addr) (undo func()) {
	for i, a := range sources {
		box.Sh(s.t, p.Netns, "ip address add %s dev eth0 nodad; ip route add %s dev eth0 src %[1]s", a, s.server.Addrs[i])
	}
	return func() {
		for i, a := range sources {
			box.Sh(s.t, p.Netns, "ip route del %s; ip address del %s dev eth0", s.server.Addrs[i], a)
		}
	}
}

func (s scene) requestFromFixedPort(to netip.Addr) {
	var c net.Conn
	require.NoError(s.t, s.client.Netns.Do(func() (err error) {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{Port: 20000}, Timeout: answerLimit}
		c, err = dialer.Dial("tcp", netip.AddrPortFrom(to, 80).String())
		return err
	}))
	defer func() { _ = c.Close() }()
	require.NoError(s.t, c.(*net.TCPConn).SetLinger(0)) // frees the port at once
	require.NoError(s.t, c.SetDeadline(time.Now().Add(answerLimit)))
	_, err := fmt.Fprint(c, "HEAD / HTTP/1.1\r\nHost: x\r\n\r\n")
	require.NoError(s.t, err)
	_, err = c.Read(make([]byte, 1))
	require.NoError(s.t, err)
}

func (s scene) auditDropsNothing() {
	since := time.Now()
	s.requireOpen(s.stranger, s.server.Addrs, 8080)
	undo := s.sendFrom(s.stranger, addrs("10.78.0.250", "fd00:78::250"))
	s.requireOpen(s.stranger, s.server.Addrs, 8080)
	undo()

	for group, family := range map[string]string{"224.0.0.1": "udp4", "10.78.0.255": "udp4", "ff02::1": "udp6"} {
		var receiver *net.UDPConn
		require.NoError(s.t, s.server.Netns.Do(func() (err error) { receiver, err = net.ListenUDP(family, &net.UDPAddr{Port: 5353}); return err }))
		require.NoError(s.t, receiver.SetDeadline(time.Now().Add(answerLimit)))
		_, err := s.listenUDP(s.stranger, 0).WriteToUDPAddrPort([]byte("x"), netip.AddrPortFrom(netip.MustParseAddr(group), 5353))
		require.NoError(s.t, err)
		_, err = receiver.Read(make([]byte, 1))
		_ = receiver.Close()
		require.NoError(s.t, err, group)
	}
	for _, reason := range []string{defaultDeny, "invalid-source", "multicast"} {
		s.Eventually("audit reports "+reason, func() bool { return s.reported("audit", reason, since) })
	}
	require.Empty(s.t, s.dropReasons())
}

func (s scene) auditProxy() {
	requests := func() (count int) {
		for _, e := range s.flowsSince(s.Record.Started) {
			if e.Proxied {
				count++
			}
		}
		return count
	}
	s.awaitProxy()
	since := time.Now()
	s.requireStatus(http.StatusOK, s.client, s.server.Addrs, 8080, "/secret")
	s.requireOpen(s.stranger, s.server.Addrs, 8080)
	s.Eventually("a later flow is reported", func() bool { return s.reported("audit", defaultDeny, since) })
	require.Zero(s.t, requests())
	require.False(s.t, s.reported("audit", "policy-deny", since), "the port is allowed")
	s.restart("--chained-audit-proxy")
	s.requireStatus(http.StatusOK, s.client, s.server.Addrs, 8080, "/secret")
	s.Eventually("the flow is proxied", func() bool { return requests() > 0 })
}

func (s scene) unservedService() {
	for _, a := range s.writeService("server", 2) {
		s.requestFromFixedPort(a)
	}
	s.Remove("service-server.yaml")
	unserved := s.writeService("nobody", 2)
	s.translate(unserved, s.stranger)
	for _, a := range unserved {
		s.requestFromFixedPort(a) // which still has its translation to the former backend
	}
}

func (s scene) oneNamespace() {
	s.restart("--chained-enforce-namespaces=x")
	s.requireStatus(http.StatusForbidden, s.client, s.server.Addrs, 8080, "/secret")
	s.requireOpen(s.client, s.stranger.Addrs, 8080)
	s.requireDropped(defaultDeny, s.stranger, s.server.Addrs, 8080)
	undo := s.sendFrom(s.stranger, s.client.Addrs)
	s.requireDropped("invalid-source", s.stranger, s.server.Addrs, 8080)
	box.Sh(s.t, s.server.Netns, "ip neighbour flush all") // both pods now answer for the client's addresses
	s.requireStatus(http.StatusOK, s.client, s.server.Addrs, 8080, "/public")
	undo()

	_, err := s.Agent.ChangeEndpoint(s.t.Context(), "pod-name:x/server", gen.EndpointSettings{Audit: new(true)})
	require.ErrorContains(s.t, err, "by namespace")
}

func (s scene) emergencySwitches() {
	setMode := func(mode string) {
		output, code := s.runWeir("endpoint", "enforcement", "pod-name:x/server", mode)
		require.Zero(s.t, code, output)
	}
	status := func() string {
		output, _ := s.runWeir("status")
		return output
	}

	setMode("never")
	s.requireOpen(s.stranger, s.server.Addrs, 8080)
	require.Contains(s.t, status(), "with enforcement off: 1")
	setMode("node")
	s.requireDropped(defaultDeny, s.stranger, s.server.Addrs, 8080)

	s.restart("--chained-mode=enforce", "--policy-enforcement=never")
	s.requireOpen(s.stranger, s.server.Addrs, 8080)
	require.Contains(s.t, status(), "enforced: 0, with enforcement off")
	require.Contains(s.t, status(), "this node ignores the policies")
	s.restart("--policy-enforcement=default")
}

func TestTheSourcesOfAnotherFlannelNode(t *testing.T) {
	n := startNode(t, bridge, "--chained-mode=enforce", "--pod-cidrs=10.78.0.0/16,fd00:78::/32")
	s := scene{node: n, server: n.add("x", "server", "")}
	n.serveHTTP(s.server, 8080)
	n.sh("ip address add 10.78.0.0/32 dev out0; ip route add 10.78.0.0/16 via %s; ip route add fd00:78::/32 via %s", outsideAddrs[0], outsideAddrs[1])
	const object = "---\n{apiVersion: v1, kind: Node, metadata: {name: %s}, spec: {podCIDRs: [10.78.%d.0/24, 'fd00:78:%[2]d::/64']}}\n"
	n.Write("nodes.yaml", fmt.Sprintf(object, "box", 0)+fmt.Sprintf(object, "other", 1))
	n.writePolicy(s.server, "ingress: [{fromEntities: [remote-node]}]")
	source := func(subnet, host int) {
		for i, a := range addrs(fmt.Sprintf("10.78.%d.%d", subnet, host), fmt.Sprintf("fd00:78:%d::%d", subnet, host)) {
			box.Sh(t, n.outside.Netns, "ip address add %s dev eth0 nodad; ip route replace %s via %s dev eth0 onlink src %[1]s", a, s.server.Addrs[i], lab.NodeAddr(a))
		}
	}
	for host := range 2 { // flannel.1 and cni0
		source(1, host)
		n.requireOpen(n.outside, s.server.Addrs, 8080)
	}
	n.writePolicy(s.server, "ingress: [{fromEntities: [remote-node, world]}]")
	for subnet := 1; subnet <= 2; subnet++ { // of the Node, and only of pod-cidrs
		source(subnet, 7)
		n.requireDropped("identity-unknown", n.outside, s.server.Addrs, 8080)
	}
}
