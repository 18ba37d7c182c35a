package services

import (
	"bufio"
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	apiNodes    = "/api/v1/nodes"
	apiServices = "/api/v1/namespaces/default/services"
	apiSlices   = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
	apiRBAC     = "/apis/rbac.authorization.k8s.io/v1"

	twoPorts = "ports: [{name: tcp, port: %d, %s}, {name: udp, port: %[1]d, protocol: UDP, %s}]"
)

var floating = addrs("192.0.2.11", "2001:db8:5::11")

// kubeSite is the node n1 with the pods near and third, an outside client and an API server. The
// agent's service-cidrs are not those of the server.
type kubeSite struct {
	*site
	node *box.Box
	api  *apiserver.Server

	name       string // of the present Service
	clusterIPs pair
}

func TestServicesOfAnAPIServer(t *testing.T) {
	k := startKubeSite(t, testutils.Kernel(t, append(apiserver.Needs(), tools...)...))
	run := func(name string, check func()) {
		t.Run(name, func(t *testing.T) { k.T = t; check() })
		k.T = t
	}
	k.grant("pods, namespaces, nodes, services, endpointslices, networkpolicies", "list, watch")
	k.grant("events", "create")
	k.restart("--kubeconfig=" + k.api.Kubeconfig("agent"))
	run("any cluster IP works without the right to read ServiceCIDRs", k.anyClusterIP)
	run("a node is a backend", k.nodeBackend)
	run("node ports and topology hints cause no warning beside kube-proxy", k.noWarning)
	run("a refused backend is left to kube-proxy", k.leftToKubeProxy)
	run("a cluster IP is balanced on kube-ipvs0, and left to a DNS cache", k.localClusterIPs)

	k.grant("servicecidrs", "list")
	k.restart("--kube-proxy-replacement=full")
	run("ServiceCIDRs are discovered", k.discovery)
	run("a floating address serves host ports, and refuses the rest visibly", k.floatingRefused)
	run("source ranges refuse a proxying balancer visibly", k.proxyRefused)
	run("port 10256 drains a node and has room for many checkers", k.nodeHealth)

	const prefixes = "192.0.2.11/32,2001:db8:5::11/128"
	k.restart("--nodeport-addresses="+prefixes, "--external-ips-on-nodes="+prefixes, "--nodeport-ignore-source-ranges")
	run("the administrator permits a floating address", k.floatingPermitted)
	run("the administrator opens node ports", k.proxyPermitted)
	run("health checks outlive the agent", k.healthWithoutAgent)
}

func startKubeSite(t *testing.T, env *testutils.Env) *kubeSite {
	client := lab.Host{Name: "client", Addresses: addrs("203.0.113.10", "2001:db8:1::10")}
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, Hosts: []lab.Host{client}, AgentFlags: []string{"--service-cidrs=10.200.0.0/16", "--conntrack-entries=8192"},
		Files: map[string]string{"third.yaml": box.PodYAML("x", "third", "", ""), "near.yaml": strings.TrimSuffix(box.PodYAML("x", "near", "", ""), "---\n") +
			fmt.Sprintf("    ports: [{containerPort: %d, hostPort: %d}, {containerPort: %[1]d, hostPort: %[2]d, protocol: UDP}]\n", targetPort, hostPort)}})
	k := &kubeSite{site: &site{Cluster: &box.Cluster{Lab: b.Lab, Boxes: []*box.Box{b}}, T: t}, node: b}
	k.n1, k.client = end{"n1", "box", b.Node(), addrs("192.0.2.10", "2001:db8:5::10")}, end{client.Name, "", b.Record.Hosts[0].Netns, client.Addresses}
	for name, e := range map[string]*end{"near": &k.near, "third": &k.third} {
		p := b.Add(lab.Pod{Namespace: "x", Name: name})
		*e = end{name, "box", p.Netns, p.Addresses}
	}
	k.addAddresses("out0", k.n1.addrs)
	k.serve(k.n1)
	k.serve(k.near)
	k.api = apiserver.Start(t, apiserver.Options{Netns: string(b.Node())})
	k.request(http.MethodPost, apiNodes, "{metadata: {name: box}, status: {addresses: [{type: InternalIP, address: %q}, {type: InternalIP, address: %q}]}}", k.n1.addrs[0], k.n1.addrs[1])
	return k
}

func (k *kubeSite) addAddresses(device string, p pair) {
	box.Sh(k, k.n1.ns, "ip address add %s dev %s; ip address add %s dev %[2]s nodad", p[0], device, p[1])
}

func (k *kubeSite) request(method, path, format string, args ...any) string {
	k.Helper()
	status, answer := k.api.Do(method, path, fmt.Sprintf(format, args...))
	require.Less(k, status, 300, answer)
	return answer
}

func (k *kubeSite) grant(resources, verbs string) {
	name, _, _ := strings.Cut(resources, ",")
	k.request(http.MethodPost, apiRBAC+"/clusterroles", `{metadata: {name: %s}, rules: [{apiGroups: ["*"], resources: [%s], verbs: [%s]}]}`, name, resources, verbs)
	k.request(http.MethodPost, apiRBAC+"/clusterrolebindings", "{metadata: {name: %s}, roleRef: {kind: ClusterRole, name: %[1]s}, subjects: [{kind: User, name: agent}]}", name)
}

func (k *kubeSite) restart(flags ...string) {
	k.node.Restart(k, flags...)
}

// await waits until the agent's plan of the present Service is as wanted.
func (k *kubeSite) await(what string, ok func(gen.Service) bool) {
	k.Helper()
	k.until(what, func() bool {
		s, err := k.node.Agent.Service(k.Context(), "default", k.name)
		return err == nil && ok(s)
	})
}

func (k *kubeSite) until(what string, ok func() bool) {
	k.Helper()
	require.True(k, box.Soon(2*patience, 20*time.Millisecond, ok), "waiting in vain: %s", what)
}

// create replaces the present Service by one with another name and other cluster IPs.
func (k *kubeSite) create(spec string, backend pair) {
	if k.name != "" {
		k.request(http.MethodDelete, apiServices+"/"+k.name, "")
	}
	k.edits++
	k.name, k.clusterIPs = fmt.Sprint("web", k.edits), addrs(fmt.Sprint("10.96.1.", k.edits), fmt.Sprint("fd00:96::10", k.edits))
	for i, family := range []string{"4", "6"} {
		k.request(http.MethodPost, apiSlices, "{metadata: {name: %s-%s, labels: {kubernetes.io/service-name: %[1]s}}, addressType: IPv%s, endpoints: [{addresses: [%q], nodeName: box}], %s}",
			k.name, family, backend[i], fmt.Sprintf(twoPorts, targetPort, ""))
	}
	k.request(http.MethodPost, apiServices, `{metadata: {name: %s, annotations: {service.kubernetes.io/topology-mode: Auto}},
  spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack, clusterIP: %q, clusterIPs: [%[2]q, %q], %s, %s}}`,
		k.name, k.clusterIPs[0], k.clusterIPs[1], fmt.Sprintf(twoPorts, servicePort, fmt.Sprint("nodePort: ", nodePort)), spec)
	k.await("both families have the backend", func(s gen.Service) bool {
		return strings.Contains(fmt.Sprint(s), backend[0].String()) && strings.Contains(fmt.Sprint(s), backend[1].String())
	})
}

// warnings returns those about Services, each with what it breaks.
func (k *kubeSite) warnings() (text string) {
	status, err := k.node.Agent.Status(k.Context())
	require.NoError(k, err)
	for _, c := range status.Components {
		if c.Name == "service-incomplete" || c.Name == "health-check-port" {
			text += fmt.Sprintf("breaks %s: %s\n", c.Breaks, c.Message)
		}
	}
	return text
}

// awaitEvent selects the Events of the present Service as kubectl describe does.
func (k *kubeSite) awaitEvent(severity, text string) {
	k.Helper()
	_, uid, _ := strings.Cut(k.request(http.MethodGet, apiServices+"/"+k.name, ""), `"uid":"`)
	path := "/api/v1/namespaces/default/events?fieldSelector=involvedObject.kind=Service,involvedObject.uid=" + uid[:36] + ",type=" + severity
	k.until("an Event says "+text, func() bool { return strings.Contains(k.request(http.MethodGet, path, ""), text) })
}

func (k *kubeSite) refused(text string) {
	k.Helper()
	k.awaitEvent("Warning", text)
	require.Regexp(k, "breaks pods: Service default/"+k.name+": .*"+text, k.warnings())
}

// onlyToPods isolates third until the check ends, so that it reaches near only if policy sees the backend.
func (k *kubeSite) onlyToPods() {
	k.node.Write("policy.yaml", "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p, namespace: x}, spec: {podSelector: {}, policyTypes: [Egress], egress: [{to: [{podSelector: {}}]}]}}")
	k.InForce(1)
	k.Cleanup(func() { k.node.Remove("policy.yaml"); k.InForce(0) })
}

func (k *kubeSite) anyClusterIP() {
	k.create("", k.near.addrs)
	k.onlyToPods()
	k.reach(ways(k.third, k.clusterIPs, servicePort), k.near, k.third.addrs)
}

func (k *kubeSite) nodeBackend() {
	k.create("", k.n1.addrs)
	k.reach(ways(k.third, k.clusterIPs, servicePort), k.n1, k.third.addrs)
	k.onlyToPods()
	k.unanswered(ways(k.third, k.clusterIPs, servicePort))
}

func (k *kubeSite) noWarning() {
	k.create(fmt.Sprintf("externalIPs: [%q]", k.n1.addrs[0]), k.near.addrs)
	require.Empty(k, k.warnings())
}

func (k *kubeSite) leftToKubeProxy() {
	k.create("", pair{netip.MustParseAddr("10.96.0.1"), k.near.addrs[1]})
	k.refused("is the cluster IP of Service default/kubernetes")
	box.Sh(k, k.n1.ns, "nft 'table ip other { chain c { type nat hook prerouting priority dstnat; ip daddr %s tcp dport 80 dnat to %s:%d; }; }'", k.clusterIPs[0], k.n1.addrs[0], targetPort)
	k.reach(ways(k.third, k.clusterIPs, servicePort)[:1], k.n1, k.third.addrs)
}

func (k *kubeSite) localClusterIPs() {
	k.create("", k.near.addrs)
	k.onlyToPods()
	box.Sh(k, k.n1.ns, "ip link add kube-ipvs0 type veth peer name nodelocaldns; ip address add %s dev kube-ipvs0; ip address add %s dev nodelocaldns", k.clusterIPs[1], k.clusterIPs[0])
	defer box.Sh(k, k.n1.ns, "ip link del kube-ipvs0")
	k.awaitEvent("Normal", k.clusterIPs[0].String()+", as for a DNS cache")
	k.unanswered(ways(k.third, k.clusterIPs, servicePort)[:2])
	k.reach(ways(k.third, k.clusterIPs, servicePort)[2:], k.near, k.third.addrs)
	require.Empty(k, k.warnings())
}

func (k *kubeSite) discovery() {
	k.create("externalIPs: [10.96.200.1]", k.near.addrs)
	k.refused("reserved for cluster IPs")
}

func (k *kubeSite) createFloating() {
	k.create(fmt.Sprintf("externalIPs: [%q, %q]", floating[0], floating[1]), k.near.addrs)
}

func (k *kubeSite) floatingRefused() {
	k.createFloating()
	require.Empty(k, k.warnings())
	k.addAddresses("out0", floating)
	k.await("both addresses are known", func(s gen.Service) bool { return len(s.Problems) == 2 })
	k.reach(append(ways(k.client, floating, hostPort), ways(k.client, k.n1.addrs, nodePort)...), k.near, k.client.addrs)
	k.fail(append(ways(k.client, floating, nodePort), ways(k.client, floating, servicePort)...), syscall.ECONNREFUSED, patience)
	k.refused("external-ips-on-nodes")
	k.awaitEvent("Normal", "nodeport-addresses")
}

func (k *kubeSite) floatingPermitted() {
	k.createFloating()
	k.reach(append(ways(k.client, floating, nodePort), ways(k.client, floating, servicePort)...), k.near, k.client.addrs)
	require.Empty(k, k.warnings())
	k.create(fmt.Sprintf("externalIPs: [%q]", k.n1.addrs[0]), k.near.addrs)
	k.refused("external-ips-on-nodes")
}

// createProxied makes a Service whose ranges lack the client, which stands for its balancer.
func (k *kubeSite) createProxied() {
	k.create("loadBalancerSourceRanges: [198.18.0.0/24]", k.near.addrs)
	k.request(http.MethodPatch, apiServices+"/"+k.name+"/status", "status: {loadBalancer: {ingress: [{hostname: lb.example}, {ip: %q}]}}", balancer[0])
	k.await("the balancer is known", func(s gen.Service) bool { return strings.Contains(fmt.Sprint(s), balancer[0].String()) })
}

func (k *kubeSite) proxyRefused() {
	k.createProxied()
	k.unanswered(ways(k.client, k.n1.addrs, nodePort))
	k.refused("nodeport-ignore-source-ranges")
	k.request(http.MethodPatch, apiServices+"/"+k.name, "spec: {loadBalancerSourceRanges: [192.0.0.0/4]}")
	k.until("ranges with the nodes end the warning", func() bool { return k.warnings() == "" })
	k.reach(ways(k.client, balancer[:1], servicePort), k.near, k.client.addrs)
}

func (k *kubeSite) proxyPermitted() {
	k.createProxied()
	k.reach(ways(k.client, k.n1.addrs, nodePort), k.near, k.client.addrs)
	k.unanswered(ways(k.client, balancer[:1], servicePort))
	require.Empty(k, k.warnings())
}

// health returns the HTTP status of a check, or 0. The connection stays open, as that of some balancers does.
func (k *kubeSite) health(port uint16, path string) int {
	c, err := ways(k.client, k.n1.addrs, port)[0].dial(patience)
	if err != nil {
		return 0
	}
	k.Cleanup(func() { _ = c.Close() })
	require.NoError(k, c.SetDeadline(time.Now().Add(patience)))
	_, _ = fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: node\r\n\r\n", path) // the read fails too
	answer, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return 0
	}
	require.True(k, answer.Close, "an idle checker would hold a place in the listener")
	return answer.StatusCode
}

func (k *kubeSite) nodeHealth() {
	for range 100 {
		require.Equal(k, 200, k.health(10256, "/healthz"))
	}
	awaitStatus := func(what string, want int) {
		k.until(what, func() bool { return k.health(10256, "/healthz") == want })
		require.Equal(k, 200, k.health(10256, "/livez"))
	}
	k.request(http.MethodPatch, apiNodes+"/box", "spec: {taints: [{key: ToBeDeletedByClusterAutoscaler, effect: NoSchedule}]}")
	awaitStatus("the node is scaled down", 503)
	k.request(http.MethodPatch, apiNodes+"/box", "{metadata: {finalizers: [example.com/keep]}, spec: {taints: [{key: other, effect: NoSchedule}]}}")
	awaitStatus("the node stays", 200)
	k.request(http.MethodDelete, apiNodes+"/box", "")
	awaitStatus("the node is being deleted", 503)
}

func (k *kubeSite) healthWithoutAgent() {
	k.create("externalTrafficPolicy: Local, healthCheckNodePort: 30081", k.near.addrs)
	box.Daemon(k, k.n1.ns, filepath.Join(k.TempDir(), "log"), box.Binary(k, "weir-proxy"),
		"--health-checks="+filepath.Join(k.node.Dir(), "run/state/outside/health-checks.json"))
	k.until("both processes listen on both ports", func() bool {
		return strings.Count(box.Sh(k, k.n1.ns, "ss -Htln sport = :30081 or sport = :10256"), "LISTEN") == 4
	})
	require.NoError(k, k.node.KillAgent())
	require.Equal(k, 200, k.health(30081, "/healthz"))
	require.Equal(k, 200, k.health(10256, "/livez"))

	k.request(http.MethodDelete, apiSlices, "")
	k.restart()
	k.await("the next agent has written its plan", func(gen.Service) bool { return true })
	require.Empty(k, k.warnings())
	require.NoError(k, k.node.KillAgent())
	k.until("the answer has changed", func() bool { return k.health(30081, "/healthz") == 503 })

	k.restart("--kube-proxy-replacement=pods")
	k.until("the ports are free for kube-proxy", func() bool { return k.health(30081, "/healthz")+k.health(10256, "/livez") == 0 })
}
