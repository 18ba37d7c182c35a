package services

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/service/lbconfig"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const apiCilium = "/apis/cilium.io/v2/cilium"

var onLink = addrs("198.19.0.80", "fd00:198:19::80") // the first of the page's pool for L2

// speakerSite is some nodes with speakers, an operator, and the objects of docs/load-balancers.md.
type speakerSite struct {
	*kubeSite
	top       *testing.T // which the processes last for
	dir       string     // of logs and secrets
	nodes     []end
	processes map[string]*apiserver.Process // a speaker has the name of its node
	faults    int                           // so far
}

func startSpeakerSite(t *testing.T, env *testutils.Env, flags ...string) *speakerSite {
	return startSpeakerSiteOf(t, env, 2, flags...)
}

func startSpeakerSiteOf(t *testing.T, env *testutils.Env, nodes int, flags ...string) *speakerSite {
	k := &speakerSite{kubeSite: &kubeSite{site: startSiteOf(t, env, nodes, "native")}, top: t, dir: t.TempDir(), processes: map[string]*apiserver.Process{}}
	for i, spec := range lab.NodeSpecs(nodes) {
		k.nodes = append(k.nodes, end{name: spec.Name, node: spec.Name, ns: k.Boxes[i].Node(), addrs: spec.Uplink})
	}
	t.Cleanup(func() {
		for name := range k.processes {
			if t.Failed() {
				t.Log(apiserver.Tail(filepath.Join(k.dir, name+".log")))
			}
		}
	})
	box.Sh(k, k.Node(), "ip route del 192.0.2.80/31; ip route del 2001:db8:80::/64")
	for _, family := range []string{"ipv4", "ipv6"} { // by addresses, protocol and ports
		box.Sh(k, k.Node(), "cd /proc/sys/net/%s; echo 0x37 >fib_multipath_hash_fields; echo 3 >fib_multipath_hash_policy", family)
	}
	k.startAPIServer()
	k.startOperator(k.api.Admin)
	k.restartAll(append(flags, "--kubeconfig="+k.api.Admin, "--speaker", "--policy-check=10s", "--node-check=3s")...)
	k.awaitText("CiliumBGPAdvertisementList", func() string { // the last CRD
		_, answer := k.api.Do(http.MethodGet, apiCilium+"bgpadvertisements", "")
		return answer
	})
	for _, block := range pageBlocks(t, speakerPage, "yaml test=TestSpeaker") {
		for text := range strings.SplitSeq(block, "---\n") {
			words := strings.Fields(text) // apiVersion: VERSION kind: KIND
			kind := slices.IndexFunc(lbconfig.Kinds, func(k lbconfig.Kind) bool { return k.Name == words[3] })
			k.request(http.MethodPost, "/apis/"+words[1]+"/"+lbconfig.Kinds[kind].Resource, "%s", text)
		}
	}
	k.writeFile("key", "the key of the test's speakers")
	return k
}

func (k *speakerSite) writeFile(name, text string) string {
	path := filepath.Join(k.dir, name)
	require.NoError(k, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(k, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (k *speakerSite) log(name string) string {
	text, err := os.ReadFile(filepath.Join(k.dir, name+".log"))
	require.NoError(k, err)
	return string(text)
}

// run kills the former process of that name.
func (k *speakerSite) run(name string, ns lab.Netns, command ...string) {
	if former := k.processes[name]; former != nil {
		former.Kill()
	}
	k.processes[name] = box.Daemon(k.top, ns, filepath.Join(k.dir, name+".log"), command[0], command[1:]...)
}

func (k *speakerSite) terminate(name string) {
	pid := k.processes[name].Pid()
	require.NoError(k, syscall.Kill(pid, syscall.SIGTERM))
	k.until(name+" has ended", func() bool { return syscall.Kill(pid, 0) != nil })
}

func (k *speakerSite) startOperator(kubeconfig string) {
	k.run("operator", k.Node(), box.Binary(k, "weir-operator"), "--kubeconfig="+kubeconfig, "--load-balancer", "--leader-elect=false", "--webhook-addr=", "--health-addr=")
}

func (k *speakerSite) speakerDir(node int) string {
	return filepath.Join(filepath.Dir(k.Boxes[node].Socket()), "speaker")
}

func (k *speakerSite) startSpeakers(nodes ...int) {
	for _, i := range nodes {
		k.startSpeaker(i, box.Binary(k, "weir-speaker"))
	}
}

func (k *speakerSite) startSpeaker(node int, program string) {
	n := k.nodes[node]
	k.run(n.name, n.ns, program, "--kubeconfig="+k.api.Admin, "--node-name="+n.name,
		"--dir="+k.speakerDir(node), "--gossip-key-file="+filepath.Join(k.dir, "key"), "--bgp-secrets-dir="+k.dir)
}

// startBIRD gives the router a session with one family's address of each node. It logs each change of a route.
func (k *speakerSite) startBIRD(family int, options string) {
	config := routerConfig + "log stderr all;\n"
	for _, n := range k.nodes {
		config += fmt.Sprintf("protocol bgp %s { neighbor %s as 64513; passive; direct; error wait time 1, 1; debug {routes, events, packets}; %s }\n", n.name, n.addrs[family], options)
	}
	k.run("bird", k.Node(), apiserver.Program("bird"), "-f", "-c", k.writeFile("bird.conf", config), "-s", filepath.Join(k.dir, "ctl"))
}

const (
	birdIPv4 = "local as 64512; ipv4 { import all; export none; };"
	birdBoth = birdIPv4 + "ipv6 { import all; export none; };"
)

// expose creates a Service that is named after its way, l2 or bgp.
func (k *speakerSite) expose(way string, backend end, port int) {
	for i, family := range []string{"4", "6"} {
		k.request(http.MethodPost, apiSlices, "{metadata: {name: %s-%s, labels: {kubernetes.io/service-name: %[1]s}}, addressType: IPv%s, endpoints: [{addresses: [%q], nodeName: %s}], %s}",
			way, family, backend.addrs[i], backend.node, fmt.Sprintf(twoPorts, port, ""))
	}
	k.request(http.MethodPost, apiServices, "{metadata: {name: %s, labels: {announce: %[1]s}}, spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack, %s}}",
		way, fmt.Sprintf(twoPorts, servicePort, ""))
}

func (k *speakerSite) getService(name string) (s lbconfig.Service) {
	require.NoError(k, json.Unmarshal([]byte(k.request(http.MethodGet, apiServices+"/"+name, "")), &s))
	return s
}

func (k *speakerSite) awaitText(pattern string, get func() string) {
	k.Helper()
	var text string
	box.Soon(6*patience, 100*time.Millisecond, func() bool {
		text = get()
		return regexp.MustCompile(pattern).MatchString(text)
	})
	require.Regexp(k, pattern, text)
}

func (k *speakerSite) awaitObject(path, pattern string) {
	k.Helper()
	k.awaitText(pattern, func() string { return k.request(http.MethodGet, path, "") })
}

func (k *speakerSite) awaitWeir(node int, command, pattern string) {
	k.Helper()
	k.awaitText(pattern, func() string { return k.weir(node, command) })
}

func (k *speakerSite) awaitAnswers(to pair, backend end) {
	k.Helper()
	for _, w := range ways(k.client, to, servicePort) {
		k.until(w.String(), func() bool { r, _ := w.ask("hello", 2*silence); return r.name == backend.name })
	}
}

func (k *speakerSite) device(ns lab.Netns, name string) (device *net.Interface) {
	require.NoError(k, ns.Do(func() (err error) { device, err = net.InterfaceByName(name); return err }))
	return device
}

func (k *speakerSite) mac(node int) string {
	return k.device(k.nodes[node].ns, "eth0").HardwareAddr.String()
}

// answering returns the nodes that reply to one ARP probe of the router, which does not change its table.
func (k *speakerSite) answering(a netip.Addr) []int { return k.answeringOn("fabric", "eth0", a) }

// answeringOn is answering for the link between a bridge of the router and a device of each node.
func (k *speakerSite) answeringOn(bridge, device string, a netip.Addr) []int {
	return k.probeARP(bridge, device, a, 2*silence)
}

// requireOnlyAnswering requires that a node replies to each of several probes, and that no other does.
func (k *speakerSite) requireOnlyAnswering(node int) {
	k.Helper()
	for range 5 {
		require.Equal(k, []int{node}, k.probeARP("fabric", "eth0", onLink[0], patience))
	}
}

// probeARP waits up to limit for the first reply, and briefly for each further one.
func (k *speakerSite) probeARP(bridge, device string, a netip.Addr, limit time.Duration) (nodes []int) {
	fabric := k.device(k.Node(), bridge)
	var conn *packet.Conn
	require.NoError(k, k.Node().Do(func() (err error) {
		conn, err = packet.Listen(fabric, packet.Datagram, syscall.ETH_P_ARP, nil)
		return err
	}))
	defer func() { _ = conn.Close() }()
	var macs []string
	for _, n := range k.nodes {
		macs = append(macs, k.device(n.ns, device).HardwareAddr.String())
	}
	_, err := conn.WriteTo(slices.Concat([]byte{0, 1, 8, 0, 6, 4, 0, 1}, fabric.HardwareAddr, make([]byte, 10), a.AsSlice()), &packet.Addr{HardwareAddr: slices.Repeat([]byte{0xff}, 6)})
	require.NoError(k, err)
	require.NoError(k, conn.SetReadDeadline(time.Now().Add(limit)))
	reply := make([]byte, 64)
	for _, from, err := conn.ReadFrom(reply); err == nil; _, from, err = conn.ReadFrom(reply) {
		if slices.Equal(reply[14:24], slices.Concat(a.AsSlice(), fabric.HardwareAddr)) {
			nodes = append(nodes, slices.Index(macs, from.String()))
			require.NoError(k, conn.SetReadDeadline(time.Now().Add(2*silence)))
		}
	}
	slices.Sort(nodes)
	return nodes
}

func (k *speakerSite) awaitAnswering(nodes ...int) {
	k.Helper()
	k.awaitText(fmt.Sprintf(`^\Q%v\E$`, nodes), func() string { return fmt.Sprint(k.answering(onLink[0])) })
}

// awaitNeighbor waits until the router has a node's MAC. It sends nothing, so only an announcement can cause that.
func (k *speakerSite) awaitNeighbor(node int, addrs ...netip.Addr) {
	k.Helper()
	for _, a := range addrs {
		k.awaitText(k.mac(node), func() string { return box.Sh(k, k.Node(), "ip neighbour show %s", a) })
	}
}

// drop makes the switch drop some frames.
func (k *speakerSite) drop(match string) (mend func()) {
	k.faults++
	table := fmt.Sprint("table bridge fault", k.faults)
	for _, hook := range []string{"prerouting", "postrouting"} { // the router's own frames pass only the second
		box.Sh(k, k.Node(), "nft '%s { chain %s { type filter hook %[2]s priority 0; %s drop; }; }'", table, hook, match)
	}
	return func() { box.Sh(k, k.Node(), "nft delete %s", table) }
}
