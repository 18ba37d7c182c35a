package l7

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/proxy"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

const nameRules = `
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: client, namespace: t}
spec:
  endpointSelector: {matchLabels: {pod: client}}
  egress:
  - toEndpoints: [{matchLabels: {pod: dns}}]
    toPorts:
    - ports: [{port: "53"}, {port: "5301"}, {port: "5302"}, {port: "5303"}]
      rules: {dns: [{matchPattern: "*.ok.test"}, {matchPattern: "*.other.test"}]}
  - toFQDNs: [{matchPattern: "*.ok.test"}]
    toPorts:
    - ports: [{port: "81", protocol: TCP}]
    - ports: [{port: "80", protocol: TCP}]
      rules: {http: [{host: server, path: /ok/.*}]}
  - toFQDNs: [{matchName: n5.other.test}]
    toPorts: [{ports: [{port: "82", protocol: TCP}]}]
  egressDeny:
  - toCIDR: [198.19.0.7/32]
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: neighbour, namespace: t}
spec:
  endpointSelector: {matchLabels: {pod: neighbour}}
  egress:
  - toCIDR: [198.19.0.6/32]
    toPorts: [{ports: [{port: "82", protocol: TCP}]}]
  - toEntities: [world]
    toPorts: [{ports: [{port: "80", protocol: TCP}]}]
  - toEndpoints: [{}]
  egressDeny:
  - toCIDR: [198.19.0.7/32]
`

// The sites are the addresses of one outside host. Site N has the names nN.ok.test and
// nN.other.test. Each test has sites of its own; these are the first of the larger ranges.
const (
	sitesOfServers = 100 // 100 for each DNS server, behind one name
	sitesRotating  = 500
	sitesOfRecords = 800 // 10 for each DNS server
	sitesFresh     = 1000
	sitesRestarts  = 2000
	sitesEnd       = 3000
)

func site(n, family int) netip.Addr {
	return addrs(fmt.Sprintf("198.19.%d.%d", n>>8, n&255), fmt.Sprintf("2001:db8:1::%x", n))[family]
}

func siteName(n int) string { return fmt.Sprintf("n%d.ok.test.", n) }

// dnsServers have their configurations in testdata. servers.sh provides all but the first.
var dnsServers = []struct {
	name, args string
	port       uint16
}{{"dnsmasq", "-k -C", 53}, {"knotd", "-c", 5301}, {"unbound", "-d -c", 5302}, {"named", "-g -n1 -c", 5303}}

// namesLab is one node, with dnsmasq in a pod.
type namesLab struct {
	*box.Box
	client, neighbour, dns *lab.AttachedPod
	files                  string // of the DNS servers
}

func startNamesLab(t testing.TB, env *testutils.Env) *namesLab {
	outside := addrs("203.0.113.10", "2001:db8::10")
	l := &namesLab{files: t.TempDir(), Box: box.Start(t, box.Options{
		BPFRoot: env.BPFRoot, Hosts: []lab.Host{{Name: "outside", Addresses: outside}},
		AgentFlags: []string{"--dns-min-ttl=1s", "--dns-keep-latest=false"},
		Files: map[string]string{"rules.yaml": nameRules,
			"pods.yaml": box.PodYAML("t", "client", "", "") + box.PodYAML("t", "neighbour", "", "") + box.PodYAML("t", "dns", "", "")},
	})}
	add := func(name string) *lab.AttachedPod { return l.Add(lab.Pod{Namespace: "t", Name: name}) }
	l.client, l.neighbour, l.dns = add("client"), add("neighbour"), add("dns")
	for f, prefix := range []string{"198.19.0.0/16", "2001:db8:1::/64"} {
		sh(t, l.Node(), "ip route add %s via %s dev out0 onlink", prefix, outside[f])
		sh(t, l.Record.Hosts[0].Netns, "ip route add local %s dev lo", prefix)
	}
	serve(t, l.Record.Hosts[0].Netns, 80, 81, 82)

	hosts := fmt.Appendf(nil, "%s pod.ok.test\n", l.neighbour.Addresses[0])
	zone := []byte("$ORIGIN test.\n$TTL 3600\n@ SOA ns root 1 3600 600 86400 60\n@ NS ns\nns A 192.0.2.1\n")
	for n := range sitesEnd {
		hosts = fmt.Appendf(hosts, "%[2]s n%[1]d.ok.test n%[1]d.other.test\n%[3]s n%[1]d.ok.test\n", n, site(n, 0), site(n, 1))
		if n >= sitesOfServers && n < sitesRotating {
			name := dnsServers[(n-sitesOfServers)/100].name
			hosts, zone = fmt.Appendf(hosts, "%s %s.ok.test\n", site(n, 0), name), fmt.Appendf(zone, "%s.ok A %s\n", name, site(n, 0))
		}
	}
	for i := range dnsServers {
		records, _ := recordsOf(i)
		zone = append(zone, records...)
	}
	_, options := recordsOf(0)
	require.NoError(t, os.WriteFile(filepath.Join(l.files, "options"), []byte(options), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(l.files, "hosts"), hosts, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(l.files, "zone"), zone, 0o600))
	l.startServer(t, 0)
	l.InForce(2)
	l.awaitProxy(t)
	return l
}

func (l *namesLab) startServer(t testing.TB, i int) {
	s := dnsServers[i]
	config, err := os.ReadFile(filepath.Join("testdata", s.name))
	require.NoError(t, err)
	path := filepath.Join(l.files, s.name)
	require.NoError(t, os.WriteFile(path, []byte(strings.ReplaceAll(string(config), "@DIR@", l.files)), 0o600))
	server := exec.Command(s.name, append(strings.Fields(s.args), path)...)
	server.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // dnsmasq forks for each TCP client
	require.NoError(t, l.dns.Netns.Do(server.Start), "make soak-l7 provides the servers")
	t.Cleanup(func() { syscall.Kill(-server.Process.Pid, syscall.SIGKILL); server.Wait() })
	eventually(t, func() error {
		_, err := resolve(l.neighbour, "tcp", at(l.dns, 0, s.port), s.name+".ok.test.", 0)
		return err
	})
}

func (l *namesLab) awaitProxy(t testing.TB) {
	for f := range 2 {
		eventually(t, func() error { _, err := resolve(l.client, "tcp", at(l.dns, f, 53), "n0.other.test.", 0); return err })
	}
}

func (l *namesLab) proxyPID(t testing.TB) (pid int) {
	until(t, "one proxy runs", func() bool {
		pids := append((&proxy.Process{RunDir: filepath.Join(l.Dir(), "run")}).PIDs(), 0)
		pid = pids[0]
		return len(pids) == 2
	})
	return pid
}

// resolve asks once, on a new connection, for the addresses of one family.
func resolve(from *lab.AttachedPod, network string, server netip.AddrPort, name string, family int) ([]netip.Addr, error) {
	c, err := dial(from.Netns, network, server)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return resolveOn(c, name, family)
}

func resolveOn(c net.Conn, name string, family int) (found []netip.Addr, err error) {
	query := new(dns.Msg).SetQuestion(name, []uint16{dns.TypeA, dns.TypeAAAA}[family])
	answer, _, err := (&dns.Client{Timeout: patience}).ExchangeWithConn(query, &dns.Conn{Conn: c})
	if err != nil {
		return nil, err
	}
	for _, r := range answer.Answer {
		if a, err := netip.ParseAddr(dns.Field(r, 1)); err == nil {
			found = append(found, a)
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("no address in the answer: %v", answer)
	}
	return found, nil
}

func (l *namesLab) lookUp(t testing.TB, name string) []netip.Addr {
	t.Helper()
	found, err := resolve(l.client, "udp", at(l.dns, 0, 53), name, 0)
	require.NoError(t, err)
	return found
}

// tryBriefly returns nil unless a connection opens at once.
func tryBriefly(from *lab.AttachedPod, to netip.AddrPort) (c net.Conn) {
	_ = from.Netns.Do(func() (err error) {
		c, err = net.DialTimeout("tcp", to.String(), 100*time.Millisecond)
		return err
	})
	return c
}

// requireOnly checks that a pod reaches exactly these of the three ports of an address.
func requireOnly(t *testing.T, from *lab.AttachedPod, addr netip.Addr, open ...uint16) {
	t.Helper()
	for port := uint16(80); port <= 82; port++ {
		if to := netip.AddrPortFrom(addr, port); len(open) > 0 && open[0] == port {
			require.NoError(t, http1.once(from.Netns, to, "ok"), to)
			open = open[1:]
		} else {
			require.Nil(t, tryBriefly(from, to), "%s is open", to)
		}
	}
}
