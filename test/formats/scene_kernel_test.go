package formats

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/formats"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

var (
	release       = flag.String("release", "", "write testdata/COMMIT with the programs of this commit")
	builtPrograms = flag.String("programs", "", "absolute path of a folder that has the programs already")
)

const (
	ownKinds       = "weirpools,weirnodes,weirclaims,weiridentities,weirendpointslices"
	clusterObjects = `
{apiVersion: v1, kind: Node, metadata: {name: n1, labels: {zone: a}}, spec: {podCIDRs: [10.77.1.0/24, "fd00:77:1::/112"]},
  status: {addresses: [{type: InternalIP, address: 198.19.0.1}, {type: InternalIP, address: "fd00:198:19::1"}]}}
---
{apiVersion: weir.net/v1alpha1, kind: WeirPool, metadata: {name: default},
  spec: {ipv4: {cidrs: [10.77.1.0/24], maskSize: 24}, ipv6: {cidrs: ["fd00:77:1::/112"], maskSize: 112}}}
---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: closed, namespace: default}, spec: {endpointSelector: {}, ingress: [{}]}}
`
	journaledPolicy = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: journaled, namespace: default}, spec: {podSelector: {}}}`
	apiPolicy       = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: job, namespace: shop},
  spec: {podSelector: {matchLabels: {app: job}}, ingress: [{from: [{ipBlock: {cidr: 203.0.113.0/24}}]}]}}`
)

// The readers' tests do not notice a file that the agent now keeps in another place.
func TestTheProgramsStoreAllThatTheLastReleaseStored(t *testing.T) {
	bin := programs(t)
	env := testutils.Kernel(t, apiserver.Needs("etcdctl")...)
	recordOrCompare(t, "", playScene(t, env, bin))
}

// recordOrCompare writes the files of a scene as the samples of -release. Without that flag, it
// requires that they have all fields of the last release's samples.
func recordOrCompare(t *testing.T, folder string, files map[string][]byte) {
	if *release != "" {
		for name := range files {
			require.NoFileExists(t, filepath.Join(formats.Dir(*release), folder, name))
		}
		for name, text := range files {
			path := filepath.Join(formats.Dir(*release), folder, name)
			require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
			require.NoError(t, os.WriteFile(path, text, 0o644))
		}
		return
	}

	stored := map[string]bool{}
	for name, text := range files {
		for _, field := range fieldsOf(t, name, text) {
			stored[field] = true
		}
	}

	last := formats.Open(t, box.LastRelease(t)).Sub(folder)
	for _, name := range last.Names("") {
		for _, field := range fieldsOf(t, name, last.Original(name)) {
			assert.True(t, stored[field], "%s is no longer stored", field)
		}
	}
}

// varying matches the hashes, numbers and map keys that may differ between two runs.
var varying = regexp.MustCompile(`[0-9a-z]{26,}|\b\d+\b|\.(kinds|spec\.policies|map-ids|metadata)\.\w+`)

// fieldsOf returns the name of a file and the paths of its JSON fields.
func fieldsOf(t *testing.T, name string, text []byte) []string {
	fields := []string{varying.ReplaceAllString(name, "*")}
	if slices.Contains([]string{".json", ".conf", ".conflist"}, filepath.Ext(name)) {
		for path := range formats.Leaves(t, text) {
			fields = append(fields, varying.ReplaceAllString(name+" "+path, "*"))
		}
	}
	return fields
}

// programs returns a folder with all programs of -release, or else of the tree. Call it before the
// network is gone: Go may need to fetch modules.
func programs(t *testing.T) string {
	switch {
	case *builtPrograms != "":
		return *builtPrograms
	case *release == "":
		return filepath.Dir(box.Tree(t, "bin/weir"))
	}

	bin := t.TempDir()
	build := exec.CommandContext(t.Context(), "sh", "-ec", `cp "$1/real/weir" "$1/real/weir-agent" "$1/real/weir-proxy" "$1/weir-cni" "$0"
		go build -buildvcs=false -o "$0/weir-operator" ./operator
		go build -buildvcs=false -o "$0/weir-relay" ./relay
		go build -buildvcs=false -o "$0/weir-speaker" ./speaker`, bin, box.FormerBinaries(t, *release))
	build.Dir = box.FormerSource(t, *release)
	box.Must(t, build)
	return bin
}

// scene is a lab of two nodes, and the files that were collected from its first node.
type scene struct {
	t     *testing.T
	lab   *lab.Lab
	node  *lab.Lab
	files map[string][]byte

	kubeconfig string // empty: that of the lab
}

// startScene runs "weir lab up" with the programs of a folder.
func startScene(t *testing.T, env *testutils.Env, bin string, args ...string) *scene {
	dir, err := os.MkdirTemp("/run", "weir-scene-") // short: a unix socket's path has 107 bytes
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(dir)) })
	t.Setenv("PATH", filepath.Dir(apiserver.Program("kube-apiserver"))+":"+os.Getenv("PATH"))

	args = append([]string{"lab", "up", "--dir", dir, "--bpffs", env.BPFRoot, "--agent-flag=--conntrack-entries=8192"}, args...)
	box.Must(t, exec.CommandContext(t.Context(), filepath.Join(bin, "weir"), args...))

	s := &scene{t: t, files: map[string][]byte{}}
	s.lab, err = lab.Open(dir)
	require.NoError(t, err)
	s.node = s.lab.Nodes()[0]
	t.Cleanup(func() { assert.NoError(t, s.lab.Down(context.Background())) })
	return s
}

// playScene makes the programs of a folder write every format but those of the slower scenes.
func playScene(t *testing.T, env *testutils.Env, bin string) map[string][]byte {
	s := startScene(t, env, bin, "testdata/scene", "--nodes=2", "--store=kube", "--encryption=wireguard",
		"--agent-flag=--kube-proxy-replacement=full", "--agent-flag=--dns-servers=192.0.2.53")
	weir := filepath.Join(bin, "weir")

	neutral := strings.NewReplacer(bin, "/usr/bin", env.BPFRoot, "/sys/fs/bpf",
		s.lab.Record.Kube.Etcd, "/usr/bin/etcd", s.lab.Record.Kube.APIServer, "/usr/bin/kube-apiserver")
	for _, name := range []string{"lab.json", "nodes/n1/lab.json"} {
		s.files[name] = []byte(neutral.Replace(string(s.read(filepath.Join(s.lab.Dir(), name)))))
	}
	s.useOwnKinds()
	s.useEtcd()
	s.useHistory(bin)

	agent := client.New(s.node.Socket(), "test")
	_, err := agent.PutPolicy(t.Context(), "job.yaml", []byte(apiPolicy)) // its prefix appends a line to the identities
	require.NoError(t, err)
	require.NoError(t, agent.ChangeSettings(t.Context(), map[string]string{"deny-response": "reject"}))
	for setting, value := range map[string]string{"audit": "on", "quiet": "on", "enforcement": "always"} {
		s.run("", weir, "--socket", s.node.Socket(), "endpoint", setting, "pod-name:shop/job", value)
	}
	s.askResolver()
	s.kubectl("---\n"+journaledPolicy, "create", "-f", "-")
	for name, word := range map[string]string{
		// The proxy can store the name among the pod's selectors before it has the answer. The verdict on the resolver comes last.
		"run/state/proxy/answers.json": `"shared"`,

		"run/state/proxy/policy.json": "keepLatest",
		"run/state/remote-pods.json":  "shop/db", "flows.jsonl": "rates",
		"run/state/outside/health-checks.json": "32000", "data/address-history.json": "shop/web",
		"data/encryption/peers.json": "n2", "data/sources/index.journal": "journaled", "data/host-policy-boot.json": "peers",
		"data/identities.json": "\n{", "data/host-policy.json": "graceEnds", "data/api-server/store.json": "resourceVersion",
	} {
		s.awaitFile(filepath.Join(s.node.Dir(), name), word)
	}
	s.files["marks.txt"] = s.run("", "sh", "-c", "ip link | sed -n 's/^ *alias //p' | grep pod=")
	require.NoError(t, s.node.KillAgent())
	require.NoError(t, s.node.DelPod(t.Context(), "shop/job")) // the plugin queues it
	s.collectFiles()
	s.useSpeaker(bin)
	s.publishKeysElsewhere()
	s.rebootWithoutAPIServer()
	s.useCNIFolders(env, bin)
	s.useChainedAudit(env, bin)
	s.writeGateSettings(weir)
	return s.files
}

func (s *scene) askResolver() {
	s.await("the answer of the resolver", func() []byte {
		answer, _ := s.lab.Ask(s.t.Context(), lab.Request{From: "shop/web", To: "resolver:53", Method: "query", Target: "rates.example.com"}, time.Second)
		return []byte(answer)
	}, "192.0.2.80")
}

func (s *scene) kubectl(input string, args ...string) []byte {
	return s.run(input, append([]string{apiserver.Program("kubectl"), "--kubeconfig", cmp.Or(s.kubeconfig, s.lab.Kubeconfig()), "--cache-dir", s.t.TempDir()}, args...)...)
}

func (s *scene) useOwnKinds() {
	s.kubectl("---"+clusterObjects, "create", "--validate=false", "-f", "-")
	exports := filepath.Join(s.t.TempDir(), "exports.yaml")
	require.NoError(s.t, os.WriteFile(exports, []byte("exports: [{path: "+s.node.Dir()+"/flows.jsonl, allow: [{namespace: [shop]}]}]"), 0o600))
	s.restart(s.node, "--ipam=cluster-pool", "--host-policy=enforce", "--flow-export="+exports)
	s.files["objects.json"] = s.await("the own kinds", func() []byte {
		return s.kubectl("", "get", "-o", "json", ownKinds)
	}, "shop/web", "shop/job", "shop/db", "publicKey", `"policies"`)
}

// useEtcd makes the etcd of the API server the shared store.
func (s *scene) useEtcd() {
	for _, node := range s.lab.Nodes() {
		s.restart(node, "--identity-store=etcd", "--etcd-endpoints="+s.etcdEndpoint())
	}
	s.files["etcd.json"] = s.awaitEtcd("weir", "shop/web", "shop/job", "shop/db")
}

func (s *scene) etcdEndpoint() string {
	return "unix://" + filepath.Join(s.lab.Dir(), "api", lab.EtcdSocket)
}

// awaitEtcd returns the keys below a prefix as JSON, once they have all the words.
func (s *scene) awaitEtcd(prefix string, words ...string) []byte {
	return s.await("the keys of etcd", func() []byte {
		var answer struct{ Kvs []struct{ Key, Value []byte } }
		require.NoError(s.t, json.Unmarshal(s.run("", apiserver.Program("etcdctl"), "--endpoints", s.etcdEndpoint(), "get", "--prefix", prefix, "-w", "json"), &answer))
		keys := map[string]string{}
		for _, pair := range answer.Kvs {
			keys[string(pair.Key)] = string(pair.Value)
		}
		text, err := json.MarshalIndent(keys, "", "  ")
		require.NoError(s.t, err)
		return text
	}, words...)
}

// publishKeysElsewhere lets the second node publish its key without the API server: in etcd, and in a folder.
func (s *scene) publishKeysElsewhere() {
	s.restart(s.lab.Nodes()[1], "--kubeconfig=")
	s.files["keys/etcd.json"] = s.awaitEtcd("weir/v1/default/encryption/", "publicKey")
	dir := s.t.TempDir()
	s.restart(s.lab.Nodes()[1], "--identity-store=local", "--etcd-endpoints=", "--public-key-dir="+dir)
	s.files["keys/n2.json"] = s.awaitFile(filepath.Join(dir, "n2.json"), "publicKey")
	require.NoError(s.t, s.lab.Nodes()[1].KillAgent()) // it would write the key again while the folder is removed
}

// useCNIFolders starts a further node for each form of the CNI configuration.
func (s *scene) useCNIFolders(env *testutils.Env, bin string) {
	for name, merged := range map[string]string{"net/90-weir.conf": "false", "00-00-weir.conflist": "true"} {
		dir := s.t.TempDir()
		s.files["cni/10-other.conflist"] = []byte(`{"name": "net", "cniVersion": "1.0.0", "plugins": [{"type": "ptp"}]}`)
		require.NoError(s.t, os.WriteFile(filepath.Join(dir, "10-other.conflist"), s.files["cni/10-other.conflist"], 0o600))
		b := box.Start(s.t, box.Options{BPFRoot: env.BPFRoot, Binaries: bin, IPv4: "none", IPv6: "none", AgentFlags: []string{
			"--chained", "--chained-netns-dirs=" + s.t.TempDir(), "--chained-enforce-namespaces=shop", "--conntrack-entries=8192",
			"--cni-conf-dir=" + dir, "--cni-merged-copy=" + merged}})
		s.files["cni/"+name] = bytes.ReplaceAll(s.awaitFile(filepath.Join(dir, name), "weir-cni"), []byte(b.Dir()+"/run"), []byte("/run/weir"))
		b.Close()
	}
}

func (s *scene) awaitFile(path string, words ...string) []byte {
	return s.await(path, func() []byte { text, _ := os.ReadFile(path); return text }, words...)
}

// collectFiles leaves out locks, logs, sockets and compiled objects.
func (s *scene) collectFiles() {
	wanted := regexp.MustCompile(`^(data|run)/.*\.(json|yaml|journal|gz|previous)$|^flows.jsonl$`)
	require.NoError(s.t, fs.WalkDir(os.DirFS(s.node.Dir()), ".", func(name string, _ fs.DirEntry, err error) error {
		if wanted.MatchString(name) {
			s.files[name] = s.read(filepath.Join(s.node.Dir(), name))
		} else if name == "data/stores/etcd" {
			s.files[name+"/.keep"] = nil // git keeps no empty folder
		}
		return err
	}))
}

func (s *scene) restart(node *lab.Lab, flags ...string) {
	require.NoError(s.t, node.StopAgent())
	node.Record.AgentArgs = append(node.Record.AgentArgs, flags...)
	require.NoError(s.t, node.StartReady(box.WaitReady), apiserver.Tail(node.LogFile()))
}

// run runs a command on the first node, and returns its output.
func (s *scene) run(input string, words ...string) []byte {
	var out, problems bytes.Buffer
	cmd := exec.CommandContext(s.t.Context(), words[0], words[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &out, &problems
	require.NoError(s.t, s.node.Node().Do(cmd.Run), "%v: %s", words, &problems)
	return out.Bytes()
}

func (s *scene) read(path string) []byte {
	text, err := os.ReadFile(path)
	require.NoError(s.t, err)
	return text
}

// await returns the first result of get that has all the words.
func (s *scene) await(what string, get func() []byte, words ...string) []byte {
	const patience = 2 * time.Minute // a speaker is overdue after one

	var text []byte
	isMissing := func(word string) bool { return !bytes.Contains(text, []byte(word)) }
	isComplete := func() bool {
		text = get()
		return !slices.ContainsFunc(words, isMissing)
	}
	if !box.Soon(patience, 200*time.Millisecond, isComplete) {
		s.t.Fatalf("%s lacks one of %q:\n%s\n%s", what, words, text, apiserver.Tail(s.node.LogFile()))
	}
	return text
}

// rebootWithoutAPIServer removes the pins of the first node, which then enforces its stored host policy.
func (s *scene) rebootWithoutAPIServer() {
	require.NoError(s.t, s.node.KillAgent()) // first, because a reboot would end the objects that it saves in an outage
	require.NoError(s.t, s.lab.StopAPI(false))
	require.NoError(s.t, os.RemoveAll(s.node.Record.BPFRoot))
	require.NoError(s.t, s.node.StartAgent())

	const marker = "host/restored"
	s.await("the marker of the stored host policy", func() []byte {
		found, _ := filepath.Glob(filepath.Join(s.node.Record.BPFRoot, "host", "*"))
		return []byte(strings.Join(found, "\n"))
	}, marker)
	s.files["bpf/"+marker+"/.keep"] = nil
	require.NoError(s.t, s.node.KillAgent())
}

// useChainedAudit starts a further node, which only audits, and which then enforces and tells the other nodes so.
func (s *scene) useChainedAudit(env *testutils.Env, bin string) {
	dir := s.t.TempDir()
	require.NoError(s.t, os.WriteFile(filepath.Join(dir, "10-other.conflist"), s.files["cni/10-other.conflist"], 0o600))
	b := box.Start(s.t, box.Options{BPFRoot: env.BPFRoot, Binaries: bin, IPv4: "none", IPv6: "none", AgentFlags: []string{
		"--chained", "--chained-netns-dirs=" + s.t.TempDir(), "--conntrack-entries=8192", "--cni-conf-dir=" + dir, "--cni-merged-copy=true"}})
	defer b.Close()

	neutral := strings.NewReplacer(b.Dir()+"/run", "/run/weir", dir, "/etc/cni/net.d")
	merged := s.awaitFile(filepath.Join(dir, "00-00-weir.conflist"), "removeWithoutAgent")
	s.files["chained/audit.conflist"] = []byte(neutral.Replace(string(merged)))

	server := apiserver.Start(s.t, apiserver.Options{Netns: string(b.Node())})
	defer server.Stop()
	box.CreateCRDs(s.t, server, "*")
	server.Apply("{apiVersion: v1, kind: Node, metadata: {name: " + b.Record.NodeName + "}}")

	s.restart(b.Lab, "--kubeconfig="+server.Admin, "--identity-store=crd", "--chained-mode=enforce")
	s.files["chained/annotations.json"] = s.await("the node's record", func() []byte {
		text, _ := server.Kubectl("", "get", "weirnode", b.Record.NodeName, "-o", "jsonpath={.metadata.annotations}")
		return []byte(text)
	}, "enforces")
}

// writeGateSettings lets policy init write every key of .weir.yaml.
func (s *scene) writeGateSettings(weir string) {
	dir := s.t.TempDir()
	require.NoError(s.t, os.CopyFS(dir, os.DirFS("testdata/repository")))
	s.run("", weir, "policy", "init", dir, "--fail-on-diff=opens", "--ignore=WL210", "--root=cluster", "--exclude=drafts",
		"--skip-kind=Widget", "--skip-remote", "--partial-charts", "--values="+filepath.Join(dir, "values.yaml"), "--set=replicas=2",
		"--var=DOMAIN=example.com", "--unknown-var=TOKEN", "--namespace=shop", "--destination=production", "--cluster-label=env=production",
		"--kube-version=1.30", "--api-versions=cilium.io/v2", "--ingress-pods=gateway/app=envoy")
	s.files["repository/.weir.yaml"] = s.read(filepath.Join(dir, ".weir.yaml"))
}
