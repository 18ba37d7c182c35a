package chained

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	dns "golang.org/x/net/dns/dnsmessage"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

const (
	defaultDeny = "policy-default-deny"
	fromClient  = "ingress: [{fromEndpoints: [{matchLabels: {pod: client}}]}]"
	onlyPublic  = "toPorts: [{ports: [{port: '8080', protocol: TCP}], rules: {http: [{path: /public}]}}]"
)

// scene is a node with three enforced pods.
type scene struct {
	*node
	client, server, stranger *pod
	service                  []netip.Addr // of server
}

func TestPoliciesHoldOnForeignLinks(t *testing.T) {
	for _, kind := range []network{ptp, bridge, routed} {
		t.Run(string(kind), func(t *testing.T) {
			n := startNode(t, kind, "--chained-mode=enforce", "--policy-check=200ms", fmt.Sprintf("--dns-servers=%s,%s", outsideAddrs[0], outsideAddrs[1]))
			s := scene{node: n, client: n.add("x", "client", ""), server: n.add("x", "server", ""), stranger: n.add("x", "stranger", "")}
			n.serveHTTP(s.server, 8080, 8081)
			n.serveHTTP(n.outside, 8080, 8081)
			s.service = n.writeService("server", 1)
			s.addFirewall()
			n.step("ordinary traffic causes no drop", s.ordinaryTraffic)
			n.step("only the allowed pod and the node get in", s.ingress)
			n.step("egress policy sees the targetPort", s.targetPort)
			n.step("the bandwidth plugin still gets the packets", s.bandwidth)
			n.step("HTTP rules work beside a firewall", s.httpRules)
			n.step("DNS and TLS rules work", s.nameRules)
			n.step("restarts and repairs change no link or route", s.restarts)
		})
	}
}

// addFirewall drops, as Calico does, invalid packets and those of a pod that do not come by its link.
func (s scene) addFirewall() {
	s.applyRules(`table inet firewall { chain forward { type filter hook forward priority 0
		ct state invalid meta l4proto tcp drop
		iifname != "veth*" iifname != "eni*" iifname != { "cni0", "out0" } drop; }; }`)
}

func (s scene) ordinaryTraffic() {
	s.requireOpen(s.client, s.server.Addrs, 8080)
	s.requireOpen(s.client, s.service, 80)
	s.requireOpen(s.server, s.service, 80)
	s.requireOpen(s.client, outsideAddrs, 8080)
	s.requireOpen(s.outside, s.server.Addrs, 8080)
	s.Serve(s.server.Netns, lab.Port{Proto: types.ProtoUDP, Port: 7})
	for _, a := range s.server.Addrs {
		require.NotEmpty(s.t, s.exchange(s.client, netip.AddrPortFrom(a, 7), make([]byte, 3*podMTU)), "fragments")
	}
	require.Empty(s.t, s.dropReasons())
}

func (n *node) exchange(from *pod, to netip.AddrPort, datagram []byte) []byte {
	c, err := from.Netns.Dial(n.t.Context(), "udp", to.String())
	require.NoError(n.t, err)
	defer func() { _ = c.Close() }()
	require.NoError(n.t, c.SetDeadline(time.Now().Add(answerLimit)))
	_, err = c.Write(datagram)
	require.NoError(n.t, err)
	answer := make([]byte, 1<<16)
	size, err := c.Read(answer)
	if err != nil {
		n.t.Fatalf("%s: %v; drops: %v", from.Name, err, n.dropReasons())
	}
	return answer[:size]
}

func (s scene) ingress() {
	s.writePolicy(s.server, fromClient)
	nodePort := addrs("192.0.2.80", "2001:db8:80::1")
	s.translate(nodePort, s.server)
	s.requireOpen(s.client, s.server.Addrs, 8080)
	s.requireOpen(s.client, nodePort, 80)
	s.requireOpen(&pod{Name: "node", Netns: s.Node()}, s.server.Addrs, 8080)
	s.requireDropped(defaultDeny, s.stranger, s.server.Addrs, 8080)
	s.requireDropped(defaultDeny, s.stranger, nodePort, 80)

	s.applyRules(`table inet masq { chain post { type nat hook postrouting priority 100; iifname out0 masquerade; }; }`)
	s.requireDropped(defaultDeny, s.outside, nodePort, 80)
	s.applyRules(`flush table inet masq; table inet masq { chain post { iifname out0 snat ip to %s; iifname out0 snat ip6 to %s; }; }`,
		s.client.Addrs[0], s.client.Addrs[1])
	s.requireDropped("pod-address-forged", s.outside, nodePort, 80)
	s.applyRules("delete table inet masq")

	why, err := s.Agent.Why(s.t.Context(), "x/stranger", "x/server", "8080", "TCP", client.Request{})
	require.NoError(s.t, err)
	require.EqualValues(s.t, "deny", why.Verdict)
}

func (s scene) targetPort() {
	const rule = "egress: [{toEndpoints: [{matchLabels: {pod: server}}], toPorts: [{ports: [{port: '%d'}]}]}]"
	s.writePolicy(s.client, fmt.Sprintf(rule, 80))
	s.requireDropped(defaultDeny, s.client, s.service, 80)
	s.writePolicy(s.client, fmt.Sprintf(rule, 8080))
	s.requireOpen(s.client, s.service, 80)
}

func (s scene) bandwidth() {
	p := s.newPod("x", "limited", "")
	s.plug(p)
	const limits = `"ingressRate": 80000000, "ingressBurst": 8000000, "egressRate": 80000000, "egressBurst": 8000000`
	require.NoError(s.t, s.call("ADD", p, debianPlugins+"/bandwidth", limits))
	show := fmt.Sprintf("tc qdisc show dev %s; tc filter show dev %[1]s ingress", p.HostLink)
	before := s.sh("%s", show)
	require.NoError(s.t, s.callWeir("ADD", p))
	s.serveHTTP(p, 8080)
	s.requireOpen(s.stranger, p.Addrs, 8080)
	s.requireDropped(defaultDeny, p, s.server.Addrs, 8080)
	require.Regexp(s.t, `Sent \d{5,} bytes`, s.sh("tc -s filter show dev %s ingress", p.HostLink))
	require.NoError(s.t, s.callWeir("DEL", p))
	require.Equal(s.t, before, s.sh("%s", show))
	s.unplug(p)
}

func (s scene) httpRules() {
	s.writePolicy(s.server, "ingress: [{fromEntities: [all], "+onlyPublic+"}]")
	s.writePolicy(s.client, "egress: [{toEntities: [all], "+onlyPublic+"}]")
	s.Eventually("the proxy answers", func() bool {
		_, _, err := httpGet(s.stranger, s.server.Addrs[0], 8080, "/public")
		return err == nil
	})
	for path, status := range map[string]int{"/public": http.StatusOK, "/secret": http.StatusForbidden} {
		s.requireStatus(status, s.stranger, s.server.Addrs, 8080, path)
		s.requireStatus(status, s.stranger, s.service, 80, path)
		s.requireStatus(status, s.stranger, addrs("192.0.2.80", "2001:db8:80::1"), 80, path)
		s.requireStatus(status, s.outside, s.server.Addrs, 8080, path)
		s.requireStatus(status, s.client, outsideAddrs, 8080, path)
	}
	// The proxy's packets meet the other plugin's masquerading too.
	s.applyRules(`table inet masq { chain post { type nat hook postrouting priority 100; oifname out0 tcp dport 8080 masquerade; }; }`)
	for _, a := range outsideAddrs {
		_, seen, err := httpGet(s.client, a, 8080, "/public")
		require.NoError(s.t, err)
		require.NotContains(s.t, s.client.Addrs, netip.MustParseAddr(seen))
	}
}

func (s scene) nameRules() {
	go answerWithOutside(s.listenUDP(s.outside, 53))
	secure := &httptest.Server{Listener: s.listenTCP(s.outside, 443), Config: &http.Server{ReadHeaderTimeout: answerLimit}}
	secure.StartTLS()
	defer secure.Close()
	s.writePolicy(s.client, `egress: [
  {toEntities: [world], toPorts: [{ports: [{port: '53', protocol: UDP}], rules: {dns: [{matchName: example.com}]}}]},
  {toFQDNs: [{matchName: example.com}], toPorts: [{ports: [{port: '8081'}]}, {ports: [{port: '443', protocol: TCP}], serverNames: [example.com]}]}]`)
	s.requireDropped(defaultDeny, s.client, outsideAddrs, 8081)
	for i, kind := range []dns.Type{dns.TypeA, dns.TypeAAAA} {
		require.Equal(s.t, dns.RCodeRefused, s.lookUp(outsideAddrs[i], "other.example.", kind))
		require.Equal(s.t, dns.RCodeSuccess, s.lookUp(outsideAddrs[i], "example.com.", kind))
		require.NoError(s.t, s.shakeHands(outsideAddrs[i], "example.com"))
		require.Error(s.t, s.shakeHands(outsideAddrs[i], "other.example"))
	}
	s.requireOpen(s.client, outsideAddrs, 8081)
}

// answerWithOutside gives every name the addresses of the outside host, until the socket is closed.
func answerWithOutside(c *net.UDPConn) {
	for buffer := make([]byte, 1500); ; {
		var m dns.Message
		size, client, err := c.ReadFrom(buffer)
		if err != nil || m.Unpack(buffer[:size]) != nil {
			return
		}
		record := dns.Resource{Header: dns.ResourceHeader{Name: m.Questions[0].Name, Class: dns.ClassINET, TTL: 60}, Body: &dns.AResource{A: outsideAddrs[0].As4()}}
		if m.Questions[0].Type == dns.TypeAAAA {
			record.Body = &dns.AAAAResource{AAAA: outsideAddrs[1].As16()}
		}
		m.Response, m.Answers = true, []dns.Resource{record}
		answer, _ := m.Pack() // after a failure, the client gets no answer
		_, _ = c.WriteTo(answer, client)
	}
}

func (s scene) lookUp(server netip.Addr, name string, kind dns.Type) dns.RCode {
	m := dns.Message{Questions: []dns.Question{{Name: dns.MustNewName(name), Type: kind, Class: dns.ClassINET}}}
	query, err := m.Pack()
	require.NoError(s.t, err)
	require.NoError(s.t, m.Unpack(s.exchange(s.client, netip.AddrPortFrom(server, 53), query)))
	return m.RCode
}

func (s scene) shakeHands(server netip.Addr, name string) error {
	c, err := s.client.Netns.Dial(s.t.Context(), "tcp", netip.AddrPortFrom(server, 443).String())
	require.NoError(s.t, err)
	defer func() { _ = c.Close() }()
	require.NoError(s.t, c.SetDeadline(time.Now().Add(answerLimit)))
	return tls.Client(c, &tls.Config{ServerName: name, InsecureSkipVerify: true}).Handshake() //nolint:gosec // only the proxy may refuse a name
}

// foreignState prints the links, routes and rules of the other plugin.
func (n *node) foreignState() string {
	return n.sh("{ ip -o link; ip route show table all; ip rule; ip -6 rule; nft -s list ruleset; } | grep -v lxc_proxy")
}

func (s scene) restarts() {
	s.sh("ip link set %s address 02:00:00:00:00:99", s.stranger.HostLink) // as udev does
	box.Sh(s.t, s.stranger.Netns, "ip neighbour flush all")
	s.Eventually("the endpoint follows the MAC", func() bool {
		e, err := s.Agent.Endpoint(s.t.Context(), "pod-name:x/stranger")
		return err == nil && e.Interface.HostMac == "02:00:00:00:00:99"
	})
	s.awaitAddresses()
	before := s.foreignState()
	s.stop()
	s.requireStatus(http.StatusForbidden, s.outside, s.server.Addrs, 8080, "/secret")
	s.sh("rm -r %s/run/state/endpoints", s.Dir())
	s.start()
	s.requireStatus(http.StatusOK, s.outside, s.server.Addrs, 8080, "/public")
	server, err := s.Agent.Endpoint(s.t.Context(), "pod-name:x/server")
	require.NoError(s.t, err, "the pod is known without its record")

	require.NoError(s.t, s.Node().Do(func() error { return attach.Detach(server.Interface.HostIndex) }))
	s.Eventually("the programs are back", func() bool {
		var a attach.Attached
		err := s.Node().Do(func() (err error) { a, err = attach.Query(server.Interface.HostIndex); return err })
		return err == nil && a.From != 0 && a.To != 0
	})
	s.requireDropped(defaultDeny, s.outside, s.server.Addrs, 8081)
	_, err = s.Agent.DeleteEndpoint(s.t.Context(), "pod-name:x/client")
	require.NoError(s.t, err)
	require.Equal(s.t, before, s.foreignState())
}
