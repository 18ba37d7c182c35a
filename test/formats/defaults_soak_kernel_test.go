//go:build soak

package formats

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// Its agents have the API server as their only source and store, as the chart installs them.
func TestTheProgramsStoreAllThatTheLastReleaseStoredByDefault(t *testing.T) {
	bin := programs(t)
	env := testutils.Kernel(t, apiserver.Needs("ping")...)

	nodes := lab.NodeSpecs(1)
	cluster := box.StartKubeCluster(t, env, box.Options{Binaries: bin, Idle: true, AgentFlags: []string{"--routing=auto"}}, nodes)
	cluster.AddNode(t, nodes[0])
	s := &scene{t: t, lab: cluster.Lab, node: cluster.Boxes[0].Lab, kubeconfig: cluster.API.Admin, files: map[string][]byte{}}

	s.start(filepath.Join(bin, "weir-operator"), "--kubeconfig="+s.kubeconfig, "--own-kinds", "--taints", "--audit",
		"--leader-elect=false", "--webhook-addr=", "--health-addr=")
	s.awaitKinds(strings.Split(ownKinds, ",")...)

	s.agreeOnRouting()
	s.publishPods(cluster.Boxes[0])
	s.listServers()
	s.outdateIndex()
	s.markNode()
	s.auditForeignSource(env, bin)
	recordOrCompare(t, "defaults", s.files)
}

func (s *scene) agreeOnRouting() {
	s.kubectl("", "-n", "kube-system", "create", "configmap", "weir-routing")
	s.restart(s.node, "--ipv4-pool=", "--ipv6-pool=", "--ipam=kubernetes", "--identity-store=crd")

	s.files["routing.json"] = s.awaitObjects([]string{"-n", "kube-system", "configmap/weir-routing"}, "vxlan")
	s.keepFile("data/api-server/routing.json", "vxlan")
}

// publishPods has one pod that its node describes, and one that the operator copies.
func (s *scene) publishPods(node *box.Box) {
	s.kubectl("", "create", "-f", "testdata/defaults/pods.yaml")
	uid := s.kubectl("", "-n", "shop", "get", "pod/web", "-o", "jsonpath={.metadata.uid}")
	web := node.Add(lab.Pod{Namespace: "shop", Name: "web", UID: string(uid)})

	const running = `{"status": {"phase": "Running", "podIPs": [{"ip": %q}, {"ip": %q}]}}`
	for pod, status := range map[string]string{
		"web":      fmt.Sprintf(running, web.Addresses[0], web.Addresses[1]),
		"exporter": fmt.Sprintf(running, "10.77.2.2", "fd00:77:2::2"),
	} {
		s.kubectl("", "-n", "shop", "patch", "pod", pod, "--subresource=status", "-p", status)
	}

	s.files["slices.json"] = s.awaitObjects([]string{"weirendpointslices"}, "shop/web", "10.77.2.2", `"serviceAccount"`, `"renewal"`)
	s.keepFile("run/state/published-pods.json", web.Addresses[0].String())
}

// listServers has a Service without a selector, whose server is the node.
func (s *scene) listServers() {
	s.kubectl("", "create", "-f", "testdata/defaults/servers.yaml")
	s.keepFile("run/state/servers.json", `"owner"`)
}

// outdateIndex changes a policy while the agent cannot write its text.
func (s *scene) outdateIndex() {
	sources := filepath.Join(s.node.Dir(), "data/sources")
	require.NoError(s.t, os.RemoveAll(sources))
	require.NoError(s.t, os.WriteFile(sources, nil, 0o600))
	s.kubectl("---\n"+journaledPolicy, "create", "-f", "-")

	for _, name := range []string{"data/policies.copy/sources.outdated", "run/state/sources.outdated"} {
		s.await(name, func() []byte {
			found, _ := filepath.Glob(filepath.Join(s.node.Dir(), name))
			return []byte(strings.Join(found, ""))
		}, name)
		s.keepFile(name)
	}
	require.NoError(s.t, os.Remove(sources))
}

// markNode enforces a namespace by its label, so that the operator marks a new Node.
func (s *scene) markNode() {
	s.kubectl("", "create", "-f", "testdata/defaults/enforcement.yaml")
	s.files["nodes.json"] = s.awaitObjects([]string{"nodes"}, "startup-seen")
	s.files["namespaces.json"] = s.awaitObjects([]string{"namespaces", "enforced", "open"})
}

// auditForeignSource starts a chained agent on a further node, whose audited pod sends from an address that is not its own.
func (s *scene) auditForeignSource(env *testutils.Env, bin string) {
	const object = `{apiVersion: v1, kind: Pod, metadata: {name: router, namespace: shop, uid: uid-router},
  spec: {nodeName: box, containers: [{name: c}]}, status: {phase: Running, podIP: 10.88.0.2, podIPs: [{ip: 10.88.0.2}]}}`

	dir := s.t.TempDir()
	pod, err := lab.NewNetns(filepath.Join(dir, "router"))
	require.NoError(s.t, err)
	defer func() { require.NoError(s.t, pod.Remove()) }()

	b := box.Start(s.t, box.Options{
		BPFRoot:    env.BPFRoot,
		Binaries:   bin,
		IPv4:       "none",
		IPv6:       "none",
		AgentFlags: []string{"--chained", "--chained-netns-dirs=" + dir, "--conntrack-entries=8192", "--cni-conf-dir="},
	})
	defer b.Close()

	box.Sh(s.t, b.Node(), "ip link add router up type veth peer name eth0 netns %s; ip address add 10.88.0.1/24 dev router", pod)
	box.Sh(s.t, pod, "ip link set eth0 up; ip address add 10.88.0.2/24 dev eth0; ip address add 10.88.0.9/32 dev lo; ip route add default via 10.88.0.1")
	b.Write("router.yaml", object)

	// An agent saves the record when it stops.
	chained := &scene{t: s.t, node: b.Lab}
	s.files["data/own-drops.json"] = chained.await("the audited drop", func() []byte {
		chained.restart(b.Lab)
		box.Sh(s.t, pod, "ping -c 3 -i 0.3 -I 10.88.0.9 10.88.0.1")
		require.NoError(s.t, b.StopAgent())

		text, _ := os.ReadFile(filepath.Join(b.Dir(), "data/own-drops.json"))
		return text
	}, "10.88.0.9")
}

// keepFile keeps a file of the first node, once it has all the words.
func (s *scene) keepFile(name string, words ...string) {
	s.files[name] = s.awaitFile(filepath.Join(s.node.Dir(), name), words...)
}
