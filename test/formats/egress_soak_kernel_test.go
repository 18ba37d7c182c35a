//go:build soak

package formats

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/speaker/neighbor"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const speakersKey = "the key of the scene's speakers"

func TestTheProgramsStoreAllThatTheLastReleaseStoredForAnEgressGateway(t *testing.T) {
	bin := programs(t)
	env := testutils.Kernel(t, apiserver.Needs("curl", "ip", "nft")...)
	s := startScene(t, env, bin, "testdata/scene", "--nodes=2", "--store=kube",
		"--agent-flag=--kube-proxy-replacement=full", "--agent-flag=--dns-servers=192.0.2.53")
	second := &scene{t: t, lab: s.lab, node: s.lab.Nodes()[1]}

	s.createEgressObjects(bin)
	s.run("ip link add eth1 type veth peer name cable; ip link set eth1 up; ip link set cable up", "sh", "-e") // a device without an address
	second.startGateway(bin)
	speaker := s.startGateway(bin)

	s.callThroughGateway(filepath.Join(bin, "weir"))
	s.listEgressRouting("kernel")
	s.useSecondUplink()
	s.fallBehind(second, speaker)

	// The first scene has the other files of the agent.
	require.NoError(t, s.node.StopAgent())
	s.collectFiles()
	wanted := regexp.MustCompile(`^(data/sources/|run/speaker/|run/state/egress-|kernel/|second-uplink/|[^/]*$)`)
	maps.DeleteFunc(s.files, func(name string, _ []byte) bool { return !wanted.MatchString(name) })

	recordOrCompare(t, "egress", s.files)
}

func (s *scene) createEgressObjects(bin string) {
	s.kubectl("", "-n", "kube-system", "create", "secret", "generic", "weir-speaker")
	s.start(append([]string{filepath.Join(bin, "weir-operator"), "--kubeconfig=" + s.lab.Kubeconfig(), "--egress-gateway"}, loadBalancerFlags...)...)
	s.awaitKinds(append(strings.Split(loadBalancerKinds, ","), "ciliumegressgatewaypolicies")...)
	s.kubectl("", "create", "--validate=false", "-f", "testdata/egress/cluster.yaml")
	require.NoError(s.t, os.Remove(filepath.Join(s.lab.Record.SourceDir, "weir-lab-nodes.yaml"))) // its Nodes have no labels

	s.files["crd.json"] = s.awaitObjects([]string{"crd", "ciliumegressgatewaypolicies.cilium.io"})
	s.files["load-balancer.json"] = s.awaitObjects([]string{"service/front", "ciliumloadbalancerippool/front"}, "weir.net/AddressLabels", "last-good-spec", `"Valid"`)
}

// startGateway turns the feature on in the node's agent, and returns its speaker.
func (s *scene) startGateway(bin string) *apiserver.Process {
	exports := filepath.Join(s.t.TempDir(), "exports.yaml")
	require.NoError(s.t, os.WriteFile(exports, []byte("exports: [{path: "+s.node.Dir()+"/flows.jsonl, allow: [{namespace: [shop]}]}]"), 0o600))
	s.restart(s.node, "--enable-egress-gateway", "--speaker", "--flow-export="+exports)

	keyFile := filepath.Join(s.t.TempDir(), "key")
	require.NoError(s.t, os.WriteFile(keyFile, []byte(speakersKey), 0o600))
	return s.start(filepath.Join(bin, "weir-speaker"), "--kubeconfig="+s.lab.Kubeconfig(), "--node-name="+s.node.Record.NodeName,
		"--dir="+s.speakerFile(""), "--gossip-key-file="+keyFile)
}

func (s *scene) speakerFile(name string) string {
	return filepath.Join(s.node.Dir(), "run", "speaker", name)
}

// callThroughGateway uses a pod without a DNS rule, whose flows get the host's name from a watched answer.
func (s *scene) callThroughGateway(weir string) {
	s.await("the pod's routing rule", func() []byte { return s.run("", "ip", "rule") }, "\n90:")
	s.await("the answer of the resolver", func() []byte {
		answer, _ := s.lab.Ask(s.t.Context(), lab.Request{From: "shop/job", To: "resolver:53", Method: "query", Target: "rates.example.com"}, time.Second)
		return []byte(answer)
	}, "192.0.2.80")

	s.call(weir, "shop/job", "192.0.2.80")
	s.awaitFile(filepath.Join(s.node.Dir(), "flows.jsonl"), `"gateway"`)
	s.files["history.jsonl"] = s.awaitHistory(weir, "rates.example.com")
}

// listEgressRouting keeps what the next agent takes over from the kernel. The numbers of its tables have ten digits.
func (s *scene) listEgressRouting(folder string) {
	for name, command := range map[string]string{
		"device.txt":     "ip -details link show weir_egress",
		"rules.txt":      "ip -4 -details -Numeric rule | grep -E '^(89|90|91):'",
		"routes.txt":     "ip -4 route show table all | grep -E 'table [0-9]{10}'",
		"neighbours.txt": "ip -4 neighbour show nud permanent | grep weir_egress",
		"table.nft":      "nft --stateless list table inet weir_egress",
	} {
		s.files[folder+"/"+name] = s.run(command, "sh")
	}
}

const secondUplinkPolicy = `{apiVersion: cilium.io/v2, kind: CiliumEgressGatewayPolicy, metadata: {name: second},
  spec: {selectors: [{podSelector: {matchLabels: {app: db}}}], destinationCIDRs: [192.0.2.128/25],
    egressGateway: {nodeSelector: {matchLabels: {kubernetes.io/hostname: n1}}, egressIP: 198.19.3.2}}}
`

// useSecondUplink gives a policy the address of another device, which gets a routing table and a guard. It then removes both.
func (s *scene) useSecondUplink() {
	s.run(`ip link add eth2 up type veth peer name far; ip link set far up
		ip address add 198.19.3.2/24 dev eth2
		ip route add default via 198.19.3.1 metric 200`, "sh", "-e")
	s.kubectl("---\n"+secondUplinkPolicy, "create", "--validate=false", "-f", "-")
	s.await("the rule of the second uplink", func() []byte { return s.run("", "ip", "rule") }, "\n91:")
	s.await("its guard", func() []byte { return s.run("", "nft", "list", "table", "inet", "weir_egress") }, `"eth2"`)

	s.listEgressRouting("second-uplink")
	s.files["second-uplink/uplink.txt"] = s.run("", "ip", "-oneline", "link", "show", "eth2")
	s.files["second-uplink/policy.yaml"] = []byte(secondUplinkPolicy)

	s.kubectl("", "delete", "ciliumegressgatewaypolicy", "second")
	s.run("", "ip", "link", "delete", "eth2")
}

// fallBehind cuts the node from the API server until its speaker is overdue, and then stops that.
// Only such a speaker calls the roll, and writes all fields of its status.
func (s *scene) fallBehind(healthy *scene, speaker *apiserver.Process) {
	s.awaitFile(s.speakerFile("plan.json"), `"pools"`, `"noBackend"`)
	s.awaitFile(s.speakerFile("status.json"), `"gateways"`, `"bareDevices"`)
	question := healthy.listenToRollCall()
	answer := s.listenToRollCall()

	s.run("table inet cut { chain out { type filter hook output priority 0; tcp dport 6443 reject with tcp reset; }; }", "nft", "-f", "-")
	s.awaitFile(s.speakerFile("served.json"), `"outdated"`, `"egress"`)
	s.awaitFile(s.speakerFile("status.json"), `"overdue"`)

	require.NotNil(s.t, question.Load())
	require.NotNil(s.t, answer.Load())
	text, err := json.MarshalIndent(map[string]any{"key": speakersKey, "question": question.Load(), "answer": answer.Load()}, "", "  ")
	require.NoError(s.t, err)
	s.files["roll-call.json"] = text

	require.NoError(s.t, syscall.Kill(speaker.Pid(), syscall.SIGTERM))
	s.awaitFile(s.speakerFile("status.json"), `"stopped"`)
}

// listenToRollCall keeps the last message that has reached the node.
func (s *scene) listenToRollCall() *atomic.Pointer[[]byte] {
	var last atomic.Pointer[[]byte]
	keep := func(message []byte) [][]byte {
		last.Store(new(bytes.Clone(message)))
		return nil
	}

	var channel *neighbor.Channel
	require.NoError(s.t, s.node.Node().Do(func() error {
		devices, err := neighbor.Devices()
		if err != nil {
			return err
		}
		channel, err = neighbor.OpenChannel(neighbor.Select(devices, []string{"^eth0$"})[0], keep)
		return err
	}))
	s.t.Cleanup(channel.Close)
	return &last
}
