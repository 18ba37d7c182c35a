package cni

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/containernetworking/cni/libcni"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const plugins = "/usr/lib/cni"

// node is a box with a runtime.
type node struct {
	*box.Box
	t    *testing.T
	cni  *libcni.CNIConfig
	path string // of the conflist
}

func start(t *testing.T, o box.Options) node {
	b := box.Start(t, o)
	return node{b, t, libcni.NewCNIConfigWithCacheDir([]string{filepath.Dir(b.Record.Plugin), plugins}, t.TempDir(), nil), filepath.Join(b.Dir(), "cni", api.ConflistName)}
}

func (n node) list() *libcni.NetworkConfigList {
	list, err := libcni.ConfListFromFile(n.path)
	require.NoError(n.t, err)
	return list
}

// edit rewrites the file as Istio's installer does, with sorted keys.
func (n node) edit(change func(plugins []any) []any) {
	var list map[string]any
	require.NoError(n.t, json.Unmarshal(n.list().Bytes, &list))
	list["plugins"] = change(list["plugins"].([]any))
	text, err := json.Marshal(list)
	require.NoError(n.t, err)
	require.NoError(n.t, atomicfile.Write(n.path, text, 0o600))
}

func (n node) restart(flags ...string) {
	require.NoError(n.t, n.StopAgent())
	n.Record.AgentArgs = append(n.Record.AgentArgs, flags...)
	require.NoError(n.t, n.StartReady(box.WaitReady))
}

func (n node) warns(code string) bool {
	s, err := n.Agent.Status(n.t.Context())
	require.NoError(n.t, err)
	return strings.Contains(fmt.Sprint(s.Components), code)
}

func TestAChainedPluginStaysAndRuns(t *testing.T) {
	env := testutils.Kernel(t, testutils.File(plugins+"/tuning"))
	n := start(t, box.Options{BPFRoot: env.BPFRoot, AgentFlags: []string{"--cni-exclusive"}})
	runs := func() {
		t.Helper()
		pod, err := lab.NewNetns(filepath.Join(t.TempDir(), "netns"))
		require.NoError(t, err)
		defer func() { require.NoError(t, pod.Remove()) }()
		list, rt := n.list(), &libcni.RuntimeConf{ContainerID: "tuned", NetNS: string(pod), IfName: "eth0"}
		require.NoError(t, n.Node().Do(func() error { _, err := n.cni.AddNetworkList(t.Context(), list, rt); return err }))
		require.Contains(t, box.Sh(t, pod, "cat /proc/sys/net/core/somaxconn"), "777")
		require.NoError(t, n.Node().Do(func() error { return n.cni.DelNetworkList(t.Context(), list, rt) }))
	}
	n.edit(func(p []any) []any {
		return append(p, map[string]any{"type": "tuning", "dataDir": t.TempDir(), "sysctl": map[string]string{"net.core.somaxconn": "777"}})
	})
	n.Eventually("the list has a version that older plugins know", func() bool { return n.list().CNIVersion == "1.0.0" })
	runs()
	require.False(t, n.warns("put-back"))

	n.edit(func(p []any) []any { p[0].(map[string]any)["socket"] = "/nowhere"; return p })
	n.Eventually("Weir's entry is repaired", func() bool { return n.warns("put-back") })
	runs()

	n.restart("--cni-portmap")
	require.Len(t, n.list().Plugins, 3)
	runs()
}

func TestAKubernetesNodeStaysReadyWithoutItsAgentUntilItReboots(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs()...)
	n := start(t, box.Options{BPFRoot: env.BPFRoot})
	status := func() error { return n.cni.GetStatusNetworkList(t.Context(), n.list()) }
	require.NoError(t, n.StopAgent())
	require.Error(t, status(), "without Kubernetes, STATUS asks the agent")

	server := apiserver.Start(t, apiserver.Options{Netns: string(n.Node())})
	code, answer := server.Do(http.MethodPost, "/api/v1/nodes", "metadata: {name: n1}")
	require.Equal(t, http.StatusCreated, code, answer)
	n.restart("--source-dir=", "--node-name=n1", "--kubeconfig="+server.Admin)
	require.NoError(t, n.StopAgent())
	require.Equal(t, "1.1.0", n.list().CNIVersion, "no other version has STATUS")
	require.NoError(t, status())

	boot, err := bpf.BootID()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(n.path, []byte(strings.ReplaceAll(string(n.list().Bytes), boot, "a-former-boot")), 0o600))
	require.Error(t, status())
}

func TestPolicyHoldsBesideOtherSoftwareOrStatusWarns(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("nft"))
	const policy = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p, namespace: x}, spec: {podSelector: {}, policyTypes: [Ingress, Egress], ingress: [%s]}}"
	n := start(t, box.Options{BPFRoot: env.BPFRoot, AgentFlags: []string{"--policy-check=200ms"},
		Files: map[string]string{"pod.yaml": box.PodYAML("x", "web", "", ""), "policy.yaml": fmt.Sprintf(policy, "")}})
	port := lab.Port{Proto: types.ProtoTCP, Port: 80}
	pod := n.Add(lab.Pod{Namespace: "x", Name: "web", Ports: []lab.Port{port}})
	probe := func() error { return n.Try(n.Node(), netip.Addr{}, pod.Addresses[0], port) }
	require.NoError(t, probe())
	require.False(t, n.warns("foreign-program"))

	// Istio's ambient mode gives the kubelet's probes this source.
	box.Sh(t, n.Node(), "nft 'table ip mesh { chain c { type nat hook postrouting priority 100; tcp dport 80 snat to 169.254.7.127; }; }'")
	require.NoError(t, probe())
	n.Write("policy.yaml", fmt.Sprintf(policy, "{from: [{ipBlock: {cidr: 169.254.7.127/32}}]}"))
	n.Settle()
	require.NoError(t, probe(), "a rule for that source does no harm")

	gateway, udp := netip.MustParseAddr("10.78.0.1"), lab.Port{Proto: types.ProtoUDP, Port: 81}
	n.Serve(n.Node(), udp)
	endpoints, err := n.Agent.Endpoints(t.Context(), nil, nil)
	require.NoError(t, err)
	const next, pass = -1, 0 // results of TCX
	for _, result := range []int32{next, pass} {
		p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: "other", Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, result), asm.Return()}})
		require.NoError(t, err)
		var l link.Link
		require.NoError(t, n.Node().Do(func() (err error) {
			l, err = link.AttachTCX(link.TCXOptions{Interface: endpoints[0].Interface.HostIndex, Program: p, Attach: ebpf.AttachTCXIngress, Anchor: link.Head()})
			return err
		}))
		n.Eventually("status names the program", func() bool { return n.warns("foreign-program") })
		err = n.Try(pod.Netns, pod.Addresses[0], gateway, udp)
		require.Equal(t, result == pass, err == nil, "only a program with a final result bypasses the policy: %v", err)
		require.NoError(t, errors.Join(l.Close(), p.Close()))
		n.Eventually("the warning ends", func() bool { return !n.warns("foreign-program") })
	}
}
