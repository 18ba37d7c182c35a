package apisource

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const patience = 2 * time.Minute

// Paths in the API server. All pods and policies are in the namespace default.
const (
	nodes    = "/api/v1/nodes"
	pods     = "/api/v1/namespaces/default/pods"
	services = "/api/v1/namespaces/default/services"
	slices   = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
	policies = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies"
	cnps     = "/apis/cilium.io/v2/namespaces/default/ciliumnetworkpolicies"
	rbac     = "/apis/rbac.authorization.k8s.io/v1"
)

// rights are those that docs/node.md names.
const rights = `rules: [{verbs: [list, watch], apiGroups: ["", discovery.k8s.io, networking.k8s.io, cilium.io, policy.networking.k8s.io],
  resources: [pods, namespaces, nodes, services, endpointslices, networkpolicies, ciliumnetworkpolicies, ciliumclusterwidenetworkpolicies,
    ciliumcidrgroups, clusternetworkpolicies, adminnetworkpolicies, baselineadminnetworkpolicies]}]`

var (
	tcp80   = []lab.Port{{Proto: types.ProtoTCP, Port: 80}}
	outside = []lab.Host{{Name: "a", Addresses: addrs("203.0.113.50"), Ports: tcp80}, {Name: "b", Addresses: addrs("203.0.113.51"), Ports: tcp80},
		{Name: "client", Addresses: addrs("203.0.113.52", "2001:db8::52")}}
)

func addrs(texts ...string) (out []netip.Addr) {
	for _, text := range texts {
		out = append(out, netip.MustParseAddr(text))
	}
	return out
}

// cluster is two nodes and their API server. All checks and crashes are on n1.
type cluster struct {
	t      *testing.T
	api    *apiserver.Server
	n1, n2 *box.Box
	host   lab.Netns    // outside
	delay  atomic.Int64 // of the server's answers, in nanoseconds

	server, near, target *lab.AttachedPod // on n1; a policy lets only friends, such as near, reach server
	friend, foe          *lab.AttachedPod // on n2
	snapshot             string           // of etcd
}

func startCluster(t *testing.T, env *testutils.Env) *cluster {
	c, specs := &cluster{t: t}, lab.NodeSpecs(2)
	all := box.StartKubeCluster(t, env, box.Options{Hosts: outside, Relay: c.relay}, specs)
	c.api = all.API
	c.n1, c.n2, c.host = all.Boxes[0], all.Boxes[1], all.Record.Hosts[2].Netns
	if testmode.Long() {
		c.useFormerVersion(c.n2)
	}
	c.n1.Record.AgentArgs = append(c.n1.Record.AgentArgs, "--health-addr="+healthAddr)
	c.create(rbac+"/clusterroles", "metadata: {name: agent}\n%s", rights)
	c.create(rbac+"/clusterrolebindings", "{metadata: {name: agent}, roleRef: {kind: ClusterRole, name: agent}, subjects: [{kind: User, name: agent}]}")
	for _, b := range all.Boxes {
		b.Record.AgentArgs = append(b.Record.AgentArgs, "--ipv4-pool=", "--ipv6-pool=", "--ipam=kubernetes",
			"--kubeconfig="+c.api.Kubeconfig("agent"), "--service-cidrs="+apiserver.ServiceCIDRs)
		c.crash(b)
	}
	c.awaitStatus("the API server has no Node n1")
	c.create(nodes, "metadata: {name: n1}")
	c.awaitStatus("the Node n1 has no spec.podCIDRs")
	require.Equal(t, "200 503 ", c.probes())
	c.patch(nodes+"/n1/status", "%s", box.NodeYAML(specs[0]))
	c.patch(nodes+"/n1", "%s", box.NodeYAML(specs[0]))
	c.createNode(specs[1])
	c.awaitReady(c.n1)
	c.awaitReady(c.n2)
	require.Equal(t, "200 200 ", c.probes())
	return c
}

const healthAddr = "127.0.0.1:9880"

// probes returns the HTTP statuses of the liveness and the readiness probe of n1.
func (c *cluster) probes() string {
	out, err := exec.Command("nsenter", fmt.Sprint("--net=", c.n1.Node()), "curl", "--noproxy", "*", "-s", "-w", "%{http_code} ",
		"-o", os.DevNull, healthAddr+"/healthz", "-o", os.DevNull, healthAddr+"/readyz").Output()
	require.NoError(c.t, err)
	return string(out)
}

func (c *cluster) do(method, path, body string) string {
	c.t.Helper()
	code, answer := c.api.Do(method, path, body)
	require.Less(c.t, code, 300, "%s %s: %s", method, path, answer)
	return answer
}

func (c *cluster) create(path, format string, args ...any) string {
	c.t.Helper()
	return c.do(http.MethodPost, path, fmt.Sprintf(format, args...))
}

func (c *cluster) patch(path, format string, args ...any) {
	c.t.Helper()
	c.do(http.MethodPatch, path, fmt.Sprintf(format, args...))
}

func (c *cluster) delete(path string) { c.do(http.MethodDelete, path+"?gracePeriodSeconds=0", "") }

func (c *cluster) createNode(n lab.NodeSpec) { c.create(nodes, "%s", box.NodeYAML(n)) }

// schedule creates the object of a pod.
func (c *cluster) schedule(node, name, role, annotations string) lab.Pod {
	var created struct{ Metadata struct{ UID string } }
	answer := c.create(pods, `{metadata: {name: %s, labels: {role: %s}, annotations: {%s}},
  spec: {nodeName: %s, containers: [{name: c, image: i, ports: [{name: http, containerPort: 80}]}]}}`, name, role, annotations, node)
	require.NoError(c.t, json.Unmarshal([]byte(answer), &created))
	return lab.Pod{Namespace: "default", Name: name, UID: created.Metadata.UID, Ports: tcp80}
}

// run does the work of a kubelet for a new pod.
func (c *cluster) run(b *box.Box, name, role, annotations string) *lab.AttachedPod {
	p := c.prepare(b, name, role, annotations)
	require.NoError(c.t, c.attach(b, p))
	b.Serve(p.Netns, p.Ports...)
	c.report(name, p.Addresses)
	return p
}

func (c *cluster) prepare(b *box.Box, name, role, annotations string) *lab.AttachedPod {
	p, err := b.PreparePod(c.schedule(b.Record.NodeName, name, role, annotations))
	require.NoError(c.t, err)
	return p
}

// attach repeats the ADD while the agent lacks the object.
func (c *cluster) attach(b *box.Box, p *lab.AttachedPod) (err error) {
	for begun := time.Now(); time.Since(begun) < patience; {
		if err = b.Attach(c.t.Context(), p); !strings.Contains(fmt.Sprint(err), "has not sent Pod") {
			break
		}
	}
	return err
}

func (c *cluster) report(pod string, a []netip.Addr) {
	c.patch(pods+"/"+pod+"/status", "status: {phase: Running, podIP: %q, podIPs: [{ip: %[1]q}, {ip: %q}]}", a[0], a[1])
}

// allow creates a NetworkPolicy between two roles.
func (c *cluster) allow(name, from, to string) {
	c.create(policies, "{metadata: {name: %s}, spec: {podSelector: {matchLabels: {role: %s}}, ingress: [{from: [{podSelector: {matchLabels: {role: %s}}}]}]}}", name, to, from)
}

// crash kills an agent and starts the next one.
func (c *cluster) crash(b *box.Box) {
	require.NoError(c.t, b.KillAgent())
	require.NoError(c.t, b.StartAgent())
}

// savedObjects returns the file from which the agent of n1 starts without the server.
func (c *cluster) savedObjects() string {
	return filepath.Join(c.n1.Dir(), "run/state/api-server.json.gz")
}

// crashInOutage kills the agent of n1 once it has noticed the outage, and waits until the next one is ready.
func (c *cluster) crashInOutage() {
	c.t.Helper()
	c.await("the objects are saved", func() bool {
		_, err := os.Stat(c.savedObjects())
		return err == nil
	})
	c.crash(c.n1)
	c.awaitReady(c.n1)
}

// await waits for a condition, and logs how long that took.
func (c *cluster) await(what string, ok func() bool) {
	c.t.Helper()
	begun := time.Now()
	if !box.Soon(patience, 20*time.Millisecond, ok) {
		c.t.Fatalf("%s: not within %s; the status is:\n%s", what, patience, c.status())
	}
	c.t.Logf("%6d ms  %s", time.Since(begun).Milliseconds(), what)
}

func (c *cluster) awaitReady(b *box.Box) {
	c.t.Helper()
	c.await(b.Record.NodeName+" is ready", func() bool {
		s, err := b.Agent.Status(c.t.Context())
		return err == nil && s.Ready
	})
}

func (c *cluster) status() (out string) {
	s, err := c.n1.Agent.Status(c.t.Context())
	if err != nil {
		return "start: " + err.Error()
	}
	for _, w := range s.Components {
		out += w.Name + ": " + w.Message + "\n"
	}
	return out
}

func (c *cluster) awaitStatus(part string) {
	c.t.Helper()
	c.await("the status says: "+part, func() bool { return strings.Contains(c.status(), part) })
}

// awaitCurrent waits until n1 is ready and has no warning about its source.
func (c *cluster) awaitCurrent() {
	c.t.Helper()
	c.await("the source is current", func() bool { return !stale.MatchString(c.status()) })
}

var stale = regexp.MustCompile("start: |kubernetes-(away|unread|missing)|source-")

// awaitPolicy waits until all endpoints of n1 enforce a policy, or do so no longer.
func (c *cluster) awaitPolicy(name string, inForce bool) {
	c.t.Helper()
	c.await(fmt.Sprintf("policy %s in force: %v", name, inForce), func() bool {
		list, err := c.n1.Agent.Policies(c.t.Context())
		text, _ := json.Marshal(list)
		if err != nil || strings.Contains(string(text), `/default/`+name+`"`) != inForce {
			return false
		}
		rev, err := c.n1.Agent.PolicyRevision(c.t.Context())
		return err == nil && rev.Realized >= rev.Revision
	})
}

// weir runs the CLI for n1 and returns its output, whatever its exit code is.
func (c *cluster) weir(args ...string) string {
	out, _ := exec.Command(box.Binary(c.t, "weir"), append(args, "--socket", c.n1.Socket())...).CombinedOutput()
	return string(out)
}
