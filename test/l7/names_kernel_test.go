package l7

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/proxy/socket"
	"github.com/weirnet/weir/test/box"
)

func TestNames(t *testing.T) {
	l := startNamesLab(t, testutils.Kernel(t, testutils.Tool("ip"), testutils.Tool("dnsmasq"), testutils.Tool("dig")))
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"B46 nothing is open before a lookup", l.firstLookup},
		{"a rule may name the alias or the target", l.aliases},
		{"B48 an address has an allowed and a forbidden name", l.sharedAddress},
		{"an address has two selectors", l.twoSelectors},
		{"trap 11 and B10 a lookup changes no CIDR or entity rule", l.otherRules},
		{"B21 a pod keeps its identity", l.podBehindAName},
		{"B13 a plain rule for the resolver leaves the redirect", l.plainRuleForDNS},
		{"correction 2 a pod cannot plant an address for another", l.plantedAddress},
		{"real servers", l.realServers},
		{"G18 spoofed, unrelated and malformed records teach nothing", l.hostileAnswers},
		{"no first SYN is lost", l.freshNames},
		{"every answer is held", l.holdTimes},
		{"rotating names cost no policy line", l.rotationCostsNoLine},
		{"B45 rotating addresses expire and their flows live", l.rotation},
		{"a new selector finds known names and a deleted one cuts", l.selectorComesAndGoes},
		{"a rewritten selector cuts no flow", l.rewrittenSelector},
		{"weir why and weir fqdn know the names", l.commands},
		{"B47 names outlive agent and proxy", l.restarts},
		{"applications may cache longer than the TTL", l.cachedBeyondTTL},
		{"with dns-namespaces a tenant cannot plant an address", l.plantedByTenant},
	} {
		if !t.Run(step.name, step.run) {
			return // the later steps would wait in vain
		}
	}
}

// lookUpAndConnect requires that the first SYN after the answer passes. n also chooses the
// families and the transport.
func (l *namesLab) lookUpAndConnect(t *testing.T, n int) {
	t.Helper()
	network := "udp"
	if n%25 == 0 {
		network = "tcp"
	}
	found, err := resolve(l.client, network, at(l.dns, n/2%2, 53), siteName(n), n%2)
	require.NoError(t, err)
	l.requireFirstSYN(t, found[0])
}

func (l *namesLab) requireFirstSYN(t *testing.T, addr netip.Addr) {
	t.Helper()
	c, err := dial(l.client.Netns, "tcp", netip.AddrPortFrom(addr, 81))
	require.NoError(t, err)
	defer c.Close()
	require.Zero(t, retransmissions(t, c), "the first SYN to %s was lost", addr)
}

func retransmissions(t *testing.T, c net.Conn) uint32 {
	var info *unix.TCPInfo
	require.NoError(t, socket.WithFD(c.(*net.TCPConn), func(fd int) (err error) {
		info, err = unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	}))
	return info.Total_retrans
}

func (l *namesLab) firstLookup(t *testing.T) {
	l.lookUp(t, "n1.other.test.")
	for f := range 2 { // A and AAAA count separately
		requireOnly(t, l.client, site(1, f))
		_, err := resolve(l.client, "udp", at(l.dns, f, 53), "N1.oK.TeSt.", f)
		require.NoError(t, err)
		requireOnly(t, l.client, site(1, f), 80, 81)
	}
}

func (l *namesLab) aliases(t *testing.T) {
	l.requireFirstSYN(t, l.lookUp(t, "alias.ok.test.")[0])
	l.requireFirstSYN(t, l.lookUp(t, "alias.other.test.")[0])
}

func (l *namesLab) sharedAddress(t *testing.T) {
	_, err := resolve(l.client, "udp", at(l.dns, 0, 53), "n4.secret.test.", 0)
	require.ErrorContains(t, err, "REFUSED")
	c := connect(t, l.client.Netns, "tcp", netip.AddrPortFrom(l.lookUp(t, siteName(4))[0], 80))
	requireAlive(t, c)
	fmt.Fprint(c, "GET /ok/x HTTP/1.1\r\nHost: n4.secret.test\r\n\r\n")
	var version, status string
	fmt.Fscan(c, &version, &status)
	require.Equal(t, "403", status)
}

func (l *namesLab) twoSelectors(t *testing.T) {
	requireOnly(t, l.client, l.lookUp(t, "n5.other.test.")[0], 82)
	start := time.Now()
	l.lookUp(t, siteName(5))
	t.Logf("the answer that needed a new identity took %s", time.Since(start))
	requireOnly(t, l.client, site(5, 0), 80, 81, 82)
}

func (l *namesLab) otherRules(t *testing.T) {
	for n, open := range map[int][]uint16{6: {80, 82}, 7: nil, 8: {80}} {
		requireOnly(t, l.neighbour, site(n, 0), open...)
		requireOnly(t, l.neighbour, l.lookUp(t, siteName(n))[0], open...)
	}
	requireOnly(t, l.client, site(6, 0), 80, 81)
	requireOnly(t, l.client, site(7, 0))
}

func (l *namesLab) podBehindAName(t *testing.T) {
	serve(t, l.neighbour.Netns, 81)
	requireOnly(t, l.client, l.lookUp(t, "pod.ok.test.")[0])
	connect(t, l.dns.Netns, "tcp", at(l.neighbour, 0, 81))
}

func (l *namesLab) plainRuleForDNS(t *testing.T) {
	l.apply(nameRules + `---
apiVersion: cilium.io/v2
kind: CiliumClusterwideNetworkPolicy
metadata: {name: dns}
spec:
  endpointSelector: {}
  enableDefaultDeny: {egress: false}
  egress: [{toCIDR: [203.0.113.10/32], toPorts: [{ports: [{port: "53"}]}]}]
` + policyOf("dns", `egress: [{toCIDR: [203.0.113.10/32], `+onlyOKNames+`}, {toFQDNs: [{matchPattern: "*.ok.test"}]}]`))
	l.askOutside(t, l.dns, site(13, 0))
	requireOnly(t, l.dns, site(13, 0), 80, 81, 82)
	requireOnly(t, l.dns, site(14, 0))
	l.apply(nameRules)
}

// askOutside lets a pod get addr from the outside host, for a name below ok.test.
func (l *namesLab) askOutside(t *testing.T, from *lab.AttachedPod, addr netip.Addr) {
	t.Helper()
	found, err := resolve(from, "udp", netip.AddrPortFrom(l.Record.Hosts[0].Addresses[0], 53), nameOf(addr, "ok"), 0)
	require.NoError(t, err)
	require.Equal(t, []netip.Addr{addr}, found)
}

func (l *namesLab) plantedAddress(t *testing.T) {
	l.apply(strings.Replace(nameRules, "toEndpoints: [{}]", "{toEntities: [all], "+onlyOKNames+"}", 1))
	l.askOutside(t, l.neighbour, site(15, 0))
	requireOnly(t, l.client, site(15, 0))
	until(t, "the status tells it", func() bool { return strings.Contains((&world{n1: l.Box}).warnings(t), "not trusted") })
	l.apply(nameRules)
}

// plantedByTenant lets the author of a policy name servers of their own.
func (l *namesLab) plantedByTenant(t *testing.T) {
	(&world{n1: l.Box}).restartAgent(t, "--dns-namespaces=t")
	l.Write("tenant.yaml", box.PodYAML("tenant", "dns", "", ""))
	own := l.Add(lab.Pod{Namespace: "tenant", Name: "dns"})
	serve(t, own.Netns)
	const tenant, trusted = "{matchLabels: {io.kubernetes.pod.namespace: tenant}}", "{matchLabels: {io.kubernetes.pod.namespace: t}}"
	for _, peers := range []string{tenant, tenant + "," + trusted, trusted + "," + tenant,
		"{matchExpressions: [{key: io.kubernetes.pod.namespace, operator: In, values: [t, tenant]}]}",
		"{matchExpressions: [{key: io.kubernetes.pod.namespace, operator: NotIn, values: [t]}]}",
		tenant + "], " + onlyOKNames + "}\n  - {toEndpoints: [" + trusted,
	} {
		l.apply(strings.Replace(nameRules, "toEndpoints: [{}]", fmt.Sprintf("{toEndpoints: [%s], %s}\n  - {toCIDR: [203.0.113.10/32], %[2]s}", peers, onlyOKNames), 1))
		_, err := resolve(l.neighbour, "udp", at(own, 0, 53), nameOf(site(16, 0), "ok"), 0)
		require.NoError(t, err)
	}
	l.askOutside(t, l.neighbour, site(16, 0))
	requireOnly(t, l.client, site(16, 0))
	l.requireFirstSYN(t, l.lookUp(t, siteName(16))[0])
}

// holdTimes reads the proxy's own records. It asks for the family that freshNames has left out.
func (l *namesLab) holdTimes(t *testing.T) {
	log, start := l.takeAccessLog(t), time.Now()
	var held []time.Duration
	for n := sitesFresh; n < sitesFresh+1000; n++ {
		_, err := resolve(l.client, "udp", at(l.dns, 0, 53), siteName(n), 1-n%2)
		require.NoError(t, err)
	}
	for len(held) < 1000 {
		a, open := <-log
		require.True(t, open, "only %d answers were held", len(held))
		if a.DNS != nil && a.DNS.Held > 0 && a.Time.After(start) {
			held = append(held, a.DNS.Held)
		}
	}
	t.Logf("hold p99 of 1,000 answers with fresh addresses: %s", p99(held))
	require.NoError(t, l.StartReady(box.WaitReady))
	l.InForce(2)
}

func (l *namesLab) freshNames(t *testing.T) {
	for n := range 1000 {
		l.lookUpAndConnect(t, sitesFresh+n)
	}
}

func requireAlive(t *testing.T, flows ...net.Conn) {
	t.Helper()
	for _, c := range flows {
		_, err := askHTTP1(renew(c), "ok")
		require.NoError(t, err, "the flow to %s", c.RemoteAddr())
	}
}

// serveRotating answers the queries that dnsmasq forwards, with 8 of 200 addresses and TTL 1.
func (l *namesLab) serveRotating(t *testing.T) {
	var next atomic.Int64
	s := &dns.Server{Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		answer := new(dns.Msg).SetReply(query)
		for range 8 {
			r, _ := dns.NewRR(fmt.Sprint(query.Question[0].Name, " 1 A ", site(sitesRotating+int(next.Add(1)%200), 0)))
			answer.Answer = append(answer.Answer, r)
		}
		w.WriteMsg(answer)
	})}
	require.NoError(t, l.dns.Netns.Do(func() (err error) { s.PacketConn, err = net.ListenPacket("udp", "127.0.0.1:5300"); return err }))
	go s.ActivateAndServe()
	t.Cleanup(func() { s.Shutdown() })
}

func (l *namesLab) rotation(t *testing.T) {
	l.serveRotating(t)
	var flows []net.Conn // half of them pass the HTTP proxy
	for try := 0; len(flows) < 60; try++ {
		require.Less(t, try, 300) // on a busy machine an address may expire before its use
		if c := tryBriefly(l.client, netip.AddrPortFrom(l.lookUp(t, "rotating.ok.test.")[0], uint16(80+try%2))); c != nil {
			defer c.Close()
			flows = append(flows, c)
		}
	}
	for start, round := time.Now(), 0; time.Since(start).Seconds() < float64(rounds(0, 600)); round++ {
		l.requireFirstSYN(t, l.lookUp(t, "rotating.ok.test.")[round%8])
		if round%30 == 0 { // the flows are judged again
			l.apply(strings.Replace(nameRules, "5303", fmt.Sprint(6000+round), 1))
		}
		requireAlive(t, flows...)
		time.Sleep(time.Second)
	}
	requireAlive(t, flows[1:]...) // for the first, the proxy will connect only after the expiry

	used := map[netip.Addr]bool{}
	for _, c := range flows {
		used[netip.MustParseAddrPort(c.RemoteAddr().String()).Addr()] = true
	}
	for _, addr := range l.lookUp(t, "rotating.ok.test.") {
		used[addr] = true
	}
	until(t, "the addresses without a flow have expired, except those of the latest answer", func() bool {
		open := openAddresses(t, l.Box)
		for n := range 200 {
			if addr := site(sitesRotating+n, 0); !used[addr] && open[addr] > 0 {
				return false
			}
		}
		return true
	})
	l.weir(t, "fqdn clean rotating.ok.test", 0)
	requireOnly(t, l.client, netip.MustParseAddrPort(flows[0].RemoteAddr().String()).Addr())
	l.apply(strings.Replace(nameRules, "5303", "5304", 1)) // the flows are judged again
	requireAlive(t, flows...)
	require.NoError(t, l.KillAgent())
	require.NoError(t, l.StartReady(box.WaitReady))
	l.apply(nameRules)
	requireAlive(t, flows...)
}

func (l *namesLab) apply(text string) {
	l.Write("rules.yaml", text)
	l.InForce(strings.Count(text, "kind:"))
}

func (l *namesLab) selectorComesAndGoes(t *testing.T) {
	to := netip.AddrPortFrom(l.lookUp(t, "n9.other.test.")[0], 82)
	l.apply(strings.Replace(nameRules, "{matchName:", "{matchName: n9.other.test}, {matchName:", 1))
	c := connect(t, l.client.Netns, "tcp", to)
	requireAlive(t, c)
	l.apply(nameRules)
	c.SetDeadline(time.Now().Add(200 * time.Millisecond))
	_, err := askHTTP1(c, "secret")
	require.Error(t, err)
	requireOnly(t, l.client, to.Addr())
}

func (l *namesLab) restarts(t *testing.T) {
	next := sitesRestarts
	learn := func() {
		l.lookUpAndConnect(t, next)
		next = min(next+1, sitesEnd-1)
	}
	learn()
	require.NoError(t, l.KillAgent())
	learn()

	// Hand-overs without an agent. The first proxy keeps one connection, and still teaches by it.
	first := l.proxyPID(t)
	old := connect(t, l.client.Netns, "tcp", at(l.dns, 0, 53))
	_, err := resolveOn(old, siteName(10), 0)
	require.NoError(t, err)
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", first))
	require.NoError(t, err)
	args := append(strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00"), fmt.Sprintf("--netns=/proc/%d/ns/net", first))
	for range 5 {
		ready := t.TempDir() + "/ready"
		p := exec.Command(args[0], append(args[1:], "--ready-file", ready)...)
		p.Dir = l.Dir() + "/run"
		require.NoError(t, p.Start())
		defer p.Wait()
		defer p.Process.Kill()
		for end, err := time.Now().Add(patience), os.ErrNotExist; err != nil; _, err = os.Stat(ready) {
			require.True(t, time.Now().Before(end), "the new proxy does not start")
			learn()
		}
	}
	found, err := resolveOn(old, siteName(11), 0)
	require.NoError(t, err)
	l.requireFirstSYN(t, found[0])
	old.Close()

	require.NoError(t, unix.Kill(l.proxyPID(t), unix.SIGKILL))
	l.requireFirstSYN(t, found[0]) // neither process runs
	require.NoError(t, l.StartReady(box.WaitReady))
	l.InForce(2)
	l.awaitProxy(t)
	l.requireFirstSYN(t, found[0])
	for n := sitesRestarts; n < next; n++ {
		l.requireFirstSYN(t, site(n, n%2))
	}
	l.lookUpAndConnect(t, 12)
}
