package laptop

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containernetworking/cni/libcni"
	types100 "github.com/containernetworking/cni/pkg/types/100"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
	"github.com/weirnet/weir/test/kube/secondengine"
)

const (
	debianPlugins = "/usr/lib/cni"

	// engineName is that of the stand-in's DaemonSet, by which Weir recognises an engine.
	engineName = "kube-router"
)

func TestTheReadmeHoldsBesideASecondEngine(t *testing.T) {
	env := testutils.Kernel(t, append(apiserver.Needs("nft"), testutils.File(debianPlugins+"/bridge"))...)
	s := newBridged(t, env, 1)
	s.startEngine(t)
	secondengine.Play(t, s, engineName)
}

// bridged is a cluster whose pods the plugin bridge connects. Its agents are chained.
type bridged struct {
	*enforced
	t        *testing.T // of the whole scenario: the pods outlive the step that starts them
	netnsDir string
	families int      // 1: only IPv4
	pods     sync.Map // *lab.AttachedPod by name

	mu    sync.Mutex
	calls []secondengine.Call
}

func newBridged(t *testing.T, env *testutils.Env, families int) *bridged {
	s := &bridged{t: t, netnsDir: t.TempDir(), families: families}
	s.enforced = startEnforced(t, env, box.Options{
		Idle: true,
		AgentFlags: []string{
			"--chained", "--cni-merged-copy", "--chained-netns-dirs=" + s.netnsDir, "--ipv4-pool=", "--ipv6-pool=",
			"--identity-store=crd", "--deny-response=reject",
		},
	})

	for _, namespace := range []string{"network", secondengine.Namespace} {
		s.create(t, "namespaces", "{metadata: {name: "+namespace+"}}")
	}
	s.connectLaptop(t)
	for i := range s.Boxes {
		s.setUpNode(t, i)
	}
	return s
}

// setUpNode gives a node its object, and the network of the other plugin.
func (s *bridged) setUpNode(t *testing.T, i int) {
	b := s.Boxes[i]
	own, other := s.nodes[i], s.nodes[1-i]

	var ranges []string
	for f := range s.families {
		ranges = append(ranges, fmt.Sprintf(`[{"subnet": %q}]`, own.Pools[f]))
		box.Sh(t, b.Node(), "ip route add %s via %s", other.Pools[f], other.Uplink[f])
	}

	own.Pools, own.Uplink = own.Pools[:s.families], own.Uplink[:s.families]
	s.kube.AddNode(t, own)

	// A chained agent refuses the lab's choice of routing.
	b.Record.AgentArgs = slices.DeleteFunc(b.Record.AgentArgs, func(flag string) bool { return strings.HasPrefix(flag, "--routing=") })

	box.Sh(t, b.Node(), "echo 1 >/proc/sys/net/ipv4/ip_forward")
	network := fmt.Sprintf(`{"cniVersion": "1.0.0", "name": "other", "plugins": [{"type": "bridge", "isDefaultGateway": true, "hairpinMode": true,
		"ipam": {"type": "host-local", "ranges": [%s], "dataDir": %q}}]}`, strings.Join(ranges, ", "), t.TempDir())
	require.NoError(t, os.MkdirAll(filepath.Join(b.Dir(), "cni"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(b.Dir(), "cni", "10-other.conflist"), []byte(network), 0o600))
}

func (s *bridged) startEngine(t *testing.T) {
	s.server.Apply(fmt.Sprintf(`---
{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: %s, namespace: kube-system}, spec: {selector: {matchLabels: {k8s-app: %[1]s}},
  template: {metadata: {labels: {k8s-app: %[1]s}}, spec: {hostNetwork: true, containers: [{name: main, image: engine}]}}}}`, engineName))
	code, text := s.server.Do("PATCH", "/apis/apps/v1/namespaces/kube-system/daemonsets/"+engineName+"/status",
		"status: {desiredNumberScheduled: 2, currentNumberScheduled: 2, numberReady: 2}")
	require.Equal(t, http.StatusOK, code, text)

	e := &engine{t: t, server: s.server, nodes: []lab.Netns{s.Boxes[0].Node(), s.Boxes[1].Node()}}
	s.repeat(e.sync)
}

// repeat does something five times a second until the scenario ends.
func (s *bridged) repeat(do func()) {
	var loop sync.WaitGroup
	loop.Go(func() {
		for s.t.Context().Err() == nil {
			do()
			time.Sleep(200 * time.Millisecond)
		}
	})
	s.t.Cleanup(loop.Wait)
}

func (s *bridged) Command(ctx context.Context, script string) *exec.Cmd {
	return s.command(ctx, script)
}

func (s *bridged) Install(t *testing.T) {
	box.CreateCRDs(t, s.server, "*")
	s.restartAgents(t)
}

func (s *bridged) Enforce(t *testing.T) { s.restartAgents(t, "--chained-mode=enforce") }

func (s *bridged) restartAgents(t *testing.T, flags ...string) {
	for _, b := range s.Boxes {
		s.restartAgent(t, b, flags...)
	}
	s.settle()
}

// Deploy does the work of the controllers and the kubelet.
func (s *bridged) Deploy(t *testing.T, workloads ...secondengine.Workload) {
	for _, w := range workloads {
		node := w.Node - 1
		pod := &lab.AttachedPod{Pod: lab.Pod{Namespace: secondengine.Namespace, Name: w.Name}}
		pod.UID = s.schedule(t, s.nodes[node].Name, pod.Namespace, pod.Name)
		s.connect(t, s.Boxes[node], pod)

		serve(s.t, pod.Netns, fmt.Sprint(":", secondengine.Port), func(c net.Conn) { _, _ = io.Copy(c, c) })
		s.reportRunning(t, pod.Namespace, pod.Name, pod.Addresses[0])
		s.pods.Store(w.Name, pod)
		for _, server := range w.Servers {
			s.startCalls(w.Name, server)
		}
	}
}

// connect gives a pod a network namespace and the node's first network, as a runtime does.
func (s *bridged) connect(t *testing.T, b *box.Box, pod *lab.AttachedPod) {
	var err error
	pod.Netns, err = lab.NewNetns(filepath.Join(s.netnsDir, pod.Name))
	require.NoError(t, err)
	s.t.Cleanup(func() { require.NoError(s.t, pod.Netns.Remove()) })

	files, err := filepath.Glob(filepath.Join(b.Dir(), "cni", "*.conflist"))
	require.NoError(t, err)
	network, err := libcni.ConfListFromFile(files[0])
	require.NoError(t, err)

	cni := libcni.NewCNIConfigWithCacheDir([]string{debianPlugins, filepath.Dir(b.Record.Plugin)}, t.TempDir(), nil)
	runtime := &libcni.RuntimeConf{
		ContainerID: pod.UID,
		NetNS:       string(pod.Netns),
		IfName:      "eth0",
		Args:        [][2]string{{"IgnoreUnknown", "1"}, {"K8S_POD_NAMESPACE", pod.Namespace}, {"K8S_POD_NAME", pod.Name}, {"K8S_POD_UID", pod.UID}},
	}

	var result *types100.Result
	require.NoError(t, b.Node().Do(func() error {
		added, err := cni.AddNetworkList(t.Context(), network, runtime)
		if err == nil {
			result, err = types100.NewResultFromResult(added)
		}
		return err
	}))
	for _, ip := range result.IPs {
		pod.Addresses = append(pod.Addresses, netip.MustParseAddr(ip.Address.IP.String()))
	}
}

func (s *bridged) pod(name string) *lab.AttachedPod {
	pod, _ := s.pods.Load(name)
	return pod.(*lab.AttachedPod)
}

// call makes one connection, and waits for an echo.
func (s *bridged) call(client, server string) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Second)
	defer cancel()

	c, err := s.pod(client).Netns.Dial(ctx, "tcp", netip.AddrPortFrom(s.pod(server).Addresses[0], secondengine.Port).String())
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	return echoes(c)
}

// startCalls begins each call without waiting for the one before, which may be dropped.
func (s *bridged) startCalls(client, server string) {
	var open sync.WaitGroup
	s.t.Cleanup(open.Wait)
	s.repeat(func() { open.Go(func() { s.record(client, server) }) })
}

func (s *bridged) record(client, server string) {
	call := secondengine.Call{Begin: time.Now(), Client: client, Server: server}
	if err := s.call(client, server); err != nil {
		call.Problem = err.Error()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls = append(s.calls, call)
}

func (s *bridged) Calls(*testing.T) []secondengine.Call {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.calls)
}

func (s *bridged) Reaches(_ *testing.T, client, server string) bool {
	return s.call(client, server) == nil
}
