package addresses

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestWhoIsAtAnAddress(t *testing.T) {
	s := startSite(t, testutils.Kernel(t))
	run := func(name string, step func(site)) {
		t.Run(name, func(t *testing.T) { s.t = t; step(s) })
	}
	run("kube-apiserver matches the own node while it runs a server", site.localAPIServer)
	run("an outside API server is world and no node", site.outsideAPIServer)
	run("connections outlive the shutdown of their server", site.drainingServer)
	run("an unknown pod passes where every pod would", site.unknownPod)
	run("the gateway of another node is that node", site.gateway)
	run("a forwarded client gains no right at a pod", site.forwardedToPod)
	run("a forwarded client is no node for host policy", site.forwardedToNode)
	run("a Pod object takes no address of a Service or of another node", site.foreignAddresses)
	run("an address on kube-ipvs0 is not host", site.ipvs)
}

const (
	allowServer = "egress: [{toEntities: [kube-apiserver]}], ingress: [{fromEntities: [kube-apiserver]}]"
	allowAll    = "egress: [{toEntities: [all]}], ingress: [{fromEntities: [all]}]"
	denyServer  = allowAll + ", egressDeny: [{toEntities: [kube-apiserver]}], ingressDeny: [{fromEntities: [kube-apiserver]}]"
	allowNodes  = "egress: [{toEntities: [remote-node]}], ingress: [{fromEntities: [remote-node]}]"
)

func (s site) serveAPI(at end) {
	text := "{apiVersion: v1, kind: Service, metadata: {name: kubernetes, namespace: default}, spec: {clusterIP: None}}\n"
	for i, family := range []string{"IPv4", "IPv6"} {
		text += fmt.Sprintf("---\n{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: %s, endpoints: [{addresses: [%q]}],"+
			" metadata: {name: k%d, namespace: default, labels: {kubernetes.io/service-name: kubernetes}}}\n", family, at.addrs[i], i)
	}
	s.write("server.yaml", text)
}

func (s site) localAPIServer() {
	s.serveAPI(s.n1)
	s.enforce(cilium(allowServer))
	s.allowed(bothWays(s.a, s.n1, 80))
	s.denied(bothWays(s.a, s.n2, 80))
	s.says("why t/a node:n1:80", "80/TCP: allow")
	s.says("observe --to 198.19.0.1 -o json", "reserved:kube-apiserver")

	s.enforce(cilium(denyServer))
	require.NoError(s.t, s.agent.KillAgent())
	require.NoError(s.t, s.agent.StartReady(box.WaitReady))
	s.denied(bothWays(s.a, s.n1, 80))
	s.allowed(bothWays(s.a, s.n2, 80))

	s.serveAPI(s.n2)
	s.allowed(bothWays(s.a, s.n1, 80))
	s.InForce(1)
	s.denied(bothWays(s.a, s.n2, 80))
}

func (s site) outsideAPIServer() {
	const blocks = `[203.0.113.0/24, "2001:db8::/64"]`
	s.serveAPI(s.outside)
	for _, rules := range []string{allowServer, "egress: [{toEntities: [world]}], ingress: [{fromEntities: [cluster]}]",
		"egress: [{toServices: [{k8sService: {serviceName: kubernetes, namespace: default}}]}], ingress: [{fromCIDR: " + blocks + "}]"} {
		s.enforce(cilium(rules))
		s.allowed(bothWays(s.a, s.outside, 80))
	}
	for _, rules := range []string{denyServer, allowNodes, allowServer + ", egressDeny: [{toCIDR: " + blocks + "}], ingressDeny: [{fromEntities: [world]}]"} {
		s.enforce(cilium(rules))
		s.denied(bothWays(s.a, s.outside, 80))
	}
	s.says("why t/a 203.0.113.9:80", "egressDeny[0]")
	s.says("observe --to 203.0.113.9 -o json", "reserved:kube-apiserver")
	s.enforce(hostPolicy("egress: [{toEntities: [kube-apiserver]}], ingress: [{fromEntities: [remote-node]}]"))
	s.allowed(flows(s.n1, s.outside, 80))
	s.denied(flows(s.outside, s.n1, 80))
}

func (s site) unknownPod() {
	s.agent.Write("x.yaml", "{apiVersion: v1, kind: Pod, metadata: {name: x, namespace: t, labels: {app: x}}, spec: {nodeName: n2, containers: []}}")
	s.enforce(kubernetes("ingress: [{}], egress: [{}]"))
	pod := s.Boxes[1].Add(lab.Pod{Namespace: "t", Name: "x", Ports: ports})
	x := end{pod.Netns, pod.Addresses}
	s.allowed(bothWays(s.a, x, 81))
	const byLabel = `Endpoints: [{matchLabels: {app: x}}], toPorts: [{ports: [{port: "81"}]}]}]`
	for _, policy := range []string{
		kubernetes("ingress: [{ports: [{port: 80}]}], egress: [{to: [{namespaceSelector: {}}], ports: [{port: 80}]}, {to: [{podSelector: {matchLabels: {app: b}}}]}]"),
		cilium("ingress: [{fromEntities: [cluster]}], egress: [{toEntities: [all]}], ingressDeny: [{from" + byLabel + ", egressDeny: [{to" + byLabel),
	} {
		s.enforce(policy)
		s.allowed(bothWays(s.a, x, 80))
		s.denied(bothWays(s.a, x, 81))
		s.says(fmt.Sprintf("why %s t/a:80", x.addrs[0]), "allow by")
		s.says(fmt.Sprintf("why %s t/a:81", x.addrs[0]), "deny by the rule for unknown pods")
	}
	s.enforce(cilium("ingress: [{fromEntities: [world, remote-node]}]"))
	s.denied(flows(x, s.a, 80))
}

func (s site) gateway() {
	gateway := end{s.n2.ns, addrs("10.77.2.1", "fd00:77:2::1")}
	s.enforce(cilium(allowNodes))
	s.allowed(bothWays(s.a, gateway, 80))
	s.enforce(cilium(allowAll + ", egressDeny: [{toNodes: [{}]}], ingressDeny: [{fromNodes: [{}]}]"))
	s.denied(bothWays(s.a, gateway, 80))
}

func (s site) expose(app string) {
	s.write("service.yaml", `{apiVersion: v1, kind: Service, metadata: {name: web, namespace: t},
  spec: {type: NodePort, clusterIPs: [10.96.0.5, "fd00:96::5"], selector: {app: `+app+`}, ports: [{port: 80, nodePort: 30080}]}}`)
}

func (s site) forwardedToPod() {
	s.expose("a")
	direct, forwarded := flows(s.outside, s.n1, 30080), flows(s.outside, s.n2, 30080)
	for _, policy := range []string{
		cilium("ingress: [{fromEntities: [world]}]"), cilium(`ingress: [{fromCIDR: [0.0.0.0/0, "::/0"]}]`),
		kubernetes(`ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0}}, {ipBlock: {cidr: "::/0"}}]}]`),
	} {
		s.enforce(policy)
		s.allowed(direct, forwarded)
		require.NotContains(s.t, s.weir("status"), "forwarded-clients")
	}
	for _, policy := range []string{
		kubernetes(`ingress: [{from: [{ipBlock: {cidr: 10.0.0.0/8}}, {ipBlock: {cidr: "fd00::/8"}}]}]`),
		kubernetes(`ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0, except: [203.0.113.0/24]}}, {ipBlock: {cidr: "::/0", except: ["2001:db8::/64"]}}]}]`),
		cilium(`ingress: [{fromEntities: [all]}], ingressDeny: [{fromCIDR: [203.0.113.0/24, "2001:db8::/64"]}]`),
	} {
		s.enforce(policy)
		s.denied(direct, forwarded)
		s.allowed(flows(s.b, s.a, 80))
		s.says("status", "forwarded-clients")
	}
	s.says("why 10.77.2.0 t/a:80", "ingressDeny[0]")
}

func (s site) forwardedToNode() {
	s.write("h.yaml", fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: h, namespace: t, labels: {app: h}},
  spec: {nodeName: n1, hostNetwork: true, containers: []}, status: {podIPs: [{ip: %q}, {ip: %q}]}}`, s.n1.addrs[0], s.n1.addrs[1]))
	s.expose("h")
	s.enforce(cilium("ingress: [{}]")) // so only the new backend answers
	forwarded := flows(s.outside, s.n2, 30080)
	s.allowed(forwarded)
	s.enforce(hostPolicy("ingress: [{fromEntities: [remote-node]}, {fromNodes: [{}]}]"))
	s.denied(forwarded)
	s.allowed(flows(s.n2, s.n1, 80))
	s.enforce(hostPolicy(`ingress: [{fromEntities: [world-ipv4]}, {fromCIDR: ["::/0"]}]`))
	s.allowed(forwarded)
	s.denied(flows(s.n2, s.n1, 80))
}

func (s site) foreignAddresses() {
	claim := func(address any) {
		s.write("thief.yaml", fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: thief, namespace: t, labels: {app: thief}},
  spec: {nodeName: n3, containers: []}, status: {podIP: %s}}`, address))
		s.InForce(1)
	}
	s.expose("b")
	s.enforce(cilium("ingress: [{fromEndpoints: [{matchLabels: {app: thief}}]}]"))
	claim("10.96.0.5")
	s.says("status", "10.96.0.5 is an address of Service t/web")
	s.allowed(flows(s.a, end{addrs: addrs("10.96.0.5")}, 80))
	claim(s.b.addrs[0])
	s.says("status", "is in the pod prefix of node n2")
	s.denied(flows(s.b, s.a, 80))
	claim(s.outside.addrs[0]) // like a pod of another plugin
	s.allowed(flows(s.outside, s.a, 80)[:1])
}

func (s site) ipvs() {
	s.enforce(cilium("egress: [{toEntities: [host]}]"))
	box.Sh(s.t, s.n1.ns, "ip link add kube-ipvs0 type veth peer name spare0; ip addr add 10.97.0.1/32 dev kube-ipvs0; ip addr add 10.97.0.2/32 dev spare0")
	s.allowed(flows(s.a, end{addrs: addrs("10.97.0.2")}, 80))
	service := flows(s.a, end{addrs: addrs("10.97.0.1")}, 80)
	s.denied(service)
	s.enforce(cilium(allowAll))
	s.allowed(service)
}
