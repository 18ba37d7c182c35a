package l7

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/podnamesmap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

const (
	toClusterDNS = `toEndpoints: [{matchLabels: {io.kubernetes.pod.namespace: kube-system, app: dns}}]`
	okQueries    = `toPorts: [{ports: [{port: "53"}, {port: "5353"}], rules: {dns: [{matchPattern: "**.ok.test"}]}}]`
)

// tenantPolicy lets the pods with a label ask the peers, and connect to their answers.
func tenantPolicy(namespace, app string, peers ...string) string {
	text := fmt.Sprintf(`---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: %[2]s, namespace: %[1]s}
spec:
  endpointSelector: {matchLabels: {app: %[2]s}}
  egress:
  - toFQDNs: [{matchPattern: "*.ok.test"}]
    toPorts:
    - ports: [{port: "81", protocol: TCP}]
    - {ports: [{port: "80", protocol: TCP}], rules: {http: [{}]}}
  - {toEntities: [world], toPorts: [{ports: [{port: "443", protocol: TCP}], serverNames: ["n*.ok.test"]}]}
`, namespace, app)
	for _, p := range peers {
		text += fmt.Sprintf("  - {%s, %s}\n", p, okQueries)
	}
	return text
}

var (
	policiesOfA = tenantPolicy("a", "web", toClusterDNS) + tenantPolicy("a", "wide", "toEntities: [all]")
	policyOfB   = tenantPolicy("b", "web", toClusterDNS, "toEndpoints: [{}]", "toCIDR: [203.0.113.10/32]")
)

// tenantsLab has the cluster's DNS and two tenants. b has a resolver of its own, and one outside.
type tenantsLab struct {
	namesLab                // client is a/web
	wide, tenant, tenantDNS *lab.AttachedPod
	outside                 netip.Addr
}

func TestTrustedNames(t *testing.T) {
	env, outside := testutils.Kernel(t, testutils.Tool("ip")), addrs("203.0.113.10", "2001:db8::10")
	l := &tenantsLab{outside: outside[0]}
	l.Box = box.Start(t, box.Options{BPFRoot: env.BPFRoot, Hosts: []lab.Host{{Name: "outside", Addresses: outside}}, Files: map[string]string{"rules.yaml": policiesOfA + policyOfB}})
	routeSites(t, l.Box)
	serve(t, l.Record.Hosts[0].Netns, 80, 81)
	serveZone(t, l.Record.Hosts[0].Netns)
	serveTLS(t, l.Record.Hosts[0].Netns, 443)
	l.client, l.wide, l.tenant = l.addPod("a", "web", "app=web"), l.addPod("a", "wide", "app=wide"), l.addPod("b", "web", "app=web")
	l.dns, l.tenantDNS = l.addPod("kube-system", "dns", "app=dns"), l.addPod("b", "dns", "app=dns")
	serveZone(t, l.dns.Netns)
	serveZone(t, l.tenantDNS.Netns)
	l.InForce(3)
	l.awaitAnswers(t)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"a tenant's resolver opens nothing for others", l.tenantResolver},
		{"the cluster's resolver counts for all who name it", l.clusterResolver},
		{"an entry ends with the trust in its server", l.trustEnds},
		{"entries outlive the server's pod and the client's labels", l.rollout},
		{"a new pod inherits nothing", l.newPod},
		{"another owner and an SRV target open addresses", l.offChain},
		{"names of the search list get NXDOMAIN", l.searchList},
		{"clean holds across kills", l.clean},
		{"dns-namespaces ends earlier entries", l.restartWithNamespaces},
		{"an address stays open while it is used", l.inUse},
	} {
		if !t.Run(step.name, step.run) {
			return
		}
	}
}

// routeSites gives the addresses of all sites to the outside host.
func routeSites(t *testing.T, b *box.Box) {
	for f, prefix := range []string{"198.19.0.0/16", "2001:db8:1::/64"} {
		sh(t, b.Node(), "ip route add %s via %s dev out0 onlink", prefix, b.Record.Hosts[0].Addresses[f])
		sh(t, b.Record.Hosts[0].Netns, "ip route add local %s dev lo", prefix)
	}
}

// serveZone answers nN.ok.test on port 5353 with site N and a TTL of 1, and two odd questions.
func serveZone(t *testing.T, ns lab.Netns) {
	record := func(a ...any) []dns.RR { r, _ := dns.NewRR(fmt.Sprintln(a...)); return []dns.RR{r} }
	s := &dns.Server{Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		answer, q, n := new(dns.Msg).SetReply(query), query.Question[0], 0
		switch _, err := fmt.Sscanf(q.Name, "n%d.", &n); {
		case q.Qtype == dns.TypeSRV:
			answer.Answer, answer.Extra = record(q.Name, "1 SRV 0 0 81 db.ok.test."), record("db.ok.test. 1 A", site(51, 0))
		case err != nil:
			answer.Answer = record("elsewhere.test. 1 A", site(50, 0))
		case q.Qtype == dns.TypeA:
			answer.Answer = record(q.Name, "1 A", site(n, 0))
		default:
			answer.Answer = record(q.Name, "1 AAAA", site(n, 1))
		}
		_ = w.WriteMsg(answer)
	})}
	require.NoError(t, ns.Do(func() (err error) {
		s.PacketConn, err = new(net.ListenConfig).ListenPacket(t.Context(), "udp", ":5353")
		return err
	}))
	go func() { _ = s.ActivateAndServe() }()
	t.Cleanup(func() { _ = s.Shutdown() })
}

func (l *tenantsLab) addPod(namespace, name, labels string) *lab.AttachedPod {
	l.Write(namespace+"-"+name+".yaml", box.PodYAML(namespace, name, labels, ""))
	return l.Add(lab.Pod{Namespace: namespace, Name: name})
}

func (l *tenantsLab) awaitAnswers(t *testing.T) {
	eventually(t, func() error { _, err := resolve(l.client, "udp", at(l.dns, 0, 5353), siteName(0), 0); return err })
}

// askSite looks a site up; an odd one has IPv6.
func askSite(t *testing.T, from *lab.AttachedPod, server netip.Addr, n int) netip.Addr {
	t.Helper()
	found, err := resolve(from, "udp", netip.AddrPortFrom(server, 5353), siteName(n), n%2)
	require.NoError(t, err)
	return found[0]
}

func requireOpen(t *testing.T, from *lab.AttachedPod, all ...netip.Addr) {
	t.Helper()
	for _, addr := range all {
		require.NoError(t, http1.once(from.Netns, netip.AddrPortFrom(addr, 81), "ok"), addr)
	}
}

// helloTo makes a TLS request with the name of site n.
func helloTo(from *lab.AttachedPod, addr netip.Addr, n int) error {
	c, err := dial(from.Netns, "tcp", netip.AddrPortFrom(addr, 443))
	if err != nil {
		return err
	}
	return errors.Join(askTLS(tlsClient(c, siteName(n))), c.Close())
}

func requireClosed(t *testing.T, from *lab.AttachedPod, all ...netip.Addr) {
	t.Helper()
	for _, addr := range all {
		require.Nil(t, tryBriefly(from, netip.AddrPortFrom(addr, 81)), "%s is open", addr)
	}
}

// isOpen reports whether an address is open for any pod, without using it.
func isOpen(t *testing.T, b *box.Box, addr netip.Addr) bool { return openAddresses(t, b)[addr] > 0 }

// openAddresses counts the pods for which each address is open.
func openAddresses(t *testing.T, b *box.Box) map[netip.Addr]int {
	names, err := podnamesmap.Open(bpf.Root{Path: b.Record.BPFRoot})
	require.NoError(t, err)
	all, err := names.Dump()
	require.NoError(t, err)
	require.NoError(t, names.Close())

	var now unix.Timespec // the programs read the clock once in a tick, so an entry outlasts the precise one
	require.NoError(t, unix.ClockGettime(unix.CLOCK_MONOTONIC_COARSE, &now))

	open := map[netip.Addr]int{}
	for key, e := range all {
		if int64(e.End()) > now.Sec {
			open[key.Address()]++
		}
	}
	return open
}

// awaitVerdicts returns when the agent has judged all earlier answers: a new pod gets a copy then.
func (l *tenantsLab) awaitVerdicts(t *testing.T, n int) {
	addr := askSite(t, l.client, l.dns.Addresses[0], n)
	pod := l.addPod("a", fmt.Sprint("probe", n), "app=web")
	until(t, "the new pod has the address", func() bool { return openAddresses(t, l.Box)[addr] == 4 })
	requireOpen(t, pod, addr)
	l.removePod(t, pod)
}

func (l *tenantsLab) removePod(t *testing.T, pod *lab.AttachedPod) {
	require.NoError(t, l.DelPod(t.Context(), pod.Namespace+"/"+pod.Name))
	l.Remove(pod.Namespace + "-" + pod.Name + ".yaml")
}

// askTenantServers lets b ask its two resolvers for the sites n and n+1.
func (l *tenantsLab) askTenantServers(t *testing.T, n int) []netip.Addr {
	planted := []netip.Addr{askSite(t, l.tenant, l.tenantDNS.Addresses[0], n), askSite(t, l.tenant, l.outside, n+1)}
	requireOpen(t, l.tenant, planted...)
	return planted
}

func (l *tenantsLab) awaitClosed(t *testing.T, all ...netip.Addr) {
	t.Helper()
	for _, addr := range all {
		until(t, addr.String()+" closes", func() bool { return !isOpen(t, l.Box, addr) })
	}
}

func (l *tenantsLab) tenantResolver(t *testing.T) {
	requireOpen(t, l.wide, askSite(t, l.wide, l.tenantDNS.Addresses[0], 1))
	planted := l.askTenantServers(t, 2)
	l.awaitVerdicts(t, 4)
	requireClosed(t, l.client, planted...)
	requireClosed(t, l.wide, planted...)
	requireOpen(t, l.wide, site(1, 1))
	require.Regexp(t, `n3.ok.test .* 203.0.113.10:5353 +b/web`, l.weir(t, "fqdn cache", 0))
	require.Contains(t, l.weir(t, "why a/web n2.ok.test:81", 1), "only for other pods")
	l.weir(t, "why b/web n2.ok.test:81", 0)
	require.Error(t, helloTo(l.client, planted[0], 2))
	require.NoError(t, helloTo(l.tenant, planted[0], 2))
	_, err := resolve(l.client, "udp", at(l.dns, 0, 5353), siteName(2), 1)
	require.NoError(t, err)
	require.NotContains(t, l.weir(t, "why a/web n2.ok.test:81", 0), planted[0].String())
}

func (l *tenantsLab) clusterResolver(t *testing.T) {
	l.requireFirstSYN(t, askSite(t, l.tenant, l.dns.Addresses[0], 10))
}

func (l *tenantsLab) trustEnds(t *testing.T) {
	planted := l.askTenantServers(t, 20)
	l.apply(policiesOfA + tenantPolicy("b", "web", toClusterDNS, "toEndpoints: [{matchLabels: {app: dns}}]"))
	l.awaitClosed(t, planted[1])
	requireOpen(t, l.tenant, planted[0])
	l.apply(policiesOfA)
	l.awaitClosed(t, planted[0])
	l.apply(policiesOfA + policyOfB)
	requireClosed(t, l.tenant, planted...)
}

func (l *tenantsLab) rollout(t *testing.T) {
	old := l.addPod("kube-system", "old", "app=dns,version=1")
	serveZone(t, old.Netns)
	shared, own := askSite(t, l.tenant, old.Addresses[0], 30), l.askTenantServers(t, 32)
	l.awaitVerdicts(t, 34)
	l.removePod(t, old)
	l.Write("b-web.yaml", box.PodYAML("b", "web", "app=web,track=canary", ""))
	until(t, "the client has its new label", func() bool { return strings.Contains(l.weir(t, "endpoint get pod-name:b/web", 0), "canary") })
	(&world{n1: l.Box}).restartAgent(t)
	l.awaitVerdicts(t, 35)
	requireOpen(t, l.client, shared)
	requireOpen(t, l.tenant, append(own, shared)...)
}

func (l *tenantsLab) newPod(t *testing.T) {
	old := l.addPod("a", "first", "app=wide")
	addr := askSite(t, old, l.tenantDNS.Addresses[0], 40)
	requireOpen(t, old, addr)
	l.removePod(t, old)
	next := l.addPod("a", "first", "app=wide")
	requireClosed(t, next, addr)
	l.removePod(t, next)
}

func (l *tenantsLab) query(t *testing.T, name string, kind uint16) *dns.Msg {
	c := &dns.Conn{Conn: connect(t, l.client.Netns, "udp", at(l.dns, 0, 5353))}
	answer, _, err := (&dns.Client{Timeout: patience}).ExchangeWithConn(new(dns.Msg).SetQuestion(name, kind), c)
	require.NoError(t, err)
	return answer
}

func (l *tenantsLab) offChain(t *testing.T) {
	l.query(t, "rewritten.ok.test.", dns.TypeA)
	l.requireFirstSYN(t, site(50, 0))
	l.query(t, "_db._tcp.ok.test.", dns.TypeSRV)
	l.requireFirstSYN(t, site(51, 0))
}

func (l *tenantsLab) searchList(t *testing.T) {
	for _, name := range []string{"n1.ok.test.a.svc.cluster.local.", "n1.ok.test.ec2.internal.", "db.b.a.svc.corp.", "wiki.cluster.local."} {
		require.Equal(t, dns.RcodeNameError, l.query(t, name, dns.TypeA).Rcode, name)
	}
	require.Equal(t, dns.RcodeRefused, l.query(t, "n1.secret.test.", dns.TypeA).Rcode)
}

func (l *tenantsLab) killBoth(t *testing.T, flags ...string) {
	require.NoError(t, l.KillAgent())
	require.NoError(t, unix.Kill(l.proxyPID(t), unix.SIGKILL))
	l.Record.AgentArgs = append(l.Record.AgentArgs, flags...)
	require.NoError(t, l.StartReady(box.WaitReady))
	l.awaitAnswers(t)
}

func (l *tenantsLab) clean(t *testing.T) {
	var all []netip.Addr
	for n := range 3 {
		all = append(all, askSite(t, l.client, l.dns.Addresses[0], 60+n))
	}
	connect(t, l.client.Netns, "tcp", netip.AddrPortFrom(all[1], 81))
	require.Contains(t, l.weir(t, "fqdn clean a..b", 2), "not a DNS name")
	require.Contains(t, l.weir(t, "fqdn clean "+all[0].String(), 2), "is an address")
	require.Contains(t, l.weir(t, "fqdn clean N60.ok.test.", 0), "addresses: 1") // the file has the second name now
	l.weir(t, "fqdn clean n61.*.test", 0)
	requireClosed(t, l.client, all[:2]...)
	l.killBoth(t)
	l.awaitVerdicts(t, 64)
	requireClosed(t, l.client, all[:2]...)
	requireClosed(t, l.tenant, all[0])
	requireOpen(t, l.client, all[2])
	l.weir(t, "fqdn clean", 0)
	require.Empty(t, openAddresses(t, l.Box))
}

func (l *tenantsLab) restartWithNamespaces(t *testing.T) {
	planted, kept := l.askTenantServers(t, 70), askSite(t, l.tenant, l.dns.Addresses[0], 72)
	l.killBoth(t, "--dns-namespaces=kube-system", "--dns-min-ttl=3s", "--dns-keep-latest=false")
	l.awaitClosed(t, planted...)
	requireClosed(t, l.tenant, planted...)
	requireOpen(t, l.tenant, kept)
}

// The unused address is asked last, so the answers of the others have expired when it closes.
func (l *tenantsLab) inUse(t *testing.T) {
	require.NoError(t, l.KillAgent())
	ask := func(n int) netip.Addr { return askSite(t, l.client, l.dns.Addresses[0], n) }
	short, proxied, long, byServerName := ask(80), ask(81), ask(82), ask(83)
	connect(t, l.client.Netns, "tcp", netip.AddrPortFrom(long, 81))
	unused := ask(84)
	until(t, "the unused address expires", func() bool {
		requireOpen(t, l.client, short)
		require.NoError(t, http1.once(l.client.Netns, netip.AddrPortFrom(proxied, 80), "ok"))
		require.NoError(t, helloTo(l.client, byServerName, 83))
		return !isOpen(t, l.Box, unused)
	})
	requireOpen(t, l.client, short, proxied, long, byServerName)
	requireClosed(t, l.tenant, short, long)
	require.NoError(t, l.StartReady(box.WaitReady))
	requireClosed(t, l.client, unused)
	require.Nil(t, tryBriefly(l.client, netip.AddrPortFrom(unused, 82)))
	require.Error(t, helloTo(l.client, unused, 84))
	const expired = `answer for this address expired at 20.* dns-min-ttl`
	var flows string
	until(t, "the flows have the three denials", func() bool {
		flows = l.weir(t, "observe --verdict deny --to "+unused.String(), anyCode)
		return strings.Contains(flows, ":82 ") && strings.Contains(flows, ":443 ")
	})
	require.Regexp(t, ":81 .*"+expired, flows)
	require.Regexp(t, ":443 .*"+expired, flows)
	require.NotRegexp(t, ":82 .*"+expired, flows, "no answer opens this port")
	require.Regexp(t, expired, l.weir(t, "why a/web "+unused.String()+":81", 1))
	l.awaitClosed(t, short)
	require.Regexp(t, expired, l.weir(t, "why a/web n84.ok.test:81", 1))
	require.NotContains(t, l.weir(t, "why a/web n84.ok.test:81", 1), "would be allowed")
}
