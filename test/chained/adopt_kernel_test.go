package chained

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

// runningPolicy lets the client reach port 8080 of the server and of the outside host, and HTTP on port 8081. Nothing else is allowed in shop.
const runningPolicy = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: shop, name: isolate},
  spec: {podSelector: {}, policyTypes: [Ingress, Egress]}}
---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {namespace: shop, name: client}, spec: {endpointSelector: {matchLabels: {app: client}},
  egress: [{toEndpoints: [{matchLabels: {app: server}}], toPorts: [{ports: [{port: "8080"}, {port: "8081"}, {port: "40000"}]}]},
    {toCIDR: [203.0.113.10/32, "2001:db8:1::10/128"], toPorts: [{ports: [{port: "8080"}]}]}]}}
---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {namespace: shop, name: server}, spec: {endpointSelector: {matchLabels: {app: server}},
  ingress: [{fromEndpoints: [{matchLabels: {app: client}}], toPorts: [{ports: [{port: "8080"}, {port: "40000"}]},
    {ports: [{port: "8081", protocol: TCP}], rules: {http: [{method: GET}]}}]}]}}
`

// runningNode has pods and Services, but no Weir yet.
type runningNode struct {
	*node
	client, server        *pod
	inside, beyond, web   *streamServer // ports 8080 of the server and of the outside host, and 8081 of the server
	serverIPs, outsideIPs []netip.Addr  // of their Services
	untracked             []stream      // older than netfilter's conntrack
}

func startWithoutWeir(t *testing.T, kind network) *runningNode {
	t.Helper()
	n := &runningNode{node: startNode(t, kind)}
	n.stop()
	n.cleanUp()
	n.client, n.server = n.connect("shop", "client", "app=client"), n.connect("shop", "server", "app=server")
	n.inside, n.beyond, n.web = listenIn(t, n.server, 8080), listenIn(t, n.outside, 8080), listenIn(t, n.server, 8081)
	n.untracked = n.inside.open(n.client.Netns, n.server.Addrs, 8080)
	n.imitateKubeProxy()
	n.serverIPs, n.outsideIPs = n.expose(1, n.server), n.expose(2, n.outside)
	n.Write("policy.yaml", runningPolicy)
	return n
}

// openAllowed opens a connection of each kind.
func (n *runningNode) openAllowed() []stream {
	return slices.Concat(
		n.inside.open(n.client.Netns, n.server.Addrs, 8080), n.inside.open(n.client.Netns, n.serverIPs, 80),
		n.beyond.open(n.client.Netns, n.outside.Addrs, 8080), n.beyond.open(n.client.Netns, n.outsideIPs, 80),
		n.inside.open(n.server.Netns, n.serverIPs, 80), n.inside.open(n.Node(), n.server.Addrs, 8080))
}

func (n *runningNode) startLoad() *background {
	load := &background{t: n.t}
	load.keepBusy(n.openAllowed())
	load.keepOpening(n.inside, n.client, n.server.Addrs, 8080)
	load.keepOpening(n.inside, n.client, n.serverIPs, 80)
	load.keepOpening(n.beyond, n.client, n.outsideIPs, 80)
	return load
}

func (n *node) runWeir(args ...string) (output string, code int) {
	return n.Weir(n.t, args...)
}

// checkEnforcement runs the command, and returns its exit code and a line for each result.
func (n *node) checkEnforcement(args ...string) (code int, lines []string) {
	n.t.Helper()
	out, code := n.runWeir(append([]string{"check", "enforcement", "-o=json"}, args...)...)
	var all []gen.Disruption
	require.NoError(n.t, json.NewDecoder(strings.NewReader(out)).Decode(&all), "%s", out) // the coverage follows on the standard error
	for _, d := range all {
		lines = append(lines, fmt.Sprintf("%s: %s at %s: %d of %s to %s:%d", d.Namespace, d.Effect, d.At, d.Connections, d.From, d.To, d.Port))
	}
	return code, lines
}

func TestKubeProxyChoosesNoNewBackendForAnEnforcedPod(t *testing.T) {
	n := startWithoutWeir(t, routed)
	n.start()
	openFlows := func(service []netip.Addr, backend *pod, seconds int) []stream {
		n.sh("sysctl net.netfilter.nf_conntrack_udp_timeout=%d net.netfilter.nf_conntrack_udp_timeout_stream=%[1]d", seconds)
		return datagramFlows(t, n.client, service, 80, backend, 8080)
	}
	remembered := openFlows(n.serverIPs, n.server, 120)
	forgotten := openFlows(n.outsideIPs, n.outside, 8)
	expiry := time.After(9 * time.Second)

	n.restart("--chained-mode=enforce")
	for i, ip := range []string{"ip", "ip6"} {
		denied := netip.AddrPortFrom(n.outside.Addrs[i], deniedPort)
		n.sh("nft 'insert rule inet kube services %s daddr %s udp dport 80 dnat %[1]s to %[3]s'", ip, n.outsideIPs[i], denied)
	}
	<-expiry

	for _, flow := range slices.Concat(remembered, forgotten) {
		require.NoError(t, passByte(flow.client, flow.server, streamPatience), flow.String())
		require.NoError(t, flow.exchange())
	}
}

func TestAdoptedConnectionsGoOnUnlessEnforcementDeniesThem(t *testing.T) {
	n := startWithoutWeir(t, bridge)
	stranger := n.connect("other", "stranger", "app=stranger")
	once := listenIn(t, n.server, 40000)
	idle := slices.Concat(n.untracked, n.openAllowed(), once.open(n.client.Netns, n.server.Addrs, 40000))
	require.NoError(t, once.listener.Close())
	denied := slices.Concat(
		n.inside.open(stranger.Netns, n.server.Addrs, 8080), n.inside.open(stranger.Netns, n.serverIPs, 80),
		n.inside.open(n.outside.Netns, n.serverIPs, 80), n.beyond.open(n.server.Netns, n.outsideIPs, 80))
	web := n.web.open(n.client.Netns, n.server.Addrs, 8081)
	load := n.startLoad()
	load.keepBusy(datagramFlows(t, n.client, n.serverIPs, 80, n.server, 8080))

	n.start("--chained-audit-proxy")
	idle = append(idle, n.openAllowed()...)
	code, report := n.checkEnforcement()
	require.ElementsMatch(t, []string{
		"shop: cut at enforcement: 4 of other/stranger to shop/server:8080",
		"shop: cut at enforcement: 2 of world to shop/server:8080",
		"shop: cut at enforcement: 1 of shop/server to 203.0.113.10:8080",
		"shop: cut at enforcement: 1 of shop/server to 2001:db8:1::10:8080",
		"shop: reset at enforcement: 2 of shop/client to shop/server:8081",
	}, report)
	require.Equal(t, 1, code)
	code, report = n.checkEnforcement("-n", "other")
	require.Empty(t, report)
	require.Zero(t, code)
	allClear, _ := n.runWeir("check", "enforcement", "-n", "other")
	require.Contains(t, allClear, "\nwarning: other namespaces would cut calls: shop (other/stranger -> shop/server 8080/TCP)")
	allClear, _ = n.runWeir("check", "enforcement", "-n", "other", "-o", "wide")
	require.Contains(t, allClear, ", by the policies of namespace other\nwarning: the policies of namespace shop would cut other/stranger -> shop/server 8080/TCP")
	out, code := n.runWeir("check", "enforcement", "-n", "shpo")
	require.Equal(t, 2, code, out)
	exchangeAll(t, slices.Concat(denied, web))

	n.restart("--chained-enforce-namespaces=shop,shpo")
	out, _ = n.runWeir("status")
	require.Contains(t, out, "the enforced namespace shpo does not exist")
	require.NotContains(t, out, "namespace shop does not")
	exchangeAll(t, idle)
	load.stop()
	for _, s := range denied {
		require.ErrorIs(t, passByte(s.server, s.client, 50*time.Millisecond), os.ErrDeadlineExceeded, s.String())
		require.ErrorIs(t, passByte(s.client, s.server, 50*time.Millisecond), os.ErrDeadlineExceeded, s.String())
	}
	for _, s := range web {
		require.ErrorIs(t, s.exchange(), syscall.ECONNRESET)
	}

	// A rule for the Service's port would mend nothing.
	var denials []string
	n.Eventually("the denials are recorded", func() bool {
		_, lines := n.History(t)
		denials = slices.DeleteFunc(lines, func(line string) bool { return !strings.Contains(line, " denied") })
		return slices.ContainsFunc(denials, func(line string) bool { return strings.HasPrefix(line, "shop/server > world") })
	})
	for _, line := range denials {
		require.Contains(t, line, ":8080 ", "a denial names the backend's port")
	}
}

// warningAbout returns the text of a warning about a pod; empty: there is none.
func (n *node) warningAbout(code string, p *pod) string {
	status, err := n.Agent.Status(n.t.Context())
	require.NoError(n.t, err)
	for _, c := range status.Components {
		if c.Name == code && c.Subject == p.Namespace+"/"+p.Name {
			return c.Message
		}
	}
	return ""
}

func TestAdoptionNamesLateAmbiguousAndUnsupportedPods(t *testing.T) {
	n := startNode(t, ptp, "--chained-mode=enforce")
	n.Write("policy.yaml", runningPolicy)
	awaitWarning := func(code string, p *pod, text string) {
		t.Helper()
		n.Eventually(code+": "+text, func() bool { return strings.Contains(n.warningAbout(code, p), text) })
	}
	reachable := func(p *pod) bool {
		return n.Try(n.outside.Netns, outsideAddrs[0], p.Addrs[0], lab.Port{Proto: types.ProtoTCP, Port: 80}) == nil
	}

	macvlan := n.newPod("shop", "macvlan", "app=a")
	n.sh("ip link add link out0 name eth0 netns %s type macvlan", macvlan.Netns)
	box.Sh(t, macvlan.Netns, "ip address add %s dev eth0", macvlan.Addrs[0])
	n.writePod(macvlan, true)
	awaitWarning("pod-unmanaged", macvlan, "eth0 (macvlan)")

	late, former := n.newPod("shop", "late", "app=b"), n.newPod("shop", "former", "app=c")
	former.Addrs = late.Addrs
	n.writePod(former, true)
	n.writePod(late, true)
	n.Settle()
	n.plug(late)
	n.Serve(late.Netns, lab.Port{Proto: types.ProtoTCP, Port: 80})
	awaitWarning("pod-unmanaged", late, "pod shop/former also claims")
	require.True(t, reachable(late))
	require.Empty(t, n.linksWithPrograms())

	// The pod of another node on this kernel has the same address, and its veth has the same indexes.
	otherNode := n.newPod("shop", "other-node", "app=d")
	box.Sh(t, otherNode.Netns, "ip link add veth index %s type veth peer name eth0 index %s netns %s",
		linkIndex(t, n.Node(), late.HostLink), linkIndex(t, late.Netns, "eth0"), former.Netns)
	box.Sh(t, former.Netns, "ip address add %s dev eth0", late.Addrs[0])

	n.writePod(late, false)
	awaitWarning("pod-without-add", former, "started without a call of weir-cni")
	n.writePod(former, false)
	n.writePod(late, true)
	awaitWarning("pod-without-add", late, "started without a call of weir-cni")
	n.Eventually("the pod is enforced", func() bool { return !reachable(late) })
	require.Empty(t, n.warningAbout("pod-unmanaged", late))

	n.unplug(late)
	n.Eventually("the warning goes with the link", func() bool { return n.warningAbout("pod-without-add", late) == "" })
	n.plug(late)
	awaitWarning("pod-without-add", late, "started without a call of weir-cni")
}

func linkIndex(t *testing.T, ns lab.Netns, name string) string {
	t.Helper()
	index, _, _ := strings.Cut(box.Sh(t, ns, "ip link show %s", name), ":")
	return index
}
