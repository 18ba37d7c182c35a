package twin

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/api/v1/gen"
	rest "github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/test/box"
)

func TestWhyFollowsWorkloadsNamesRequestsAndPodsThatAreGone(t *testing.T) {
	l := &whyLab{twin: startAPI(t)}
	box.CreateCRDs(l.t, l.api, "ciliumnetworkpolicies")
	client, server := pods[0], pods[1]
	for i, name := range []string{"web", "db", "web", "db"} {
		l.request(http.MethodPatch, apiPods+"/"+pods[i].name, "metadata: {ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: %s, uid: %[1]s, controller: true}]}", name)
	}
	service := &scenario{client: client, backends: pods[3:], ways: []way{clusterIP}, transport: tcp}
	l.createServices(service)
	l.createServices(&scenario{client: client, backends: pods[3:], ways: []way{headless}, transport: tcp})
	s := l.addSite(weirModes[1])
	defer s.uninstall() // the proxy outlives its agent
	s.serveNames(server, map[string]netip.Addr{"service.test.": service.address(0).Addr(), "node.test.": nodes[0].addrs[0], "far.test.": outside.addrs[0]})
	var policy object
	require.NoError(t, yaml.Unmarshal([]byte(`{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: names}, spec: {endpointSelector: {matchLabels: {app: a1}}, egress: [
  {toFQDNs: [{matchPattern: "*.test"}]},
  {toEndpoints: [{matchLabels: {app: b1}}], toPorts: [{ports: [{port: "53", protocol: ANY}], rules: {dns: [{matchPattern: "*"}]}},
    {ports: [{port: "8080", protocol: TCP}], rules: {http: [{method: GET, path: /health}]}}]}]}}`), &policy))
	l.apply([]object{policy})
	why := func(question string, want int, pattern string) {
		t.Helper()
		out, code := s.weir(nodes[0], strings.Fields("why "+question)...)
		assert.Equal(t, want, code, "%s\n%s", question, out)
		assert.Regexp(t, "(?s)"+pattern, out, question)
	}
	lookUp := func(name string) {
		await(t, "the address of "+name, func() error {
			return s.netns(client.name).Do(func() error {
				_, _, err := (&dns.Client{Net: "tcp"}).Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), netip.AddrPortFrom(server.addrs[0], 53).String())
				return err
			})
		})
	}

	for _, question := range []string{"sts/web sts/db:81", "web db:81", "-n default web statefulset/db:81"} {
		why(question, 1, "mixed\n.*deny +default/a1.*default/b2.*allow +default/a2")
	}
	why("db db:81", 0, "default/b1 -> default/b2")
	why("deploy/web db:81", 2, "has no running pod")
	why("198.18.1.2 node:30999", 2, "unknown.*neither end")
	why(fmt.Sprintf("world node:n2:%d", pods[3].hostPort), 0, "ingress of default/b2")

	lookUp("service.test.")
	lookUp("node.test.")
	require.NotNil(t, s.try(service))
	why("a1 service.test:80", 1, "default/b2 8080/TCP: deny")
	why("a1 s1.default.svc.cluster.local:80", 1, "default/b2 8080/TCP: deny")
	why("a1 s4.default.svc:8080", 1, "default/b2 8080/TCP: deny")
	why("a1 b2.s4.default.svc:8080", 1, "default/b2 8080/TCP: deny")
	why("a1 a1:8080", 0, "does not leave the pod")
	why("a1 node.test:8080", 1, "with a rule in egress .* for the entity host")

	browser := http.Client{Transport: &http.Transport{DialContext: s.netns(client.name).Dial, DisableKeepAlives: true}}
	response, err := browser.Get(fmt.Sprintf("http://%s:8080/health?full=1", server.addrs[0]))
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	var request gen.Event
	await(t, "the flow of the request", func() error {
		out, _ := s.weir(nodes[0], "observe", "--last=1", "--http-path=/health", "-ojson")
		return json.Unmarshal([]byte(out), &request)
	})
	why("--last DENIED", 1, "its query.*in force now.*its query")
	assert.Contains(t, s.remedyOf(&request).YAML, "/health")

	lookUp("far.test.")
	for i := range 18 { // these push the oldest addresses out
		lookUp(fmt.Sprintf("bucket%d.test.", i))
	}
	await(t, "the warning", func() error {
		if out, _ := s.weir(nodes[0], "status"); !strings.Contains(out, "because of a limit") {
			return errors.New(out)
		}
		return nil
	})
	drop := s.try(&scenario{client: client, backends: []host{outside}, ways: []way{direct}})
	require.NotNil(t, drop)
	why("a1 far.test:8080", 2, "16,384 records")
	why("--last DENIED", 1, "16,384 records")
	assert.Contains(t, fmt.Sprint(s.remedyOf(drop).Obstacles), "16,384 records")
	lookUp("far.test.")
	why("a1 far.test:8080", 0, "allow")

	drop = s.try(service)
	l.request(http.MethodDelete, apiPods+"/b2?gracePeriodSeconds=0", "")
	l.awaitAgents(func(agent *rest.Client) bool {
		e, err := agent.Why(t.Context(), "default/b2", "default/b1", "1", "", rest.Request{})
		return err != nil || e.From.Endpoint != 0
	})
	why("--last DENIED", 1, "egress of default/a1: deny.*ingress of default/b2: allow")
	r := s.remedyOf(drop)
	assert.Contains(t, r.YAML, "app: b2")
	assert.Empty(t, r.Notes)
}

// serveNames answers by TCP. Each other name gets a thousand new addresses.
func (s *site) serveNames(on host, known map[string]netip.Addr) {
	var others atomic.Int32
	accept(s.t, s.netns(on.name), ":53", func(c *net.TCPConn) {
		conn := dns.Conn{Conn: c}
		for q, err := conn.ReadMsg(); err == nil; q, err = conn.ReadMsg() {
			reply, name := new(dns.Msg).SetReply(q), q.Question[0].Name
			addr, count := known[name], 1
			if !addr.IsValid() {
				addr, count = netip.AddrFrom4([4]byte{100, 65, byte(4 * others.Add(1)), 0}), 1000
			}
			for range count {
				reply.Answer = append(reply.Answer, &dns.A{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 3600}, A: addr.AsSlice()})
				addr = addr.Next()
			}
			_ = conn.WriteMsg(reply)
		}
	})
}
