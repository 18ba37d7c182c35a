package mesh

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/clientcmd"
	clientapi "k8s.io/client-go/tools/clientcmd/api"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const patience = 3 * time.Minute

// mode is the way of packets between nodes.
type mode string

const (
	native    mode = "native"
	tunnel    mode = "tunnel"
	encrypted mode = "encrypted"
)

func needs() []testutils.Need {
	all := append(apiserver.Needs(), testutils.Tool("nft"), testutils.Tool("ip"))
	if testmode.Long() {
		all = append(all, testutils.Tool("wireguard-go"))
	}
	return all
}

func eventually(t testing.TB, check func() error) {
	t.Helper()
	require.NoError(t, box.Poll(patience, 100*time.Millisecond, check))
}

type options struct {
	mode       mode // default: tunnel
	nodes      int  // of each cluster; default: 1
	agentFlags []string
}

// mesh is the network with its clusters. Its methods, and those of a cluster, fail the test that started it.
type mesh struct {
	*box.Cluster
	options
	t          testing.TB
	clusters   []*cluster
	kubeconfig string // has a context for each cluster
}

// cluster number K has its pods in 10.K.0.0/16 and fd00:K::/32, and the nodes 198.19.0.K1 and so on.
type cluster struct {
	m                   *mesh
	t                   testing.TB
	name                string
	api                 *apiserver.Server
	server              netip.Addr
	nodes               []*box.Box
	specs               []lab.NodeSpec
	podCIDRs, nodeCIDRs []string
	operator            *apiserver.Process
	operatorLog         string
}

// startMesh starts clusters that are not joined yet. Each calls itself "default".
func startMesh(t testing.TB, env *testutils.Env, o options, names ...string) *mesh {
	m := &mesh{options: o, t: t}
	var specs []lab.NodeSpec
	var hosts []lab.Host
	for i, name := range names {
		c := m.planCluster(i+1, name)
		m.clusters = append(m.clusters, c)
		specs = append(specs, c.specs...)
		hosts = append(hosts, lab.Host{Name: name, Addresses: []netip.Addr{c.server, netip.MustParseAddr(fmt.Sprint("2001:db8::", i+1))}})
	}

	m.Cluster = box.StartCluster(t, box.Options{
		BPFRoot:    env.BPFRoot,
		Files:      map[string]string{"a.yaml": "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"}, // a lab starts from one
		Hosts:      hosts,
		Encryption: o.mode == encrypted,
		Idle:       true,
	}, specs)

	for i, c := range m.clusters {
		c.nodes = m.Boxes[i*len(c.specs):][:len(c.specs)]
		c.startServer(m.Record.Hosts[i].Netns)
		c.startAgents()
	}
	t.Cleanup(m.Close) // before the API servers stop
	m.writeKubeconfig()

	for _, n := range m.Boxes {
		m.awaitReady(n)
	}
	return m
}

func (m *mesh) planCluster(k int, name string) *cluster {
	c := &cluster{
		m:        m,
		t:        m.t,
		name:     name,
		server:   netip.AddrFrom4([4]byte{203, 0, 113, byte(k)}),
		podCIDRs: []string{fmt.Sprintf("10.%d.0.0/16", k), fmt.Sprintf("fd00:%d::/32", k)},
	}
	for i := 1; i <= max(m.nodes, 1); i++ {
		spec := lab.NodeSpec{
			Name: fmt.Sprint(name, i),
			Pools: []netip.Prefix{
				netip.MustParsePrefix(fmt.Sprintf("10.%d.%d.0/24", k, i)),
				netip.MustParsePrefix(fmt.Sprintf("fd00:%d:%d::/112", k, i)),
			},
			Uplink: []netip.Addr{
				netip.MustParseAddr(fmt.Sprintf("198.19.0.%d%d", k, i)),
				netip.MustParseAddr(fmt.Sprintf("fd00:198:19::%d%d", k, i)),
			},
		}
		c.specs = append(c.specs, spec)
		for _, a := range spec.Uplink {
			c.nodeCIDRs = append(c.nodeCIDRs, netip.PrefixFrom(a, a.BitLen()).String())
		}
	}
	return c
}

// agentRules are the rights of an agent without peers.
var agentRules = []rbacv1.PolicyRule{
	{Verbs: []string{"list", "watch"}, APIGroups: []string{""}, Resources: []string{"pods", "namespaces", "nodes", "services"}},
	{Verbs: []string{"list", "watch"}, APIGroups: []string{"discovery.k8s.io", "networking.k8s.io", "cilium.io", "policy.networking.k8s.io"}, Resources: []string{"*"}},
	{Verbs: []string{"get"}, APIGroups: []string{"apiextensions.k8s.io"}, Resources: []string{"customresourcedefinitions"}},
	{Verbs: []string{"*"}, APIGroups: []string{"weir.net"}, Resources: []string{"weirnodes", "weiridentities", "weirclaims", "weirendpointslices"}},
}

const agentUser = "{kind: User, name: agent}"

func (c *cluster) startServer(host lab.Netns) {
	c.api = apiserver.Start(c.t, apiserver.Options{Netns: string(host), Addr: c.server})
	c.grant("agent", agentUser, agentRules)
	for _, n := range c.specs {
		c.apply(box.NodeYAML(n))
	}

	c.operatorLog = filepath.Join(c.t.TempDir(), "operator.log")
	c.t.Cleanup(func() {
		if c.t.Failed() {
			c.t.Logf("%s: %s", c.name, apiserver.Tail(c.operatorLog))
		}
	})
	c.startOperator()
	for _, kind := range []string{"weirnodes", "weiridentities", "weirclaims", "weirendpointslices"} {
		c.awaitServed("/apis/" + meshapi.APIVersion + "/" + kind)
	}
	c.awaitServed("/apis/cilium.io/v2/ciliumnetworkpolicies")
	c.awaitServed("/apis/cilium.io/v2/ciliumclusterwidenetworkpolicies")
}

func (c *cluster) awaitServed(path string) {
	c.t.Helper()
	c.operator.Await(c.t, func() error {
		if code, answer := c.api.Do(http.MethodGet, path, ""); code != http.StatusOK {
			return fmt.Errorf("%s: %s", path, answer)
		}
		return nil
	})
}

func (c *cluster) startOperator() {
	c.operator = box.Daemon(c.t, c.nodes[0].Node(), c.operatorLog, box.Binary(c.t, "weir-operator"),
		"--kubeconfig="+c.api.Admin, "--own-kinds", "--leader-elect=false", "--webhook-addr=", "--health-addr=")
}

func (c *cluster) stopOperator() { c.operator.Kill() }

func (c *cluster) startAgents() {
	flags := []string{
		"--source-dir=", "--ipv4-pool=", "--ipv6-pool=", "--ipam=kubernetes", "--identity-store=crd", "--masquerade=nftables",
		"--kubeconfig=" + c.api.Kubeconfig("agent"), "--service-cidrs=" + apiserver.ServiceCIDRs,
	}
	switch c.m.mode {
	case native:
		flags = append(flags, "--routing=native")
	case encrypted:
		flags = append(flags, "--routing=vxlan", "--encryption=wireguard", "--public-key-dir=", "--pod-cidrs="+strings.Join(c.podCIDRs, ","))
	default:
		flags = append(flags, "--routing=vxlan")
	}

	for _, n := range c.nodes {
		n.Record.AgentArgs = slices.Concat(n.Record.AgentArgs, flags, c.m.agentFlags)
		require.NoError(c.t, n.KillAgent()) // the lab's stand-in
		require.NoError(c.t, n.StartAgent())
	}
}

func (m *mesh) awaitReady(n *box.Box) {
	m.t.Helper()
	eventually(m.t, func() error {
		if s, err := n.Agent.Status(m.t.Context()); err != nil || !s.Ready {
			return fmt.Errorf("%s is not ready: %+v, %v\n%s", n.Record.NodeName, s.Components, err, n.LogTail(5))
		}
		return nil
	})
}

// restartAgent kills the agent of a node, and waits for the next one.
func (c *cluster) restartAgent(i int) {
	c.t.Helper()
	require.NoError(c.t, c.nodes[i].KillAgent())
	require.NoError(c.t, c.nodes[i].StartAgent())
	c.m.awaitReady(c.nodes[i])
}

func (m *mesh) writeKubeconfig() {
	all := clientapi.NewConfig()
	for _, c := range m.clusters {
		one, err := clientcmd.LoadFromFile(c.api.Admin)
		require.NoError(m.t, err)
		all.Clusters[c.name], all.AuthInfos[c.name] = one.Clusters["test"], one.AuthInfos["test"]
		all.Contexts[c.name] = &clientapi.Context{Cluster: c.name, AuthInfo: c.name}
	}
	all.CurrentContext = m.clusters[0].name

	m.kubeconfig = filepath.Join(m.t.TempDir(), "kubeconfig")
	require.NoError(m.t, clientcmd.WriteToFile(*all, m.kubeconfig))
}

// weir runs a command where it reaches all API servers, and returns both of its outputs.
func (m *mesh) weir(args ...string) (string, error) {
	cmd := box.CommandIn(m.t.Context(), m.Node(), box.Binary(m.t, "weir"), args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+m.kubeconfig)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c *cluster) do(method, path, body string) string {
	c.t.Helper()
	code, answer := c.api.Do(method, path, body)
	require.Less(c.t, code, http.StatusMultipleChoices, "%s: %s %s: %s", c.name, method, path, answer)
	return answer
}

// apply creates the objects of a YAML text, or merges them into those that exist. It returns their paths.
func (c *cluster) apply(objects string) (paths []string) {
	c.t.Helper()
	for text := range strings.SplitSeq(objects, "\n---\n") {
		var o unstructured.Unstructured
		require.NoError(c.t, yaml.Unmarshal([]byte(text), &o.Object), text)
		if len(o.Object) == 0 {
			continue
		}

		all := collectionOf(&o)
		path := all + "/" + o.GetName()
		if code, _ := c.api.Do(http.MethodGet, path, ""); code == http.StatusNotFound {
			c.do(http.MethodPost, all, text)
		} else {
			c.do(http.MethodPatch, path, text)
		}
		paths = append(paths, path)
	}
	return paths
}

func collectionOf(o *unstructured.Unstructured) string {
	path := "/apis/" + o.GetAPIVersion()
	if o.GetAPIVersion() == "v1" {
		path = "/api/v1"
	}
	if o.GetNamespace() != "" {
		path += "/namespaces/" + o.GetNamespace()
	}
	plural, _ := meta.UnsafeGuessKindToResource(o.GroupVersionKind())
	return path + "/" + plural.Resource
}

func (c *cluster) delete(path string) {
	c.t.Helper()
	c.do(http.MethodDelete, path+"?gracePeriodSeconds=0", "")
}

func asJSON(value any) string {
	text, _ := json.Marshal(value) // the tests have only values that can be encoded
	return string(text)
}

const bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/"

// grant makes a ClusterRole and its binding.
func (c *cluster) grant(name, subject string, rules []rbacv1.PolicyRule) {
	c.t.Helper()
	const header = "apiVersion: rbac.authorization.k8s.io/v1, metadata: {name: %s}, "
	c.apply(fmt.Sprintf("{"+header+"kind: ClusterRole, rules: %s}", name, asJSON(rules)))
	c.apply(fmt.Sprintf("{"+header+"kind: ClusterRoleBinding, roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: %[1]s}, subjects: [%s]}", name, subject))
}

// warnings returns those of all agents, a line for each.
func (c *cluster) warnings() (lines string) {
	for _, n := range c.nodes {
		status, err := n.Agent.Status(c.t.Context())
		if err != nil {
			lines += fmt.Sprintf("%s: %v\n", n.Record.NodeName, err)
		}
		for _, w := range status.Components {
			if w.State != gen.StateOk {
				lines += fmt.Sprintf("%s: %s: %s\n", n.Record.NodeName, w.Name, w.Message)
			}
		}
	}
	return lines
}

func (c *cluster) awaitWarning(part string) {
	c.t.Helper()
	eventually(c.t, func() error {
		if all := c.warnings(); !strings.Contains(all, part) {
			return fmt.Errorf("no warning in %s says %q:\n%s", c.name, part, all)
		}
		return nil
	})
}

func (c *cluster) awaitNoWarning(part string) {
	c.t.Helper()
	eventually(c.t, func() error {
		if all := c.warnings(); strings.Contains(all, part) {
			return fmt.Errorf("a warning in %s still says %q:\n%s", c.name, part, all)
		}
		return nil
	})
}
