//go:build soak

package formats

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
	"github.com/weirnet/weir/test/kube/fakekubelet"
)

// The API server dials the host name first, where the fake kubelet listens.
const nodeWithAgent = `
---
{apiVersion: v1, kind: Node, metadata: {name: n%[1]d}, spec: {podCIDRs: [10.77.%[1]d.0/24, "fd00:77:%[1]d::/112"]},
  status: {addresses: [{type: Hostname, address: 127.0.0.1}, {type: InternalIP, address: 198.19.0.%[1]d}, {type: InternalIP, address: "fd00:198:19::%[1]d"}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: weir-n%[1]d, namespace: kube-system, labels: {app.kubernetes.io/name: weir}},
  spec: {nodeName: n%[1]d, hostNetwork: true, serviceAccountName: weir, containers: [{name: agent, image: weir}]}}`

const runningPod = `{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}`

// The commands of this scene need --live, or write files that a later run must find.
func TestTheProgramsStoreAllThatTheLastReleaseStoredForACluster(t *testing.T) {
	bin := programs(t)
	env := testutils.Kernel(t, apiserver.Needs("curl", "nft")...)
	weir := filepath.Join(bin, "weir")

	s := startScene(t, env, bin, "testdata/cluster", "--nodes=2", "--store=kube", "--agent-flag=--outside-traffic=shortcut")
	second := &scene{t: t, lab: s.lab, node: s.lab.Nodes()[1]}
	s.files["accepted.nft"] = s.run("", "nft", "list", "chain", "inet", "weir", "accepted")

	operator := s.startKeeper(bin)
	s.giveAgentsTheirPods(weir)
	s.callAddressesOfServices(weir)
	s.reviewDenial(weir)
	s.suggestForGroup(weir)
	s.learn(weir)

	second.drain(weir)
	s.files["history/from-copy.jsonl"] = s.awaitLiveHistory(weir, `"fromCopy"`, `"namespace"`)
	s.kubectl("", "delete", "--force", "--grace-period=0", "-n", "kube-system", "pod/weir-n2", "node/n2")
	s.files["histories.json"] = s.awaitObjects([]string{"weirhistories"}, `"left"`, `"drained": true`, "weir.net/joined", `"inherited"`)
	s.files["history/left.jsonl"] = s.awaitLiveHistory(weir, `"left"`)

	// A new operator folds the departed nodes into the archives at once.
	operator.Kill()
	operator = s.startKeeper(bin)
	s.kubectl("", "wait", "--for=delete", "--timeout=2m", "weirhistory/n2")
	s.files["archives.json"] = s.awaitObjects([]string{"weirhistories"})
	s.files["crd.json"] = s.awaitObjects([]string{"crd", "weirhistories.weir.net"})

	// Without the CRD, an answer has a note.
	operator.Kill()
	s.kubectl("", "delete", "crd", "weirhistories.weir.net")
	s.files["history/notes.jsonl"] = s.awaitLiveHistory(weir, `"notes"`)

	s.joinRunningPods(env, bin)
	s.writeRenderSettings(weir)
	recordOrCompare(t, "cluster", s.files)
}

// startKeeper starts an operator that gives each agent a WeirHistory.
func (s *scene) startKeeper(bin string) *apiserver.Process {
	operator := s.start(filepath.Join(bin, "weir-operator"), "--kubeconfig="+s.lab.Kubeconfig(), "--history-days=30",
		"--leader-elect=false", "--webhook-addr=", "--health-addr=")
	s.awaitKinds("weirhistories")
	s.awaitObjects([]string{"weirhistories"}, "weir-departed-7")
	return operator
}

// giveAgentsTheirPods lets --live reach the agents. Their Nodes are younger than the archives, so they count as joined.
func (s *scene) giveAgentsTheirPods(weir string) {
	kubelet := &fakekubelet.Kubelet{Weir: weir}
	kubelet.Serve(s.t, s.lab.Node())
	s.kubectl("", "-n", "kube-system", "create", "serviceaccount", "weir")
	require.NoError(s.t, os.Remove(filepath.Join(s.lab.Record.SourceDir, "weir-lab-nodes.yaml"))) // nobody can cordon its Nodes

	for i, node := range s.lab.Nodes() {
		pod := "weir-" + node.Record.NodeName
		s.kubectl(fmt.Sprintf(nodeWithAgent, i+1), "create", "--validate=false", "-f", "-")
		s.kubectl("", "-n", "kube-system", "patch", "pod", pod, "--subresource=status", "-p", runningPod)
		kubelet.Sockets.Store(pod, node.Socket())

		exports := filepath.Join(s.t.TempDir(), "exports.yaml") // an agent reads it again, so each needs its own
		require.NoError(s.t, os.WriteFile(exports, []byte("exports: [{path: "+node.Dir()+"/flows.jsonl, allow: [{namespace: [shop]}]}]"), 0o600))
		s.restart(node, "--history-copy", "--flow-export="+exports)
	}
}

// callAddressesOfServices uses a load balancer, and a DNS cache that only the rule for the name servers allows.
func (s *scene) callAddressesOfServices(weir string) {
	s.run("", "sh", "-ec", "ip link add nodelocaldns up type bridge; ip address add 169.254.20.10 dev nodelocaldns")

	// A single call may come before the restarted agent names and exports its flows.
	callAndRead := func() []byte {
		s.call(weir, "shop/job", "192.0.2.80")
		s.run("", "sh", "-c", `! "$0" lab --dir "$1" exec shop/job -- curl -s --noproxy '*' --max-time 1 169.254.20.10:53`, weir, s.lab.Dir())
		text, _ := os.ReadFile(filepath.Join(s.node.Dir(), "flows.jsonl"))
		return text
	}
	s.files["flows.jsonl"] = s.await("the export of flows", callAndRead, `"ip":"192.0.2.80"`, "for the backends of Service kube-system/kube-dns")
	s.files["run/state/rules.json"] = s.awaitFile(filepath.Join(s.node.Dir(), "run/state/rules.json"), `"standIns"`)
}

// reviewDenial keeps the answer that "weir flows denied" gets from an agent. No command saves it.
func (s *scene) reviewDenial(weir string) {
	s.run("", "sh", "-c", `! "$0" lab --dir "$1" exec shop/job -- curl -s --noproxy '*' --max-time 1 192.0.2.81`, weir, s.lab.Dir())

	agent := transport.NewClient(transport.Target{Address: "unix://" + filepath.Join(filepath.Dir(s.node.Socket()), "hubble.sock")})
	defer agent.Close()
	s.files["history/reviewed.jsonl"] = s.await("the reviewed history", func() (text []byte) {
		_, err := agent.ReadHistory(s.t.Context(), &flowv1.GetHistoryRequest{Review: true}, func(answer io.Reader) (_ *history.Record, err error) {
			text, err = io.ReadAll(answer)
			return nil, err
		})
		require.NoError(s.t, err)
		return text
	}, `"review"`)
}

func (s *scene) suggestForGroup(weir string) {
	dir := s.t.TempDir()
	s.call(weir, "shop/job", s.addressOf("shop/web"))
	s.files["history/saved.jsonl"] = s.awaitHistory(weir, `"toPod":"shop/web"`)
	s.run(string(s.files["history/saved.jsonl"]), weir, "policy", "suggest", "--output-dir", dir, "--group-namespaces", "purpose=preview")

	names, err := fs.Glob(os.DirFS(dir), "all-purpose-preview/*")
	require.NoError(s.t, err)
	require.NotEmpty(s.t, names)
	for _, name := range names {
		s.files["suggested/"+name] = s.read(filepath.Join(dir, name))
	}
}

func (s *scene) addressOf(pod string) string {
	for _, p := range slices.Concat(s.lab.Record.Pods, s.node.Record.Pods) {
		if p.Key() == pod {
			return p.Addresses[0].String()
		}
	}
	s.t.Fatalf("the lab has no pod %s", pod)
	return ""
}

// learn keeps the policy that opens a workload, and kills the command as a lost laptop would.
func (s *scene) learn(weir string) {
	s.kubectl("", "create", "-f", "testdata/cluster/job.yaml")
	learner := s.start(weir, "policy", "learn", "shop/job", "--into", s.t.TempDir(), "--live", "--kubeconfig", s.lab.Kubeconfig())
	learner.Await(s.t, func() error {
		if len(s.kubectl("", "get", "ciliumclusterwidenetworkpolicies", "-o", "name")) == 0 {
			return fs.ErrNotExist
		}
		return nil
	})
	s.files["learning.json"] = s.awaitObjects([]string{"ciliumclusterwidenetworkpolicy/weir-learn"}, "weir.net/expires", `"Valid"`)

	learner.Kill()
	s.kubectl("", "delete", "ciliumclusterwidenetworkpolicy/weir-learn")
}

// drain records an allowed and a denied call of the second node's only pod, empties the node, and stops its agent.
func (s *scene) drain(weir string) {
	s.call(weir, "shop/db", "192.0.2.80")
	s.run("", "sh", "-c", `! "$0" lab --dir "$1" exec shop/db -- curl -s --noproxy '*' --max-time 1 192.0.2.81`, weir, s.lab.Dir())
	s.awaitHistory(weir, `"fromPod":"shop/db"`, "192.0.2.81")

	s.kubectl("", "cordon", s.node.Record.NodeName)
	require.NoError(s.t, os.Remove(filepath.Join(s.lab.Record.SourceDir, "db.yaml")))
	s.awaitObjects([]string{"weirhistory", s.node.Record.NodeName}, `"drained": true`)
	require.NoError(s.t, s.node.StopAgent())
}

func (s *scene) awaitLiveHistory(weir string, words ...string) []byte {
	return s.await("the cluster's history", func() []byte {
		return s.run("", weir, "flows", "history", "--live", "--kubeconfig", s.lab.Kubeconfig(), "-n", "shop", "-o", "-")
	}, words...)
}

// joinRunningPods starts a chained agent on a further node, whose pod has run before it.
func (s *scene) joinRunningPods(env *testutils.Env, bin string) {
	const pod = `{apiVersion: v1, kind: Pod, metadata: {name: early, namespace: shop},
  spec: {nodeName: box, containers: [{name: c}]}, status: {podIP: 10.88.0.2, podIPs: [{ip: 10.88.0.2}]}}`

	dir := s.t.TempDir()
	other := `{"name": "net", "cniVersion": "1.0.0", "plugins": [{"type": "ptp"}]}`
	require.NoError(s.t, os.WriteFile(filepath.Join(dir, "10-other.conflist"), []byte(other), 0o600))

	b := box.Start(s.t, box.Options{
		BPFRoot:    env.BPFRoot,
		Binaries:   bin,
		IPv4:       "none",
		IPv6:       "none",
		Files:      map[string]string{"early.yaml": pod},
		AgentFlags: []string{"--chained", "--chained-netns-dirs=" + s.t.TempDir(), "--conntrack-entries=8192", "--cni-conf-dir=" + dir},
	})
	defer b.Close()

	chained := &scene{t: s.t, lab: b.Lab, node: b.Lab}
	s.files["history/preceded.jsonl"] = chained.awaitHistory(filepath.Join(bin, "weir"), `"preceded"`)
}

// writeRenderSettings lets policy init propose the command for a helmfile.
func (s *scene) writeRenderSettings(weir string) {
	dir := s.t.TempDir()
	require.NoError(s.t, os.CopyFS(filepath.Join(dir, "shop"), os.DirFS("testdata/repository/shop")))
	require.NoError(s.t, os.WriteFile(filepath.Join(dir, "helmfile.yaml"), []byte("releases: [{name: shop, chart: ./shop}]\n"), 0o600))

	s.run("", weir, "policy", "init", dir)
	s.files["repository/.weir.yaml"] = s.awaitFile(filepath.Join(dir, ".weir.yaml"), "render:")
}
