package flows

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const requestPolicies = `apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: requests, namespace: t}
spec:
  endpointSelector: {matchLabels: {pod: api}}
  ingress:
  - fromEndpoints: [{}]
    toPorts: [{ports: [{port: "8080", protocol: TCP}], rules: {http: [{path: "/public.*"}]}}]
  egress:
  - toEndpoints: [{matchLabels: {pod: web}}]
    toPorts: [{ports: [{port: "53", protocol: UDP}], rules: {dns: [{matchPattern: "*"}]}}]
  - toFQDNs: [{matchName: pay.test}]
`

// query asks for the A record of pay.test (RFC 1035, section 4.1).
const query = "\x00\x01\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00" + "\x03pay\x04test\x00\x00\x01\x00\x01"

// answerDNS answers every query with the outside host, until the socket is closed.
func answerDNS(c net.PacketConn) {
	for id := make([]byte, 512); ; {
		_, from, err := c.ReadFrom(id)
		if err != nil {
			return
		}
		const header, record = "\x81\x80\x00\x01\x00\x01\x00\x00\x00\x00", "\xc0\x0c\x00\x01\x00\x01\x00\x00\x0e\x10\x00\x04"
		c.WriteTo(append(append(id[:2:2], header+query[12:]+record...), outside.AsSlice()...), from)
	}
}

func (s *site) requests(t *testing.T) {
	var web net.Listener
	var dns net.PacketConn
	require.NoError(t, s.api.Netns.Do(func() (err error) { web, err = net.Listen("tcp4", ":8080"); return err }))
	defer web.Close()
	require.NoError(t, s.web.Netns.Do(func() (err error) { dns, err = net.ListenPacket("udp4", ":53"); return err }))
	defer dns.Close()
	go http.Serve(web, http.NotFoundHandler())
	go answerDNS(dns)
	s.Write("requests.yaml", requestPolicies)

	get := func(path string) func() {
		return func() {
			curl(t, s.web.Netns, "--connect-timeout", "1", "-b", "c=SECRET", fmt.Sprintf("http://u:SECRET@%s:8080%s?token=SECRET", s.api.Addresses[0], path))
		}
	}
	e := s.newest(t, "--http-path /public --filter http_status_code=404", get("/public"))
	require.Equal(t, []string{"t/web", "GET", "forwarded", "requests"}, []string{e.Source.Pod, e.L7.Method, e.Outcome, e.Rule.Policy.Name})
	require.Equal(t, 403, s.newest(t, "--http-path /private* --verdict deny", get("/private/x")).L7.Status)
	s.newest(t, "--verdict redirected --port 8080")
	require.Contains(t, s.weir(t, 1, "why --last DENIED"), "no HTTP rule matches")

	e = s.newest(t, "--dns *.test --to world --verdict allow", func() {
		c := dial(t, s.api, "udp", s.web.Addresses[0], 53)
		c.SetDeadline(time.Now().Add(5 * time.Second))
		c.Write([]byte(query))
		c.Read(make([]byte, 512))
		send(t, s.api, outside, 443)
	})
	require.Equal(t, []string{"pay.test"}, e.Destination.Names)
	await(t, "the lookup, which the proxy may report after the connection", func() bool {
		return strings.Contains(s.weir(t, 0, "observe --proto dns --dns pay.test"), "DNS A pay.test "+outside.String())
	})

	// cilium/cilium#23887: no password, token or cookie, also not in the base64 of "u:SECRET".
	log, err := os.ReadFile(s.LogFile())
	require.NoError(t, err)
	require.NotRegexp(t, "SECRET|dTpTRUNSRVQ", s.awaitExport(t)+s.weir(t, 0, "observe --all -o json")+string(log))

	out := s.replay(t, requestPolicies, strings.NewReplacer("/public", "/private", "pay.test", "other.test").Replace(requestPolicies))
	for _, want := range []string{"/public: allow becomes deny", "/private/x: deny becomes allow", "t/api -> pay.test 443/UDP: allow becomes deny"} {
		require.Contains(t, out, want)
	}
}
