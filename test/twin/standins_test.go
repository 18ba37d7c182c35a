package twin

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	rest "github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/test/box"
)

const (
	webPort      = 9153 // the DNS Service has it too
	usualTimeout = 2 * time.Second
)

var (
	cacheAddrs         = addrs("10.96.0.10", "169.254.25.10")
	gatewayAddrs       = addrs("100.64.9.1", "2001:db8:80::901")
	localGatewayAddr   = netip.MustParseAddr("100.64.9.2") // with externalTrafficPolicy: Local
	gatewayExternalIPs = addrs("100.64.9.3", "2001:db8:80::903")
	gatewayClusterIPs  = addrs("10.96.9.1", "fd00:96::901")
)

// usual has clusters beside kube-proxy, without it, and chained. Their node n1 has a DNS cache, and the pods b1 and b2 a load balancer.
type usual struct {
	*testing.T
	*twin
}

func startUsual(t *testing.T) *usual {
	u := &usual{T: t, twin: startAPI(t)}
	u.createDNS()
	for _, p := range []host{pods[1], pods[3]} {
		u.request(http.MethodPatch, apiPods+"/"+p.name, "metadata: {labels: {role: gateway}}")
	}
	spec := fmt.Sprintf("externalIPs: [%q, %q], clusterIP: %q, clusterIPs: [%[3]q, %q]", gatewayExternalIPs[0], gatewayExternalIPs[1], gatewayClusterIPs[0], gatewayClusterIPs[1])
	u.createGateway("gateway", gatewayNodePort, spec, fmt.Sprintf("{ip: %q}, {ip: %q}", gatewayAddrs[0], gatewayAddrs[1]))
	u.createGateway("local", gatewayNodePort-1, "externalTrafficPolicy: Local", fmt.Sprintf("{ip: %q}", localGatewayAddr))

	native := []string{"--routing=native"}
	for _, m := range []mode{{"kube-proxy", iptables, native}, {"replacement", noKubeProxy, native}, chainedEnforcement} {
		c := u.addCluster(&cluster{mode: m, bin: filepath.Dir(box.Binary(t, "weir-agent"))})
		c.startDNSCache()
		for _, h := range []host{pods[1], pods[3], nodes[0], outside} {
			accept(t, c.netns(h.name), fmt.Sprint(":", webPort), func(conn *net.TCPConn) {
				if _, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
					_, _ = fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
				}
			})
		}
	}
	return u
}

// createDNS makes only the objects, because the cache answers all queries.
func (u *usual) createDNS() {
	const namespace = "/api/v1/namespaces/kube-system"
	u.request(http.MethodPost, namespace+"/pods", "{metadata: {name: coredns, labels: {k8s-app: kube-dns}}, spec: {nodeName: n2, containers: [{name: c, image: c}]}}")
	u.request(http.MethodPatch, namespace+"/pods/coredns/status", "status: {phase: Running, podIP: 10.77.2.53}")
	u.request(http.MethodPost, namespace+"/services", `{metadata: {name: kube-dns}, spec: {clusterIP: %s, selector: {k8s-app: kube-dns},
  ports: [{name: udp, port: 53, protocol: UDP}, {name: tcp, port: 53}, {name: metrics, port: %d}]}}`, cacheAddrs[0], webPort)
}

func (u *usual) createGateway(name string, nodePort int, spec, ingress string) {
	u.request(http.MethodPost, apiServices, `{metadata: {name: %s}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack, selector: {role: gateway},
  ports: [{port: 80, targetPort: %d, nodePort: %d}], %s}}`, name, webPort, nodePort, spec)
	u.request(http.MethodPatch, apiServices+"/"+name+"/status", "status: {loadBalancer: {ingress: [%s]}}", ingress)

	for i, family := range []string{"IPv4", "IPv6"} {
		u.request(http.MethodPost, apiSlices, "{metadata: {name: %s-%d, labels: {kubernetes.io/service-name: %[1]s}}, addressType: %[3]s, ports: [{port: %d}]}", name, i, family, webPort)
	}
	u.setBackends(name, pods[1], pods[3])
}

func (u *usual) setBackends(service string, backends ...host) {
	for family := range 2 {
		var endpoints []string
		for _, p := range backends {
			endpoints = append(endpoints, fmt.Sprintf("{addresses: [%q], nodeName: n%d}", p.addrs[family], p.node))
		}
		u.request(http.MethodPatch, fmt.Sprintf("%s/%s-%d", apiSlices, service, family), "endpoints: [%s]", strings.Join(endpoints, ", "))
	}
}

// startDNSCache gives n1 the device and the netfilter rules of NodeLocal DNSCache. The name gateway.test has
// the addresses of the load balancer, and every other name that of the outside host.
func (c *cluster) startDNSCache() {
	c.sh("n1", `ip link add nodelocaldns type bridge; ip address add %s dev nodelocaldns; ip address add %s dev nodelocaldns
		nft 'table ip cache {
			chain in { type filter hook prerouting priority raw; ip daddr { %[1]s, %[2]s } th dport 53 notrack; }
			chain out { type filter hook output priority raw; ip daddr { %[1]s, %[2]s } th dport 53 notrack; ip saddr { %[1]s, %[2]s } th sport 53 notrack; }
		}'`, cacheAddrs[0], cacheAddrs[1])

	answer := dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		header := dns.RR_Header{Name: query.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}
		reply.Answer = []dns.RR{&dns.A{Hdr: header, A: outside.addrs[0].AsSlice()}}
		if header.Name == "gateway.test." {
			reply.Answer = []dns.RR{&dns.A{Hdr: header, A: gatewayAddrs[0].AsSlice()}}
			if query.Question[0].Qtype == dns.TypeAAAA {
				header.Rrtype = dns.TypeAAAA
				reply.Answer = []dns.RR{&dns.AAAA{Hdr: header, AAAA: gatewayAddrs[1].AsSlice()}}
			}
		}
		_ = w.WriteMsg(reply)
	})
	for _, addr := range cacheAddrs {
		datagrams, stream := &dns.Server{Handler: answer}, &dns.Server{Handler: answer}
		require.NoError(c.t, c.netns("n1").Do(func() (err error) {
			datagrams.PacketConn, err = net.ListenPacket("udp", addr.String()+":53")
			if err == nil {
				stream.Listener, err = net.Listen("tcp", addr.String()+":53")
			}
			return err
		}))
		for _, server := range []*dns.Server{datagrams, stream} {
			go func() { _ = server.ActivateAndServe() }()
			c.t.Cleanup(func() { _ = server.Shutdown() })
		}
	}
}

// enforce replaces the only policy by one for the pods with some values of the label app.
func (u *usual) enforce(apps, rules string, args ...any) {
	text := fmt.Appendf(nil, `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: rules, namespace: default},
  spec: {endpointSelector: {matchExpressions: [{key: app, operator: In, values: [%s]}]}, %s}}`, apps, fmt.Sprintf(rules, args...))
	for _, c := range u.clusters {
		c.withAgents(func(agent *rest.Client) {
			change, err := agent.PutPolicy(u.Context(), "rules.yaml", text)
			require.NoError(u, err)
			require.Eventually(u, func() bool {
				now, err := agent.PolicyRevision(u.Context())
				return err == nil && now.Realized >= change.Revision
			}, time.Minute, 10*time.Millisecond)
		})
	}
}

// inEach checks the clusters side by side, because each drop takes a timeout.
func (u *usual) inEach(check func(*cluster)) {
	var all sync.WaitGroup
	for _, c := range u.clusters {
		all.Go(func() { check(c) })
	}
	all.Wait()
}

func (u *usual) passes(c *cluster, err error) bool { return assert.NoError(u, err, c.name) }

func (u *usual) fails(c *cluster, err error, text string) { assert.ErrorContains(u, err, text, c.name) }

func (u *usual) dropped(c *cluster, err error) { u.fails(c, err, "timeout") }

func (u *usual) soon(c *cluster, try func() error) {
	u.passes(c, box.Poll(20*time.Second, 100*time.Millisecond, try))
}

func (u *usual) says(c *cluster, command string, texts ...string) {
	u.soon(c, func() error {
		out := c.weirOnFirstNode(command)
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return fmt.Errorf("weir %s does not say %q:\n%.2000s", command, text, out)
			}
		}
		return nil
	})
}

func (c *cluster) weirOnFirstNode(command string) string {
	args := append(strings.Fields(command), "--socket", c.socket(nodes[0]))
	out, _ := exec.Command(filepath.Join(c.bin, "weir"), args...).CombinedOutput() // a warning sets the exit code
	return string(out)
}

func (c *cluster) dial(from host, to netip.AddrPort) (conn net.Conn, err error) {
	err = c.netns(from.name).Do(func() (err error) {
		conn, err = net.DialTimeout("tcp", to.String(), usualTimeout)
		return err
	})
	return conn, err
}

func (c *cluster) get(from host, to netip.Addr, port uint16, path string) error {
	conn, err := c.dial(from, netip.AddrPortFrom(to, port))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	return ask(conn, path)
}

// ask makes an HTTP request.
func ask(conn net.Conn, path string) error {
	_ = conn.SetDeadline(time.Now().Add(usualTimeout))
	_, _ = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: shop.test\r\n\r\n", path) // the read fails too
	status, err := bufio.NewReader(conn).ReadString('\n')
	if err == nil && !strings.Contains(status, " 200 ") {
		return fmt.Errorf("%s to %s: %s", conn.LocalAddr(), conn.RemoteAddr(), status)
	}
	return err
}

// lookUp asks from the pod a1.
func (c *cluster) lookUp(network string, server netip.Addr, name string) error {
	return c.netns(pods[0].name).Do(func() error {
		resolver := dns.Client{Net: network, Timeout: usualTimeout}
		for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
			reply, _, err := resolver.Exchange(new(dns.Msg).SetQuestion(name+".", kind), server.String()+":53")
			if err != nil {
				return err
			}
			if reply.Rcode != dns.RcodeSuccess {
				return errors.New(dns.RcodeToString[reply.Rcode])
			}
		}
		return nil
	})
}
