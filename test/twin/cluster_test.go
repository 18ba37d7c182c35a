package twin

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/containernetworking/cni/libcni"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/encryption/wireguard"
	"github.com/weirnet/weir/pkg/maps/exitmap"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	debianPlugins = "/usr/lib/cni"
	podCIDRs      = "10.77.0.0/16,fd00:77::/32"
	narrowMTU     = 1300
)

// host is a node, a pod or an outside host. It has the same addresses in all clusters.
type host struct {
	name     string
	addrs    [2]netip.Addr // IPv4, IPv6
	node     int           // on which it runs, from 1; 0: outside
	hostPort uint16        // of a pod
}

func (h host) String() string { return h.name }
func (h host) isPod() bool    { return h.hostPort != 0 }
func (h host) isNode() bool   { return h.node != 0 && !h.isPod() }

func addrs(v4, v6 string, args ...any) [2]netip.Addr {
	return [2]netip.Addr{netip.MustParseAddr(fmt.Sprintf(v4, args...)), netip.MustParseAddr(fmt.Sprintf(v6, args...))}
}

func podPrefixes(node int) (v4, v6 string) {
	return fmt.Sprintf("10.77.%d.0/24", node), fmt.Sprintf("fd00:77:%d::/112", node)
}

var (
	nodes = []host{{"n1", addrs("198.19.0.1", "fd00:19::1"), 1, 0}, {"n2", addrs("198.19.0.2", "fd00:19::2"), 2, 0}}
	pods  = []host{
		{"a1", addrs("10.77.1.10", "fd00:77:1::10"), 1, 9010}, {"b1", addrs("10.77.1.11", "fd00:77:1::11"), 1, 9011},
		{"a2", addrs("10.77.2.10", "fd00:77:2::10"), 2, 9020}, {"b2", addrs("10.77.2.11", "fd00:77:2::11"), 2, 9021},
	}
	outside = host{name: "outside", addrs: addrs("198.18.1.2", "fd00:18:1::2")}
	narrow  = host{name: "narrow", addrs: addrs("198.18.2.2", "fd00:18:2::2")} // the router sends it no more than narrowMTU
	hosts   = slices.Concat(nodes, pods, []host{outside, narrow})
)

// mode is a way to run a cluster.
type mode struct {
	name      string
	kubeProxy apiserver.ProxyMode
	flags     []string // of the agents; nil: plain Linux
}

const (
	noKubeProxy apiserver.ProxyMode = ""
	iptables                        = apiserver.IPTables
)

const (
	encrypted = "--encryption=wireguard"
	shortcut  = "--outside-traffic=shortcut"
	bypass    = "--outside-traffic=bypass"
	chained   = "--chained"
	enforcing = "--chained-mode=enforce"
)

// audits reports whether Weir runs on top of plain Linux, in audit and under a policy that denies everything.
func (m mode) audits() bool { return m.isChained() && m.name != chainedEnforcement.name }

// reference returns the plain Linux that m is compared with. The modes of kube-proxy refuse calls in different ways.
func (m mode) reference() mode {
	if m.kubeProxy == apiserver.NFTables {
		return mode{"linux+nftables", apiserver.NFTables, nil}
	}
	return plainLinux
}

func (m mode) isPlain() bool { return m.flags == nil }

func (m mode) hasKubeProxy() bool { return m.kubeProxy != noKubeProxy }

func (m mode) isChained() bool { return slices.Contains(m.flags, chained) }

var (
	plainLinux = mode{"linux", iptables, nil}
	weirModes  = []mode{
		{"native", noKubeProxy, []string{"--routing=native"}},
		{"tunnel", noKubeProxy, []string{"--routing=vxlan"}},
		{"encryption", noKubeProxy, []string{"--routing=vxlan", encrypted}},
		{"native+kube-proxy", iptables, []string{"--routing=native"}},
		{"tunnel+kube-proxy", iptables, []string{"--routing=vxlan"}},
		{"encryption+kube-proxy", iptables, []string{"--routing=vxlan", encrypted}},
		{"audit", iptables, []string{chained}},
		auditRemoved,
		{"direct", noKubeProxy, []string{"--routing=native", "--lb-forwarding=direct"}},
		{"shortcut", noKubeProxy, []string{"--routing=vxlan", shortcut}},
		{"shortcut+kube-proxy", iptables, []string{"--routing=native", shortcut}},
		{"bypass", noKubeProxy, []string{"--routing=native", bypass}},
		{"bypass+tunnel", noKubeProxy, []string{"--routing=vxlan", bypass}},
		{"native+nftables", apiserver.NFTables, []string{"--routing=native"}},
		{"tunnel+legacy", apiserver.IPTablesLegacy, []string{"--routing=vxlan"}},
		behindFirewall,
	}
	// The nodes of this mode have a rule that could drop the packets of pods, so all of them pass the stack.
	behindFirewall = mode{"firewall", iptables, []string{"--routing=vxlan"}}
	// The agents of this mode go after the first phase, without their cleanup.
	auditRemoved       = mode{"audit-removed", iptables, []string{chained}}
	chainedEnforcement = mode{"chained-enforcement", iptables, []string{chained, enforcing}}
)

// cluster is a router with two nodes on its bridge and two outside hosts behind it.
type cluster struct {
	mode
	t             *testing.T
	api           *apiserver.Server
	dir, bpfRoot  string
	bin           string // the folder of agent and plugin
	agents        []*apiserver.Process
	kubeProxies   []*apiserver.Process
	removed       bool // the agents do not start
	masqueradeAll bool
	wireGuards    []*apiserver.Process
	namespaces    []string
}

func (c *cluster) netns(name string) lab.Netns { return lab.Netns(filepath.Join(c.dir, "netns", name)) }

func (c *cluster) sh(name, format string, args ...any) string {
	return box.Sh(c.t, c.netns(name), format, args...)
}

func (c *cluster) run(on host, program string, args ...string) *apiserver.Process {
	cmd := exec.Command("nsenter", append([]string{fmt.Sprint("--net=", c.netns(on.name)), program}, args...)...)
	return apiserver.Run(c.t, cmd, filepath.Join(c.dir, on.name+"-"+filepath.Base(program)+".log"))
}

func (c *cluster) start() {
	var err error
	c.dir, err = os.MkdirTemp("/run", "weir-twin-"+c.name+"-") // short: a unix socket's path has 107 bytes
	require.NoError(c.t, err)
	c.t.Cleanup(func() {
		assert.NoError(c.t, os.RemoveAll(c.dir))
		assert.NoError(c.t, os.RemoveAll(c.bpfRoot))
	})
	c.connectHosts()
	for _, n := range nodes {
		box.Forward(c.t, c.api, c.netns(n.name), nil)
		if c.hasKubeProxy() {
			c.startKubeProxy(n)
		}
		if c.name == behindFirewall.name {
			c.sh(n.name, "nft 'table inet admin { chain f { type filter hook forward priority 0; ct state invalid drop; }; }'")
		}
		if c.isPlain() || c.isChained() {
			c.configurePlainNode(n)
		} else if slices.Contains(c.flags, encrypted) && wireguard.ProbeKernel() != nil {
			c.startWireGuardGo(n)
		}
	}
	c.startAgents()
	for _, p := range pods {
		c.attach(p, c.netns(p.name))
	}
	if c.audits() && !c.removed {
		c.denyAll()
	}
	for _, h := range hosts {
		serve(c.t, c.netns(h.name), h)
	}
}

func (c *cluster) startKubeProxy(n host) {
	cmd := c.api.KubeProxy(string(c.netns(n.name)), n.name, c.kubeProxy, "--cluster-cidr="+podCIDRs, fmt.Sprint("--masquerade-all=", c.masqueradeAll))
	c.kubeProxies = append(c.kubeProxies, apiserver.Run(c.t, cmd, filepath.Join(c.dir, n.name+"-kube-proxy.log")))
}

// awaitKubeProxies waits until each has listed the Services, and has tried to write their rules in both families.
func (c *cluster) awaitKubeProxies() {
	synced := regexp.MustCompile(`kubeproxy_sync_proxy_rules_duration_seconds_count{ip_family="IPv[46]"} [1-9]`)
	for i, proxy := range c.kubeProxies {
		proxy.Await(c.t, func() error {
			curl := exec.CommandContext(c.t.Context(), "curl", "--noproxy", "*", "-sS", "--max-time", "10", "127.0.0.1:10249/metrics")
			metrics, err := box.OutputIn(c.netns(nodes[i].name), curl)
			if err == nil && len(synced.FindAllString(metrics, -1)) < 2 {
				return errors.New("kube-proxy has not synced both families")
			}
			return err
		})
	}
}

func (c *cluster) addNetns(name string) {
	ns, err := lab.NewNetns(string(c.netns(name)))
	require.NoError(c.t, err)
	c.t.Cleanup(func() { assert.NoError(c.t, ns.Remove()) })
	c.namespaces = append(c.namespaces, name)

	// Otherwise one scenario's ICMP errors would suppress those of another.
	c.sh(name, `cd /proc/sys/net; echo 0 >ipv4/icmp_ratemask; echo >ipv6/icmp/ratemask; echo 0 >ipv6/icmp/ratelimit; echo 0 >ipv6/conf/default/accept_dad`)
}

func (c *cluster) connectHosts() {
	c.addNetns("router")
	for _, h := range hosts {
		c.addNetns(h.name)
	}
	c.sh("router", `sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
		ip link add lan up address 02:00:00:00:00:fe type bridge mcast_snooping 0
		ip address add 198.19.0.254/24 dev lan; ip address add fd00:19::fe/64 dev lan
		ip route add 100.64.0.0/16 via %s; ip route add 2001:db8:80::/64 via %s`, nodes[0].addrs[0], nodes[0].addrs[1])
	for _, h := range slices.Concat(nodes, []host{outside, narrow}) {
		c.connectToRouter(h)
	}
	for _, a := range narrow.addrs {
		c.sh("router", "ip route add %s dev narrow mtu lock %d", a, narrowMTU)
	}
}

func (c *cluster) connectToRouter(h host) {
	c.sh("router", "ip link add name %s up type veth peer name eth0 netns %s", h, c.netns(h.name))
	gateways := addrs("198.19.0.254", "fd00:19::fe")
	if v4, v6 := podPrefixes(h.node); h.isNode() {
		c.sh("router", "ip link set %s master lan; ip route add %s via %s; ip route add %s via %s", h, v4, h.addrs[0], v6, h.addrs[1])
	} else {
		gateways = [2]netip.Addr{h.addrs[0].Prev(), h.addrs[1].Prev()}
		c.sh("router", "ip address add %s/24 dev %s; ip address add %s/64 dev %[2]s", gateways[0], h, gateways[1])
	}
	c.sh(h.name, `ip link set eth0 up; ip address add %s/24 dev eth0; ip address add %s/64 dev eth0
		ip route add default via %s; ip route add default via %s`, h.addrs[0], h.addrs[1], gateways[0], gateways[1])
}

func (c *cluster) configurePlainNode(n host) {
	other := nodes[2-n.node]
	v4, v6 := podPrefixes(other.node)
	c.sh(n.name, "ip route add %s via %s; ip route add %s via %s", v4, other.addrs[0], v6, other.addrs[1])
	v4, v6, _ = strings.Cut(podCIDRs, ",")
	c.sh(n.name, `nft 'table inet pods { chain out { type nat hook postrouting priority 110;
		ip saddr %s ip daddr != %[1]s masquerade; ip6 saddr %s ip6 daddr != %[2]s masquerade; }; }'`, v4, v6)
	v4, v6 = podPrefixes(n.node)
	c.sh(n.name, "ip route add unreachable %s; ip route add unreachable %s", v4, v6) // or the router would send it back
	dir := filepath.Join(c.dir, n.name, "cni")
	require.NoError(c.t, os.MkdirAll(dir, 0o700))
	require.NoError(c.t, os.WriteFile(filepath.Join(dir, "10-ptp.conflist"), fmt.Appendf(nil, `{"cniVersion": "1.0.0", "name": "plain", "plugins": [
		{"type": "ptp", "capabilities": {"ips": true}, "ipam": {"type": "host-local", "dataDir": %q,
			"ranges": [[{"subnet": %q}], [{"subnet": %q}]], "routes": [{"dst": "0.0.0.0/0"}, {"dst": "::/0"}]}},
		{"type": "portmap", "capabilities": {"portMappings": true}}]}`, dir, v4, v6), 0o600))
}

// startWireGuardGo gives the devices names of their own, because all nodes share the folder of the sockets.
func (c *cluster) startWireGuardGo(n host) {
	for slot := range wireguard.Slots {
		name := wireguard.Name(slot) + "_" + strings.ToLower(rand.Text()[:6])
		socket := "/var/run/wireguard/" + name + ".sock"
		c.t.Cleanup(func() { _ = os.Remove(socket) })
		process := c.run(n, "wireguard-go", "--foreground", name)
		c.wireGuards = append(c.wireGuards, process)
		process.Await(c.t, func() error { _, err := os.Stat(socket); return err })
		c.sh(n.name, "ip link property add dev %s altname %s", name, wireguard.Name(slot))
		c.sh(n.name, "ip link set %s txqueuelen 20000", name)
	}
}

// enlargeWireGuardBuffers keeps a long transfer from pushing another scenario's datagram out while wireguard-go waits for a CPU.
func (c *cluster) enlargeWireGuardBuffers() {
	for _, process := range c.wireGuards {
		require.NoError(c.t, box.EnlargeSockets(process.Pid()))
	}
}

func (c *cluster) socket(n host) string { return filepath.Join(c.dir, n.name, "run", "weir.sock") }

// startAgents uses the settings of the chart, but no shared store: the clusters would write the same objects.
func (c *cluster) startAgents() {
	if c.isPlain() || c.removed {
		return
	}
	for _, n := range nodes {
		c.agents = append(c.agents, c.run(n, filepath.Join(c.bin, "weir-agent"), c.agentFlags(n)...))
	}
	for i, agent := range c.agents {
		agent.Await(c.t, func() error { return box.WaitReady(c.socket(nodes[i])) })
	}
}

func (c *cluster) agentFlags(n host) []string {
	dir := filepath.Join(c.dir, n.name)
	flags := append([]string{"--node-name=" + n.name, "--run-dir=" + dir + "/run", "--data-dir=" + dir + "/data", "--cni-conf-dir=" + dir + "/cni",
		"--bpf-root=" + filepath.Join(c.bpfRoot, n.name), "--kubeconfig=" + c.api.Admin, "--service-cidrs=" + apiserver.ServiceCIDRs}, c.flags...)
	switch {
	case c.isChained():
		return append(flags, "--chained-netns-dirs="+filepath.Join(c.dir, "netns"))
	case c.hasKubeProxy():
		flags = append(flags, "--cni-portmap")
	default:
		flags = append(flags, "--kube-proxy-replacement=full")
	}
	if slices.Contains(flags, encrypted) {
		flags = append(flags, "--pod-cidrs="+podCIDRs, "--public-key-dir="+filepath.Join(c.dir, "keys"))
	}
	return append(flags, "--ipam=kubernetes", "--masquerade=nftables", "--node-probe=1m")
}

// requireOutsideTraffic keeps a mode from passing only because its nodes have kept to the stack.
func (c *cluster) requireOutsideTraffic() {
	wanted := slices.Contains(c.flags, shortcut) || slices.Contains(c.flags, bypass)
	for _, n := range nodes {
		inUse := exitmap.InUse(bpf.Root{Path: filepath.Join(c.bpfRoot, n.name)})
		require.Equal(c.t, wanted, inUse, "%s: outside traffic leaves the stack of %s", c.name, n)
	}
}

func (c *cluster) killAgents() {
	for _, agent := range c.agents {
		agent.Kill()
	}
	c.agents = nil
}

// attach plays the container runtime.
func (c *cluster) attach(p host, netns lab.Netns) {
	n := nodes[p.node-1]
	var files []string
	await(c.t, "the CNI configuration", func() (err error) {
		if files, err = libcni.ConfFiles(filepath.Join(c.dir, n.name, "cni"), []string{".conflist"}); len(files) == 0 {
			return os.ErrNotExist
		}
		return err
	})
	list, err := libcni.ConfListFromFile(files[0])
	require.NoError(c.t, err)
	var mappings []map[string]any
	for _, protocol := range []string{"tcp", "udp"} {
		mappings = append(mappings, map[string]any{"hostPort": p.hostPort, "containerPort": serverPort, "protocol": protocol})
	}
	require.NoError(c.t, c.netns(n.name).Do(func() error {
		_, err := libcni.NewCNIConfigWithCacheDir([]string{c.bin, debianPlugins}, c.dir, nil).AddNetworkList(c.t.Context(), list, &libcni.RuntimeConf{
			ContainerID: p.name, NetNS: string(netns), IfName: "eth0",
			Args:           [][2]string{{"IgnoreUnknown", "1"}, {"K8S_POD_NAMESPACE", "default"}, {"K8S_POD_NAME", p.name}},
			CapabilityArgs: map[string]any{"ips": p.addrs, "portMappings": mappings},
		})
		return err
	}), "%s: pod %s", c.name, p)
}

// forgetPathMTUs keeps an ICMP error of an earlier round from hiding a lost one.
func (c *cluster) forgetPathMTUs() {
	for _, name := range c.namespaces {
		c.sh(name, "ip -4 route flush cache; timeout 1 ip -6 route flush cache || true") // ip spins for 30 s on an entry that it cannot delete
	}
}
