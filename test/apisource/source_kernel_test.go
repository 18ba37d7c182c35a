package apisource

import (
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// The steps share one cluster, because an API server is slow to start. Each builds on the last.
func TestTrafficGoesOnThroughTheFaultsOfAnAPIServer(t *testing.T) {
	c := startCluster(t, testutils.Kernel(t, apiserver.Needs("nft", "curl", "kube-proxy", "iptables")...))
	stop := c.startTraffic()
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"a pod has a time that Go cannot parse", c.lateTime},
		{"a Node has an address that is none", c.oddNodeAddress},
		{"labels change", c.labelsChange},
		{"pods choose addresses", c.chosenAddresses},
		{"the server is slow", c.slowServer},
		{"a right is taken away", c.rightTakenAway},
		{"a CRD comes late, and a policy turns wrong", c.lateCRD},
		{"a policy was never good", c.neverGood},
		{"versions differ", c.versionsDiffer},
		{"B24: the entity kube-apiserver follows its EndpointSlice", c.serverEntity},
		{"T1, T14: a pod prefix moves to another node", c.prefixMoves},
		{"the server stops; B36: a pod goes meanwhile", c.outage},
		{"etcd is replaced by an older snapshot", c.olderSnapshot},
		{"the streams end", stop},
		{"T19: node ports of kube-proxy", c.kubeProxy},
		{"the Node gets other pod prefixes", c.otherPrefixes},
		{"the cluster is large", c.largeCluster},
		{"B47: lookups go on while the agent waits for the server", c.lookups},
	} {
		t.Logf("%s  == %s", time.Now().Format(time.TimeOnly), step.name)
		step.run()
	}
}

func (c *cluster) startTraffic() (stop func()) {
	c.allow("friends", "friend", "server")
	c.server, c.near, c.target = c.run(c.n1, "server", "server", ""), c.run(c.n1, "near", "friend", ""), c.run(c.n1, "target", "target", "")
	c.friend, c.foe = c.run(c.n2, "friend", "friend", ""), c.run(c.n2, "foe", "foe", "")
	// T10, T23: the backend is ready only in the last slice. An agent that started with a part of
	// the slices would lose datagrams.
	frontends := addrs("10.96.0.50", "fd00:96::50")
	const ports = "ports: [{name: a, port: 80}, {name: b, port: 7003, protocol: UDP}]"
	c.create(services, "{metadata: {name: server}, spec: {ipFamilyPolicy: RequireDualStack, clusterIP: %q, clusterIPs: [%[1]q, %q], %s}}", frontends[0], frontends[1], ports)
	for i := range 6 {
		c.create(slices, "{metadata: {name: server-%d, labels: {kubernetes.io/service-name: server}}, addressType: IPv%d, %s, endpoints: [{addresses: [%q], conditions: {ready: %v}}]}",
			i, 4+i%2*2, ports, c.server.Addresses[i%2], i >= 4)
	}
	c.awaitPolicy("friends", true)
	c.awaitOpen("a friend on another node reaches the server", c.friend, c.server.Addresses)
	c.awaitOpen("the foe reaches a pod without a policy", c.foe, c.target.Addresses)
	c.awaitOpen("the Service answers", c.near, frontends)
	c.await("all frontends have their backend", func() bool {
		text := c.weir("service", "get", "default/server", "-o", "json")
		return strings.Count(text, `"backends"`) == 4 && !strings.Contains(text, `"unused"`)
	})
	return c.send(
		stream{from: c.friend, to: c.server, port: 7001, allowed: true},
		stream{from: c.foe, to: c.server, port: 7002},
		stream{from: c.near, to: c.server, port: 7003, via: frontends, allowed: true},
	)
}

// The pod stays, so all later steps have it in their watches and lists.
func (c *cluster) lateTime() {
	require.Contains(c.t, c.create(pods, `{metadata: {name: late, managedFields: [{manager: m, operation: Update, apiVersion: v1,
  time: "9999-12-31T23:59:59-23:00", fieldsType: FieldsV1, fieldsV1: {"f:x": {}}}]}, spec: {containers: [{name: c, image: i}]}}`), "10000-01-01")
}

func (c *cluster) oddNodeAddress() {
	uplink := lab.NodeSpecs(2)[1].Uplink
	c.patch(nodes+"/n2/status", `status: {addresses: [{type: ExternalIP, address: ""}, {type: InternalIP, address: %q}, {type: InternalIP, address: %q}]}`, uplink[0], uplink[1])
	c.awaitStatus(`the ExternalIP "" is not an IP address and is ignored`)
	c.crash(c.n1)
	c.awaitReady(c.n1)
	c.awaitOpen("the pods of that node can be reached", c.near, c.friend.Addresses)
	c.patch(nodes+"/n2/status", "%s", box.NodeYAML(lab.NodeSpecs(2)[1]))
	c.awaitCurrent()
}

func (c *cluster) labelsChange() {
	for _, p := range []*lab.AttachedPod{c.run(c.n1, "local", "new", ""), c.run(c.n2, "remote", "new", "")} {
		require.False(c.t, reaches(p, c.server.Addresses[0]))
		c.patch(pods+"/"+p.Name, "metadata: {labels: {role: friend}}")
		c.awaitOpen("the new label of a "+p.Name+" pod is in force", p, c.server.Addresses)
	}
	// The label filter leaves out this key until a policy names it.
	p := c.run(c.n1, "db-0", "db", "")
	const label = "{statefulset.kubernetes.io/pod-name: db-0}"
	c.patch(pods+"/db-0", "metadata: {labels: %s}", label)
	require.False(c.t, reaches(p, c.server.Addresses[0]))
	c.create(policies, "{metadata: {name: db}, spec: {podSelector: {matchLabels: {role: server}}, ingress: [{ports: [{port: http}], from: [{podSelector: {matchLabels: %s}}]}]}}", label)
	c.awaitOpen("a new policy is in force", p, c.server.Addresses)
}

func (c *cluster) chosenAddresses() {
	former := c.run(c.n1, "former", "friend", "")
	freed := former.Addresses[0]
	require.NoError(c.t, c.n1.Detach(c.t.Context(), former))
	p := c.prepare(c.n1, "heir", "foe", "weir.dev/ips: "+freed.String())
	require.ErrorContains(c.t, c.attach(c.n1, p), "may not choose their addresses")
	c.patch("/api/v1/namespaces/default", "metadata: {labels: {weir.dev/allow-ips: 'true'}}")
	c.await("the address is refused while other nodes give it the former labels", func() bool {
		err := c.attach(c.n1, p)
		require.Error(c.t, err)
		return strings.Contains(err.Error(), "another Pod object still has")
	})
	c.delete(pods + "/former")
	c.await("the address is free", func() bool { return c.attach(c.n1, p) == nil })
	require.Equal(c.t, freed, p.Addresses[0])
}

func (c *cluster) slowServer() {
	c.delay.Store(int64(testmode.Size(300*time.Millisecond, 2*time.Second)))
	defer c.delay.Store(0)
	c.crash(c.n1)
	c.awaitCurrent()
	if testmode.Long() {
		c.awaitStatus("kubernetes-slow: ")
	}
	// The ADD comes before the Pod object.
	p := c.run(c.n1, "early", "server", "weir.dev/ips: 10.77.1.222, kubernetes.io/egress-bandwidth: 7M")
	require.False(c.t, reaches(c.target, p.Addresses[0]))
	require.Equal(c.t, "10.77.1.222", p.Addresses[0].String())
	require.Regexp(c.t, `(?s)7000000.*role=server`, c.weir("endpoint", "get", "pod-name:default/early", "-o", "json"))
}

func (c *cluster) rightTakenAway() {
	for _, resource := range []struct{ group, name, says string }{
		{"networking.k8s.io", "networkpolicies", "not allowed to read networkpolicies.networking.k8s.io; the last known state (2 objects) stays in force"},
		{"", "pods", "not allowed to read pods; the start waits for them"},
	} {
		c.patch(rbac+"/clusterroles/agent", "%s", regexp.MustCompile(`\b`+resource.name+",").ReplaceAllString(rights, ""))
		c.await("the server forbids "+resource.name, func() bool {
			return strings.Contains(c.create("/apis/authorization.k8s.io/v1/subjectaccessreviews",
				"spec: {user: agent, resourceAttributes: {verb: list, group: %q, resource: %s}}", resource.group, resource.name), `"allowed":false`)
		})
		c.crash(c.n1)
		c.awaitStatus(resource.says)
		if resource.group != "" {
			c.awaitReady(c.n1)
			require.Regexp(c.t, `kubernetes +NetworkPolicy/default/friends +held`, c.weir("source", "list"))
			require.Contains(c.t, c.weir("policy", "status"), resource.says)
			require.False(c.t, reaches(c.target, c.run(c.n1, "held", "server", "").Addresses[0]), "a held policy applies to a new pod")
		}
		c.patch(rbac+"/clusterroles/agent", "%s", rights)
		c.awaitCurrent()
	}
}

func (c *cluster) createCNP(name, role, rules string) {
	c.create(cnps, "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: %s}, spec: {endpointSelector: {matchLabels: {role: %s}}, %s}}", name, role, rules)
	c.awaitPolicy(name, true)
}

func (c *cluster) lateCRD() {
	c.awaitStatus("the API server does not have ciliumnetworkpolicies.cilium.io")
	// Without a schema, wrong policies reach the agent.
	c.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `{metadata: {name: ciliumnetworkpolicies.cilium.io},
  spec: {group: cilium.io, scope: Namespaced, names: {kind: CiliumNetworkPolicy, plural: ciliumnetworkpolicies},
    versions: [{name: v2, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`)
	c.await("the server has the CRD", func() bool {
		code, _ := c.api.Do(http.MethodGet, cnps, "")
		return code == http.StatusOK
	})
	c.createCNP("late", "target", "ingress: [{fromEndpoints: [{matchLabels: {role: friend}}]}]")
	stop := c.send(stream{from: c.foe, to: c.target, port: 7004})
	c.patch(cnps+"/late", "spec: {ingress: [{fromEntities: [all], toPort: []}]}")
	const says = "spec.ingress[0].toPort: is an unknown field; did you mean toPorts? (CiliumNetworkPolicy late); the policy is enforced in part"
	c.awaitStatus(says)
	c.crash(c.n1)
	c.awaitReady(c.n1)
	c.awaitStatus(says)
	require.Regexp(c.t, `CiliumNetworkPolicy/default/late +never`, c.weir("source", "list"))
	stop()
	c.delete(cnps + "/late")
	c.awaitOpen("a deleted policy is gone", c.foe, c.target.Addresses)
}

func (c *cluster) neverGood() {
	c.create(cnps, "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: wrong}, spec: {endpointSelector: {matchLabels: {role: vault}}}, ingress: [{}]}")
	c.awaitStatus("new pods that it may select are refused")
	p := c.prepare(c.n1, "vault", "vault", "")
	require.ErrorContains(c.t, c.attach(c.n1, p), "CiliumNetworkPolicy default/wrong may restrict the pod")
	c.run(c.n1, "bystander", "other", "")
	c.patch(cnps+"/wrong", "{ingress: null, spec: {ingress: [{}]}}")
	c.await("the pod starts under the corrected policy", func() bool { return c.attach(c.n1, p) == nil })
	c.n1.Serve(p.Netns, p.Ports...)
	require.False(c.t, reaches(c.near, p.Addresses[0]))
}

func (c *cluster) serverEntity() {
	p, first, second := c.run(c.n1, "controller", "controller", ""), outside[0].Addresses, outside[1].Addresses
	c.create(slices, "{metadata: {name: servers, labels: {kubernetes.io/service-name: kubernetes}}, addressType: IPv4, endpoints: [{addresses: [%s]}]}", first[0])
	c.createCNP("entity", "controller", "egress: [{toEntities: [kube-apiserver]}]")
	c.createCNP("cidr", "controller", fmt.Sprintf("egress: [{toCIDR: [%s/32]}]", first[0]))
	c.crash(c.n1)
	c.awaitCurrent()
	c.delete(cnps + "/cidr")
	c.awaitPolicy("cidr", false)
	c.awaitOpen("the entity still has its address", p, first)
	require.False(c.t, reaches(p, second[0]))
	c.patch(slices+"/servers", "endpoints: [{addresses: [%s]}]", second[0])
	c.await("the right has moved", func() bool { return reaches(p, second[0]) && !reaches(p, first[0]) })
}

// routesTo reports whether n1 has the route to the pods of a node.
func (c *cluster) routesTo(n lab.NodeSpec) bool {
	var routes []netlink.Route
	err := c.n1.Node().Do(func() (err error) {
		routes, err = netlink.RouteGet(n.Pools[0].Addr().Next().AsSlice())
		return err
	})
	return err == nil && routes[0].Gw.String() == n.Uplink[0].String()
}

func (c *cluster) prefixMoves() {
	awaitRoute := func(n lab.NodeSpec) { c.await("the route leads to "+n.Name, func() bool { return c.routesTo(n) }) }
	former, next := lab.NodeSpecs(21)[19], lab.NodeSpecs(21)[20]
	next.Pools = former.Pools
	c.createNode(former)
	awaitRoute(former)
	require.NoError(c.t, c.n1.KillAgent())
	c.delete(nodes + "/" + former.Name)
	c.createNode(next)
	require.NoError(c.t, c.n1.StartAgent())
	awaitRoute(next)
	c.createNode(former) // now live, and the addition comes first
	c.delete(nodes + "/" + next.Name)
	awaitRoute(former)
	c.delete(nodes + "/" + former.Name)
	c.awaitCurrent()
}

func (c *cluster) outage() {
	ctx, half := c.t.Context(), testmode.Size(0, 150*time.Second)
	p := c.run(c.n1, "restless", "friend", "")
	unknown, err := c.n2.PreparePod(lab.Pod{Namespace: "default", Name: "unknown", UID: "1"})
	require.NoError(c.t, err)
	c.api.Stop()
	c.snapshot = c.api.Snapshot()
	refused := make(chan error, 1)
	go func() { refused <- c.n2.Attach(ctx, unknown) }()
	const says = "kubernetes-away: the API server " + serverAddr + " cannot be read"
	c.awaitStatus(says)
	for end := time.Now().Add(half); ; time.Sleep(5 * time.Second) {
		require.NoError(c.t, c.n1.Detach(ctx, p))
		require.NoError(c.t, c.n1.Attach(ctx, p))
		c.awaitOpen("a known pod has a new sandbox", p, c.server.Addresses)
		if time.Now().After(end) {
			break
		}
	}
	require.NoError(c.t, c.n1.Detach(ctx, p))
	c.crashInOutage()
	c.awaitStatus(says)
	require.NoError(c.t, c.n1.Attach(ctx, p))
	c.awaitOpen("the next agent gives it one too", p, c.server.Addresses)
	c.awaitOpen("it reaches a Service", p, addrs("10.96.0.50", "fd00:96::50"))
	c.awaitOpen("it reaches another node", p, c.friend.Addresses)

	require.NoError(c.t, c.n1.KillAgent())
	require.NoError(c.t, os.Remove(c.savedObjects()))
	require.NoError(c.t, c.n1.StartAgent())
	c.awaitStatus("start: waiting for the Kubernetes API server\n" + says)
	require.NoError(c.t, c.n1.DelPod(ctx, p.Key()))
	time.Sleep(half)
	c.api.Resume()
	c.awaitCurrent()
	require.ErrorContains(c.t, <-refused, "its labels are not known")
	c.await("the deleted pod is gone", func() bool { return !strings.Contains(c.weir("endpoint", "list"), "restless") })
	require.Contains(c.t, c.weir("endpoint", "list"), "default/server")
}

func (c *cluster) olderSnapshot() {
	for i := range 100 { // more writes than a starting server makes
		c.patch("/api/v1/namespaces/default", "metadata: {annotations: {count: '%d'}}", i)
	}
	c.allow("newer", "nobody", "target")
	c.awaitPolicy("newer", true)
	joined := lab.NodeSpecs(22)[21]
	c.createNode(joined)
	c.await("a newer node has its route", func() bool { return c.routesTo(joined) })
	stop := c.send(stream{from: c.foe, to: c.target, port: 7005})
	c.api.Stop()
	c.api.Restore(c.snapshot)
	c.api.Resume()
	c.allow("after", "friend", "target")
	c.awaitOpen("a policy of the restored store is in force", c.friend, c.target.Addresses)
	c.delete(policies + "/after")
	c.awaitPolicy("after", false)
	require.True(c.t, c.routesTo(joined), "the pods of a node that the snapshot lacks still run")
	c.crash(c.n1)
	c.awaitReady(c.n1)
	c.awaitStatus("restored store?")
	require.Regexp(c.t, `restored store\?\) and stay in force until .*: default/newer\n`, c.status())
	stop()
	require.Contains(c.t, c.weir("source", "accept", "kubernetes"), "accepted kubernetes")
	c.awaitOpen("the held policy is gone", c.foe, c.target.Addresses)
	c.awaitCurrent()
}

func (c *cluster) otherPrefixes() {
	n := lab.NodeSpecs(2)[1]
	n.Pools = []netip.Prefix{netip.MustParsePrefix("fd00:77:99::/64"), netip.MustParsePrefix("10.77.99.0/24")}
	c.delete(nodes + "/n2")
	c.createNode(n)
	c.await("the agent ends", func() bool {
		log, _ := os.ReadFile(c.n2.LogFile())
		return strings.Contains(string(log), "spec.podCIDRs of Node n2 changed")
	})
	c.crash(c.n2)
	c.awaitReady(c.n2)
	p := c.run(c.n2, "moved", "friend", "")
	require.True(c.t, n.Pools[1].Contains(p.Addresses[0]) && n.Pools[0].Contains(p.Addresses[1]), p.Addresses)
	c.awaitOpen("a pod in the new prefixes reaches the server", p, c.server.Addresses)
}

// largeCluster adds pods to n1 and to nine nodes without an agent. Five pods share a role.
func (c *cluster) largeCluster() {
	perNode := testmode.Size(5, 100)
	role := func(i int) string { return fmt.Sprint("role-", i%(2*perNode)) }
	for i := range perNode {
		c.run(c.n1, fmt.Sprint("n1-", i), role(i), "")
	}
	require.NoError(c.t, c.n1.KillAgent())
	for number, n := range lab.NodeSpecs(11)[2:] {
		c.createNode(n)
		for i, a := 0, []netip.Addr{n.Pools[0].Addr().Next(), n.Pools[1].Addr().Next()}; i < perNode; i++ {
			a[0], a[1] = a[0].Next(), a[1].Next()
			c.report(c.schedule(n.Name, fmt.Sprint(n.Name, "-", i), role((number+1)*perNode+i), "").Name, a)
		}
	}
	for i := range 5 * perNode {
		c.allow(fmt.Sprint("large-", i), role(i/3+1), role(i))
	}
	require.NoError(c.t, c.n1.StartAgent())
	c.awaitCurrent()
	cpu, _ := c.usage()
	c.allow("last", "foe", "server")
	c.patch(pods+"/target", "metadata: {labels: {role: foe}}")
	c.awaitOpen("a new policy and a new label are in force", c.target, c.server.Addresses)
	c.awaitPolicy(fmt.Sprint("large-", 5*perNode-1), true)
	_, peak := c.usage()
	c.t.Logf("%d pods, %d policies: the start took %s of CPU; the peak RSS is %d MiB", 10*perNode, 5*perNode, cpu, peak)
	require.LessOrEqual(c.t, peak, 120)
}

// usage returns the CPU time and the peak RSS of the agent of n1; see proc(5).
func (c *cluster) usage() (cpu time.Duration, peakMiB int) {
	field := func(file, after string, index int) int {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", c.n1.Record.AgentPID, file))
		require.NoError(c.t, err)
		_, rest, _ := strings.Cut(string(text), after)
		n, err := strconv.Atoi(strings.Fields(rest)[index])
		require.NoError(c.t, err)
		return n
	}
	return time.Duration(field("stat", ") ", 11)+field("stat", ") ", 12)) * 10 * time.Millisecond, field("status", "VmHWM:", 0) / 1024
}
