package services

import (
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// The real kube-proxy runs on n1, and with the tunnel also on n2. Nodes and Services are in the API server, pods and policies in the folder.
func TestOutsideClientsOfKubeProxy(t *testing.T) {
	env := testutils.Kernel(t, slices.Concat(apiserver.Needs("kube-proxy", "iptables"), tools, []testutils.Need{testutils.Tool("ping")})...)
	k := &kubeSite{site: startSite(t, env, "native", "--kube-proxy-replacement=pods", "--socket-lb=false", "--announce-table=179")}
	k.startAPIServer()
	proxy := apiserver.Run(t, k.api.KubeProxy(string(k.n1.ns), "n1", apiserver.IPTables), filepath.Join(t.TempDir(), "kube-proxy.log"))
	defer proxy.Kill()
	run := func(name string, check func()) {
		t.Run(name, func(t *testing.T) { k.T = t; check() })
		k.T = t
	}

	k.restartAll("--kubeconfig=" + k.api.Admin)
	run("unserved ports of a routed address do not loop", func() {
		k.expose(k.far)
		k.site.await(k.allKinds(k.client), k.far, forwarded)
		k.noLoopBesideKubeProxy()
	})
	run("a client gains no right at a pod of another node", func() { k.clientIsWorld(k.far); k.addressIsHidden(k.far) })
	run("nor at a pod of this node", func() { k.clientIsWorld(k.near); k.addressIsHidden(k.near) })
	run("a client learns the MTU that the node has learned", k.learnedMTU)

	second := apiserver.Run(t, k.api.KubeProxy(string(k.n2.ns), "n2", apiserver.NFTables), filepath.Join(t.TempDir(), "kube-proxy.log"))
	defer second.Kill()
	k.restartAll("--routing=vxlan")
	run("nor through the tunnel", func() { k.clientIsWorld(k.far) })
	run("a client learns the MTU that the node has learned for the tunnel", k.learnedMTU)
	run("with the tunnel, rules by address see the client on any node", func() {
		k.enforce("ingress: [{fromEntities: [world]}]")
		k.until("the second kube-proxy has the Service", func() bool {
			return !slices.ContainsFunc(ways(k.client, k.n2.addrs, nodePort), func(w way) bool { _, err := w.ask("hello", silence); return err != nil })
		})
		k.rulesByAddress(k.far)
	})
	run("a source port takes no verdict to its next client", k.reusedSourcePort)
	run("nodes and the API server get no rights that way", func() { k.noLentRights(k.far) })
	run("a host port sees the calling pod beside foreign masquerading", k.hostPortKeepsTheSource)
	run("announcements follow the API server, and stay without it", k.announcements)
}

// hostPortKeepsTheSource lets a pod call its own node, which leads the call to the pod of the other node, as portmap would to a local one.
func (k *kubeSite) hostPortKeepsTheSource() {
	const hostPort, privilegedPort = 30999, 700
	k.enforce("ingress: [{fromEntities: [all]}]")
	box.Sh(k, k.n1.ns, `nft 'table inet admin { chain post { type nat hook postrouting priority 100; ct status dnat masquerade; }
	  chain pre { type nat hook prerouting priority -100; meta l4proto { tcp, udp } th dport %d dnat ip to %s; meta l4proto { tcp, udp } th dport %[1]d dnat ip6 to %[3]s; }; }'`,
		hostPort, netip.AddrPortFrom(k.far.addrs[0], targetPort), netip.AddrPortFrom(k.far.addrs[1], targetPort))
	defer box.Sh(k, k.n1.ns, "nft delete table inet admin")

	for _, w := range ways(k.near, k.n1.addrs, hostPort) {
		for _, w.port = range []uint16{0, privilegedPort} {
			require.Equal(k, k.near.addrs[w.family], k.ask(w).seen, "%s from port %d", w, w.port)
		}
	}
}

// startAPIServer starts one on the router, and moves the Nodes there.
func (k *kubeSite) startAPIServer() {
	k.node, k.api = k.Boxes[0], apiserver.Start(k.T, apiserver.Options{Netns: string(k.Node()), Addr: router[0]})
	for _, n := range lab.NodeSpecs(len(k.Boxes)) {
		k.request(http.MethodPost, apiNodes, "%s", box.NodeYAML(n))
	}
	k.node.Remove(lab.NodesFile)
}

// moveBackend makes a pod the only backend of the present Service.
func (k *kubeSite) moveBackend(to end) {
	for i, family := range []string{"-4", "-6"} {
		k.request(http.MethodPatch, apiSlices+"/"+k.name+family, "endpoints: [{addresses: [%q], nodeName: %s}]", to.addrs[i], to.node)
	}
}

// labelNode sets the label that excludes a node from load balancers; null removes it.
func (k *kubeSite) labelNode(name, value string) {
	k.request(http.MethodPatch, apiNodes+"/"+name, "metadata: {labels: {node.kubernetes.io/exclude-from-external-load-balancers: %s}}", value)
}

func (k *kubeSite) announcements() {
	k.awaitAnnounced(k.n1, balancer)
	k.labelNode("n1", `""`)
	k.awaitAnnounced(k.n1, nil)
	k.labelNode("n1", "null")
	k.awaitAnnounced(k.n1, balancer)

	k.moveBackend(k.near)
	k.request(http.MethodPatch, apiServices+"/"+k.name, "spec: {%s}", localPolicy)
	k.awaitAnnounced(k.n2, nil)
	k.request(http.MethodPatch, apiServices+"/"+k.name+"/status", "status: {loadBalancer: {ingress: [{ip: %q}, {ip: %q, ipMode: Proxy}]}}", balancer[0], balancer[1])
	k.awaitAnnounced(k.n1, balancer[:1])

	k.api.Stop()
	require.NoError(k, k.node.KillAgent())
	require.NoError(k, k.node.StartAgent())
	k.until("the agent misses the server", func() bool { return strings.Contains(k.weir(0, "status"), "kubernetes-away") })
	k.awaitAnnounced(k.n1, balancer[:1])
}

func (k *kubeSite) restartAll(flags ...string) {
	for _, k.node = range slices.Backward(k.Boxes) {
		k.restart(flags...)
	}
}

// expose creates a Service with a node port, a load balancer and an external IP.
func (k *kubeSite) expose(backend end) {
	k.create(fmt.Sprintf("externalIPs: [%q, %q]", external[0], external[1]), backend.addrs)
	k.request(http.MethodPatch, apiServices+"/"+k.name+"/status", "status: {loadBalancer: {ingress: [{ip: %q}, {ip: %q}]}}", balancer[0], balancer[1])
}

func (k *kubeSite) noLoopBesideKubeProxy() {
	k.until("the table has the addresses", func() bool {
		return strings.Contains(box.Sh(k, k.n1.ns, "nft list table inet weir"), balancer[1].String())
	})
	k.requireNoLoop()
	k.requireOwnersAnswer()
}

func (k *kubeSite) clientIsWorld(backend end) {
	admit := func(rule string) {
		k.node.Write("policy.yaml", "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p, namespace: x}, spec: {endpointSelector: {}, ingress: ["+rule+"]}}")
		k.InForce(1)
	}
	status := func() string { return k.weir(slices.Index([]string{"n1", "n2"}, backend.node), "status") }
	k.expose(backend)
	admit("{fromEntities: [world]}")
	k.site.await(k.allKinds(k.client), backend, forwarded)
	require.NotContains(k, status(), "forwarded-clients")

	const ownNamespaceAndNodes = "{fromEndpoints: [{}]}, {fromEntities: [remote-node, kube-apiserver]}" // as "suggest --per-namespace" writes them
	for _, rules := range []string{ownNamespaceAndNodes, "{fromEntities: [cluster]}"} {
		admit(rules)
		k.unanswered(k.allKinds(k.client))
		for _, w := range ways(k.n1, k.n1.addrs, nodePort) {
			require.Equal(k, backend.name, k.ask(w).name, "%s still admits the node itself", rules)
		}
	}
}

// learnedMTU narrows n1's route to the far pod as "packet too big" would, and sends a long line by the node port.
func (k *kubeSite) learnedMTU() {
	k.enforce("ingress: [{fromEntities: [world]}]")
	k.expose(k.far)
	k.site.await(k.allKinds(k.client), k.far, forwarded)
	box.Sh(k, k.n1.ns, "ip -6 route add %s $(ip -6 route get %[1]s | grep -o 'via [^ ]* dev [^ ]*') mtu 1300", k.far.addrs[1])
	defer box.Sh(k, k.n1.ns, "ip -6 route del %s", k.far.addrs[1])
	defer box.Sh(k, k.client.ns, "ip -6 route flush cache")

	w := way{from: k.client, network: "tcp", family: 1, to: netip.AddrPortFrom(k.n1.addrs[1], nodePort)}
	_, err := w.ask(strings.Repeat("x", 4000), patience)
	require.NoError(k, err)
}

// addressIsHidden requires that a block neither admits the client by the address that it gets, nor goes without a warning.
func (k *kubeSite) addressIsHidden(backend end) {
	k.node.Write("policy.yaml", `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p, namespace: x}, spec: {podSelector: {},
  ingress: [{from: [{ipBlock: {cidr: 10.0.0.0/8}}, {ipBlock: {cidr: 198.18.0.0/15}}, {ipBlock: {cidr: "fd00::/8"}}]}]}}`)
	k.InForce(1)
	k.unanswered(k.allKinds(k.client))
	k.until("status names the Service", func() bool {
		return strings.Contains(k.weir(slices.Index([]string{"n1", "n2"}, backend.node), "status"), "forwarded-clients")
	})
}
