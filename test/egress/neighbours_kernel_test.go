package egress

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/test/box"
)

const tlsPort = 8443

// The bank is also the DNS server. The port of sources is open only by the name.
const proxyPolicy = `
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: proxied, namespace: t}
spec:
  endpointSelector: {matchLabels: {app: billing}}
  egress:
  - {toCIDR: [203.0.113.10/32], toPorts: [{ports: [{port: "53", protocol: UDP}], rules: {dns: [{matchPattern: "*"}]}}]}
  - {toFQDNs: [{matchName: bank.example.com}], toPorts: [{ports: [{port: "7001", protocol: ANY}]}]}
  - {toEntities: [world], toPorts: [{ports: [{port: "8080", protocol: TCP}], rules: {http: [{path: /open}]}}]}
  - {toEntities: [world], toPorts: [{ports: [{port: "8443", protocol: TCP}], serverNames: [bank.example.com]}]}
`

func (s *story) proxied(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.RemoteAddr) }))
	require.NoError(t, server.Listener.Close())
	require.NoError(t, s.bank.ns.Do(func() (err error) {
		server.Listener, err = net.ListenTCP("tcp", &net.TCPAddr{Port: tlsPort})
		return err
	}))
	server.StartTLS()
	defer server.Close()

	s.apply("proxied", proxyPolicy)
	for _, pod := range []*lab.AttachedPod{s.remote, s.onGateway} {
		awaitDropped(t, pod, s.bank)
		resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return pod.Netns.Dial(ctx, "udp", netip.AddrPortFrom(s.bank.addrs[0], dnsPort).String())
		}}
		box.Await(t, func() error {
			found, err := resolver.LookupNetIP(t.Context(), "ip", "bank.example.com.")
			if err == nil && len(found) != 2 {
				return fmt.Errorf("the bank has the addresses %v", found)
			}
			return err
		})
		awaitSource(t, pod, s.bank, bankSource...)

		for i, a := range s.bank.addrs {
			awaitPage(t, pod, "http://"+netip.AddrPortFrom(a, httpPort).String()+"/open", bankSource[i].String())
			awaitPage(t, pod, "http://"+netip.AddrPortFrom(a, httpPort).String()+"/closed", "403")
			awaitPage(t, pod, "https://"+netip.AddrPortFrom(a, tlsPort).String(), bankSource[i].String())
		}
	}
	s.remove("proxied")
	awaitEcho(t, s.remote.Netns, s.bank.addrs, echoPort)
	awaitEcho(t, s.onGateway.Netns, s.bank.addrs, echoPort)
}

// awaitPage waits until the status or the body of an answer has a text.
func awaitPage(t *testing.T, from *lab.AttachedPod, url, part string) {
	t.Helper()
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
		DialContext:       from.Netns.Dial,
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{ServerName: "bank.example.com", InsecureSkipVerify: true},
	}}
	box.Await(t, func() error {
		answer, err := client.Get(url)
		if err != nil {
			return err
		}
		body, err := io.ReadAll(answer.Body)
		if page := answer.Status + string(body); !strings.Contains(page, part) {
			err = fmt.Errorf("%s answers %s", url, page)
		}
		return errors.Join(err, answer.Body.Close())
	})
}

// interfaces gives n2 a second link to the router.
func (s *story) interfaces(t *testing.T) {
	second := addresses("198.19.1.2", "fd00:198:1::2")
	toOther := policy{name: "other", app: "billing", destinations: otherCIDRs}
	s.apply("other", toOther.String())
	awaitSource(t, s.remote, s.other, own(2)...)

	box.Sh(t, s.Node(), `ip link add second up type veth peer eth1 netns %s
ip addr add 198.19.1.1/24 dev second; ip addr add fd00:198:1::1/64 dev second nodad`, s.n2.Node())
	box.Sh(t, s.n2.Node(), "ip link set eth1 up; ip addr add %s/24 dev eth1; ip addr add %s/64 dev eth1 nodad", second[0], second[1])
	toOther.iface = "eth1"
	s.apply("other", toOther.String())
	s.n2.AwaitWarning(t, "the route to 192.0.2.0/24 does not lead through eth1")
	awaitDropped(t, s.remote, s.other)
	awaitDropped(t, s.onGateway, s.other)
	s.awaitDrops(t, s.n2, "wrong-interface")
	s.other.sources()

	box.Sh(t, s.n2.Node(), "ip route add %s via 198.19.1.1; ip route add %s via fd00:198:1::1", otherCIDRs[0], otherCIDRs[1])
	awaitSource(t, s.remote, s.other, second...)
	awaitSource(t, s.onGateway, s.other, second...)
	awaitNoWarning(t, s.n2, "does not lead through")
	s.other.sawOnly(t, second...)

	box.Sh(t, s.Node(), "ip link del second")
	s.remove("other")
	awaitSource(t, s.remote, s.other, own(1)...)
}

const closedNodes = `{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: nodes},
  spec: {nodeSelector: {}, ingress: [{}], egress: [{}]}}`

func (s *story) hostPolicy(t *testing.T) {
	box.Await(t, func() error { _, err := source(s.n1.Node(), "udp", s.other.addrs[0]); return err })
	s.apply("nodes", closedNodes)
	for _, n := range s.Boxes {
		box.Await(t, func() error {
			if _, err := source(n.Node(), "udp", s.other.addrs[0]); err == nil {
				return errors.New("the node is still open")
			}
			return nil
		})
	}

	for range 20 { // each has an outer flow of its own
		require.NoError(t, checkSource(s.remote, s.bank, bankSource...))
	}
	s.remove("nodes")
	box.Await(t, func() error { _, err := source(s.n1.Node(), "udp", s.other.addrs[0]); return err })
}

// forgeries sends to the gateway's port from a pod, an outside host and a process of a node.
func (s *story) forgeries(t *testing.T) {
	const port = 8473
	// The device would count the frame, whose MAC it does not know.
	received := func() string {
		return box.Sh(t, s.n2.Node(), "nft list chain inet weir_egress arrive | grep unknown-address")
	}
	frame := append([]byte{0x08, 0, 0, 0, 0, 0, 1, 0, 3, 1, 2, 3, 4, 5, 2, 1, 2, 3, 4, 5, 0x08, 0}, make([]byte, 40)...) // VXLAN and Ethernet

	before := received()
	for _, from := range []lab.Netns{s.web.Netns, s.onGateway.Netns, s.other.ns, s.n3.Node(), s.n2.Node()} {
		for _, a := range slices.Concat(own(2), bankSource) {
			_, _ = dial(t, from, "udp", a, port).Write(frame) // the node refuses its own at once
		}
	}
	s.awaitDrops(t, s.n2, "forged")
	if s.mode != encrypted { // whose own guard comes first
		s.awaitDrops(t, s.n3, "forged")
	}
	require.Equal(t, before, received())
}
