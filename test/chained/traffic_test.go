package chained

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api/client"
)

const (
	answerLimit = 30 * time.Second // for an answer that must come
	bodySize    = 20000            // of an HTTP answer, in bytes; above every MTU
)

// serveHTTP answers on TCP ports with the client's address, padded to bodySize.
func (n *node) serveHTTP(p *pod, ports ...int) {
	server := &http.Server{ReadHeaderTimeout: answerLimit, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, "%-*s", bodySize, netip.MustParseAddrPort(r.RemoteAddr).Addr())
	})}
	n.t.Cleanup(func() { _ = server.Close() })
	for _, port := range ports {
		l := n.listenTCP(p, port)
		go func() { _ = server.Serve(l) }() // until Close
	}
}

func (n *node) listenTCP(p *pod, port int) (l net.Listener) {
	require.NoError(n.t, p.Netns.Do(func() (err error) { l, err = net.Listen("tcp", fmt.Sprint(":", port)); return err }))
	n.t.Cleanup(func() { _ = l.Close() })
	return l
}

func (n *node) listenUDP(p *pod, port int) (c *net.UDPConn) {
	require.NoError(n.t, p.Netns.Do(func() (err error) { c, err = net.ListenUDP("udp", &net.UDPAddr{Port: port}); return err }))
	n.t.Cleanup(func() { _ = c.Close() })
	return c
}

// httpGet sends a request on a new connection.
func httpGet(from *pod, to netip.Addr, port uint16, path string) (status int, body string, err error) {
	client := http.Client{Timeout: answerLimit, Transport: &http.Transport{DialContext: from.Netns.Dial, DisableKeepAlives: true}}
	answer, err := client.Get("http://" + netip.AddrPortFrom(to, port).String() + path)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = answer.Body.Close() }()
	text, err := io.ReadAll(answer.Body)
	return answer.StatusCode, strings.TrimSpace(string(text)), err
}

// requireStatus requests a path at every address.
func (n *node) requireStatus(want int, from *pod, to []netip.Addr, port uint16, path string) {
	n.t.Helper()
	for _, a := range to {
		status, _, err := httpGet(from, a, port, path)
		if err != nil {
			n.t.Fatalf("%s: %v; drops: %v", from.Name, err, n.dropReasons())
		}
		require.Equal(n.t, want, status, "%s to %s%s", from.Name, a, path)
	}
}

func (n *node) requireOpen(from *pod, to []netip.Addr, port uint16) {
	n.t.Helper()
	n.requireStatus(http.StatusOK, from, to, port, "/")
}

// requireDropped connects to every address until Weir reports a drop for that reason.
func (n *node) requireDropped(reason string, from *pod, to []netip.Addr, port uint16) {
	n.t.Helper()
	for _, a := range to {
		since := time.Now()
		ctx, cancel := context.WithCancel(n.t.Context())
		result := make(chan error, 1)
		go func() {
			c, err := from.Netns.Dial(ctx, "tcp", netip.AddrPortFrom(a, port).String())
			if err == nil {
				_ = c.Close()
			}
			result <- err
		}()
		n.Eventually(fmt.Sprintf("%s to %s is dropped as %s", from.Name, a, reason), func() bool { return len(result) > 0 || n.reported("drop", reason, since) })
		cancel()
		require.ErrorIs(n.t, <-result, context.Canceled, "%s to %s", from.Name, a)
	}
}

func (n *node) flowsSince(since time.Time) (out []gen.Event) {
	collect := func(e gen.Event) error { out = append(out, e); return nil }
	require.NoError(n.t, n.Agent.Flows(n.t.Context(), gen.GetFlowsParams{Since: &since, Number: 10000}, func() {}, client.Decoding("read the flows", collect)))
	return out
}

func (n *node) reported(kind gen.EventType, reason string, since time.Time) bool {
	for _, e := range n.flowsSince(since) {
		if e.Type == kind && e.Reason == reason {
			return true
		}
	}
	return false
}

// dropReasons counts the drops that this agent has reported.
func (n *node) dropReasons() map[string]int {
	out := map[string]int{}
	for _, e := range n.flowsSince(n.Record.Started) {
		if e.Type == "drop" {
			out[e.Reason]++
		}
	}
	return out
}

// writePolicy puts a CiliumNetworkPolicy for one pod in force, in place of its former one.
func (n *node) writePolicy(p *pod, rules string) {
	n.Write("policy-"+p.Name+".yaml", fmt.Sprintf(`apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: %s, namespace: %s}
spec: {endpointSelector: {matchLabels: {pod: %[1]s}}, %[3]s}
`, p.Name, p.Namespace, rules))
	n.Settle()
}

// awaitProxy waits for the first proxy, which a build does only for a few seconds.
func (n *node) awaitProxy() {
	n.Eventually("the proxy has its link", func() bool { return strings.Contains(n.sh("ip link show up"), "lxc_proxy") })
}

// writeService makes a Service whose port 80 leads to port 8080 of the pods of that name.
func (n *node) writeService(name string, number int) []netip.Addr {
	ips := addrs(fmt.Sprint("10.96.0.", number), fmt.Sprint("fd00:96::", number))
	n.Write("service-"+name+".yaml", fmt.Sprintf(`apiVersion: v1
kind: Service
metadata: {name: %s, namespace: x}
spec: {clusterIP: %q, clusterIPs: [%[2]q, %q], selector: {pod: %[1]s}, ports: [{port: 80, targetPort: 8080}]}
`, name, ips[0], ips[1]))
	n.Settle()
	n.Eventually("the Service is planned", func() bool {
		s, err := n.Agent.Service(n.t.Context(), "x", name)
		return err == nil && len(s.Frontends) == 2
	})
	return ips
}

func (n *node) applyRules(format string, args ...any) {
	n.t.Helper()
	n.sh("nft -f - <<'END'\n%s\nEND", fmt.Sprintf(format, args...))
}

// translate imitates kube-proxy: port 80 of the addresses leads to port 8080 of a pod.
func (n *node) translate(from []netip.Addr, to *pod) {
	n.applyRules(`table inet proxy { chain services { type nat hook prerouting priority -100
		ip daddr %s tcp dport 80 dnat ip to %s:8080; ip6 daddr %s tcp dport 80 dnat ip6 to [%s]:8080; }; }`, from[0], to.Addrs[0], from[1], to.Addrs[1])
}
