package twin

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	rest "github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/proxy/socket"
	"github.com/weirnet/weir/test/box"
)

// rule is the kind of rule that allows a scenario. Each has a range of ports, of which a scenario gets one.
type rule string

const (
	httpRule rule = "under http: [{}]"
	tlsRule  rule = "under serverNames"
	nameRule rule = "under toFQDNs"
	dnsRule  rule = "under a DNS rule"
)

// The ports of resolvers are privileged, like 53. So masquerading never makes one the source of a datagram, which
// would look like an answer that passes the proxy by; docs/security.md lists that gap.
var firstPorts = map[rule]int{httpRule: 20000, tlsRule: 21000, nameRule: 22000, dnsRule: 100}

// condition is that of all servers of a scenario.
type condition string

const (
	healthy    condition = "healthy servers"
	refusing   condition = "servers that start with the event"
	silent     condition = "silent servers"
	slow       condition = "servers that miss the first SYN"
	restarting condition = "servers that restart with the event"
	dying      condition = "servers that die with the event"
)

const (
	// A round has so many scenarios of each kind, in this order. A new kind comes last, so that seeds keep their meaning.
	generalScenarios, workerScenarios, resolverScenarios = 40, 8, 8

	twinName      = "twin.test"
	proxiedPorts  = `{ports: [{port: "20000", endPort: 20999, protocol: TCP}], rules: {http: [{}]}}`
	securedPorts  = `{ports: [{port: "21000", endPort: 21999, protocol: TCP}], serverNames: [twin.test]}`
	proxyPolicies = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: proxied, namespace: default}, specs: [
  {endpointSelector: {}, egress: [
    {toPorts: [` + proxiedPorts + `, {ports: [{port: "80"}, {port: "8080"}, {port: "30000", endPort: 32767}]}]},
    {toEndpoints: [{matchExpressions: [{key: app, operator: Exists}]}], toPorts: [` + securedPorts + `, {ports: [{port: "53"}], rules: {dns: [{matchPattern: "*"}]}}]},
    {toEntities: [all], toPorts: [{ports: [{port: "100", endPort: 999}], rules: {dns: [{matchPattern: "*"}]}}]},
    {toEntities: [world], toPorts: [` + securedPorts + `]},
    {toFQDNs: [{matchName: twin.test}], toPorts: [{ports: [{port: "22000", endPort: 22999}]}]}]},
  {endpointSelector: {matchExpressions: [{key: app, operator: In, values: [b1, b2]}]},
   ingress: [{toPorts: [` + proxiedPorts + `, ` + securedPorts + `, {ports: [{port: "8080"}, {port: "100", endPort: 999}]}]}]}]}`
)

var proxyModes = []mode{weirModes[0], weirModes[4], chainedEnforcement}

func TestNoApplicationCanTellTheProxyFromPlainLinux(t *testing.T) {
	w := startAPI(t)
	for _, m := range append([]mode{plainLinux}, proxyModes...) {
		c := w.addCluster(&cluster{mode: m, bin: filepath.Dir(box.Binary(t, "weir-agent"))})
		if m.flags != nil {
			defer c.uninstall() // a proxy outlives its agent
			c.applyProxyPolicies()
		}
	}
	for round, begin := 0, time.Now(); round == 0 || time.Since(begin) < *duration/3; round++ {
		seed := *firstSeed + uint64(round)
		var scenarios []*scenario
		for i := range generalScenarios + workerScenarios + resolverScenarios {
			if *only < 0 || *only == i {
				scenarios = append(scenarios, newProxyScenario(seed, i))
			}
		}
		w.playRound(scenarios, seed%3 == 2)
	}
	w.finish()
	for _, c := range w.clusters[1:] {
		flows := c.sh("n1", "%s --socket %s observe --type l7 --last 5000", box.Binary(t, "weir"), c.socket(nodes[0]))
		require.True(t, *only >= 0 || strings.Contains(flows, "POST") && strings.Contains(flows, "TLS "+twinName), "the proxy of %s was not in the way", c.name)
	}
}

func newProxyScenario(seed uint64, index int) *scenario {
	s, r := newScenario(seed, index, min(*maxIdle, *duration)), rand.New(rand.NewPCG(^seed, uint64(index)))
	s.rule, s.condition = oneOf(r, httpRule, httpRule, tlsRule, tlsRule, nameRule), oneOf(r, healthy, healthy, refusing, silent, slow, restarting, dying)
	s.transport, s.closed, s.burst = tcp, false, min(s.burst, 20)
	switch {
	case index >= generalScenarios+workerScenarios:
		s.askResolvers(r)
	case index >= generalScenarios:
		s.disturbOneWorker(r)
	}

	if s.rule == nameRule || s.rule == tlsRule && s.backends[0].isNode() { // the policy allows only these
		s.client, s.backends, s.newcomer = oneOf(r, pods[0], pods[2]), []host{outside}, narrow
	}
	s.ways = slices.DeleteFunc(s.ways, func(w way) bool { return w == hostPort }) // it has a fixed port
	if len(s.ways) == 0 {
		s.ways = []way{direct}
	}
	if s.condition == silent {
		s.ways = s.ways[:1] // each costs the whole patience
	}
	return s
}

// applyProxyPolicies also lets the clients look up the outside hosts.
func (c *cluster) applyProxyPolicies() {
	c.withAgents(func(agent *rest.Client) {
		_, err := agent.PutPolicy(c.t.Context(), "proxied.yaml", []byte(proxyPolicies))
		require.NoError(c.t, err)
	})
	resolvers := map[host]host{pods[0]: pods[2], pods[2]: pods[0]}
	for _, resolver := range resolvers {
		accept(c.t, c.netns(resolver.name), ":53", answerLookup)
	}
	for client, resolver := range resolvers {
		await(c.t, "the addresses of "+twinName, func() error {
			for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
				_ = c.netns(client.name).Do(func() error {
					_, _, err := (&dns.Client{Net: "tcp"}).Exchange(new(dns.Msg).SetQuestion(twinName+".", kind), netip.AddrPortFrom(resolver.addrs[0], 53).String())
					return err
				})
			}
			if cache := c.sh(client.name, "%s --socket %s fqdn cache || true", box.Binary(c.t, "weir"), c.socket(nodes[client.node-1])); !strings.Contains(cache, outside.addrs[0].String()) || !strings.Contains(cache, outside.addrs[1].String()) {
				return errors.New(cache)
			}
			return nil
		})
	}
}

func answerLookup(c *net.TCPConn) {
	conn := dns.Conn{Conn: c}
	if q, err := conn.ReadMsg(); err == nil {
		reply, kind := new(dns.Msg).SetReply(q), q.Question[0].Qtype
		for _, h := range []host{outside, narrow} {
			record, _ := dns.NewRR(fmt.Sprintf("%s. 86400 %s %s", twinName, dns.Type(kind), h.addrs[slices.Index([]uint16{dns.TypeA, dns.TypeAAAA}, kind)]))
			reply.Answer = append(reply.Answer, record)
		}
		_ = conn.WriteMsg(reply)
	}
}

var clientHello = sync.OnceValue(func() []byte {
	ours, theirs := net.Pipe()
	defer func() { _ = ours.Close() }()
	go func() { _ = tls.Client(theirs, &tls.Config{ServerName: twinName}).Handshake() }()
	hello := make([]byte, 1<<14)
	n, _ := ours.Read(hello)
	return hello[:n]
})

// envelopes returns what precedes a request and an answer with a body of that size. Their lengths do not depend on it.
func (r rule) envelopes(over transport, size int) (ofRequest, ofAnswer []byte) {
	switch length := fmt.Sprintf("Content-Length: %-6d\r\n\r\n", headerSize+size); r {
	case httpRule:
		return []byte("POST / HTTP/1.1\r\nHost: " + twinName + "\r\n" + length), []byte("HTTP/1.1 200 OK\r\n" + length)
	case tlsRule:
		return clientHello(), nil
	case dnsRule:
		return dnsEnvelopes(over, size)
	}
	return nil, nil
}

func skip(from io.Reader, envelope []byte) error {
	_, err := io.CopyN(io.Discard, from, int64(len(envelope)))
	return err
}

// ownServers are those of one scenario on one cluster.
type ownServers struct {
	listeners []socket.Socket
	stop      func()
}

// prepareServers brings the servers into their condition before a phase.
func (c *client) prepareServers(phase string) {
	switch {
	case c.rule == "":
	case phase == firstPhase && c.condition != refusing, phase == eventPhase && (c.condition == refusing || c.condition == restarting):
		c.stopServers()
		c.startServers()
	case phase == eventPhase && c.condition == dying:
		c.stopServers()
	}
	for _, l := range c.servers.listeners {
		if c.condition != silent && c.condition != slow {
			return
		}
		dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
		assert.NoError(c.cluster.t, socket.WithFD(l, func(fd int) error {
			return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
		}))
		if c.condition == slow {
			time.AfterFunc(300*time.Millisecond, func() {
				_ = socket.WithFD(l, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0) }) // it may be closed
			})
		}
	}
}

func (c *client) startServers() {
	ctx, cancel := context.WithCancel(c.cluster.t.Context())
	c.servers.stop = cancel
	for _, h := range append(slices.Clone(c.backends), c.newcomer) {
		address := netip.AddrPortFrom(h.addrs[c.family], c.targetPort()).String()
		c.servers.listeners = append(c.servers.listeners, c.startServer(ctx, h, address))
	}
}

func (c *client) startServer(ctx context.Context, h host, address string) socket.Socket {
	t, ns := c.cluster.t, c.cluster.netns(h.name)
	if c.transport != tcp {
		udp := listenUDP(t, ns, address)
		go answerDatagrams(udp, h.name, c.rule)
		return udp
	}

	answer := func(conn *net.TCPConn) { answerStream(conn, h.name, c.rule) }
	if c.disturbance != "" {
		answer = c.withOneWorker(answer)
	}
	return acceptUntil(ctx, t, ns, address, answer)
}

// stopServers waits until the client could have seen its connections end.
func (c *client) stopServers() {
	if c.servers.stop == nil {
		return
	}
	for _, l := range c.servers.listeners {
		_ = l.Close()
	}
	c.servers.stop()
	c.servers = ownServers{}
	for _, f := range c.open {
		if c.transport == tcp && f.err == nil && f.conn.SetReadDeadline(time.Now().Add(patience)) == nil {
			_, f.err = f.conn.Read(make([]byte, 1))
		}
	}
}
