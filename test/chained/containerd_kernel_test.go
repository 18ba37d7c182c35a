package chained

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	cri "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	k3sSocket = "/run/k3s/containerd/containerd.sock"
	k3sConf   = "/var/lib/rancher/k3s/agent/etc/cni/net.d"
	k3sBin    = "/var/lib/rancher/k3s/data/cni"

	containerdConfig = `version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[grpc]
address = "` + k3sSocket + `"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
disable_cgroup = true
containerd = {snapshotter = "native"}
cni = {conf_dir = "` + k3sConf + `", bin_dir = "` + k3sBin + `"}
`
)

// runtimeNode has Debian's containerd with the folders of k3s, and a stale /opt/cni/bin with all plugins.
type runtimeNode struct {
	*node
	root       string // its run and var/lib are those of containerd
	containerd cri.RuntimeServiceClient
	sandboxes  int // made so far
}

func startContainerd(t *testing.T) *runtimeNode {
	program := apiserver.Program("containerd1")
	testutils.Needs(t, testutils.Tool(program), testutils.Tool("runc"), testutils.Tool("busybox"))
	program, err := filepath.EvalSymlinks(program)
	require.NoError(t, err)
	image := exec.CommandContext(t.Context(), "../../install/image.sh", "localhost/pause:1", t.TempDir()+"/pause.tar")
	image.Env = append(os.Environ(), `ENTRYPOINT=["/bin/sleep", "3600"]`)
	box.Must(t, image)
	root, err := os.MkdirTemp("", "node") // short enough for sockets
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(root)) })

	n := &runtimeNode{node: startNode(t, ptp), root: root}
	n.sh("cd %s; mkdir -p run .%s; for dir in opt/cni/bin .%s; do mkdir -p $dir; cp %s/ptp %[4]s/loopback %[4]s/host-local $dir; done",
		root, k3sConf, k3sBin, debianPlugins)
	n.writeNetwork("0.3.0", "10.79.0.0/24")
	require.NoError(t, os.WriteFile(root+"/config.toml", []byte(containerdConfig), 0o600))
	cmd := exec.Command("nsenter", "--net="+string(n.Node()), "unshare", "--pid", "--mount-proc", "--kill-child", "sh", "-ec",
		`mkdir -p ".$3"; mount -n --bind "$3" ".$3"; mount -n --rbind run /run; mount -n --bind var/lib /var/lib
		PATH=$0:$PATH; containerd --config config.toml &
		until [ -S $1 ]; do kill -0 $!; sleep 0.1; done
		ctr -a $1 -n k8s.io images import --snapshotter native "$2"; wait`, filepath.Dir(program), k3sSocket, image.Args[2], filepath.Dir(n.Socket()))
	cmd.Dir = root
	process := apiserver.Run(t, cmd, root+"/log")
	conn, err := grpc.NewClient("unix://"+root+k3sSocket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	n.containerd = cri.NewRuntimeServiceClient(conn)
	t.Cleanup(func() { // runc must remove its cgroups
		left, err := n.containerd.ListPodSandbox(n.limited(), &cri.ListPodSandboxRequest{})
		for _, sandbox := range left.GetItems() {
			err = errors.Join(err, n.endSandbox(sandbox.Id))
		}
		assert.NoError(t, errors.Join(err, conn.Close()))
	})
	process.Await(t, func() error {
		images, err := cri.NewImageServiceClient(conn).ListImages(n.limited(), &cri.ListImagesRequest{})
		if !strings.Contains(images.String(), "localhost/pause:1") {
			return errors.Join(errors.New("containerd has no image"), err)
		}
		return nil
	})
	return n
}

func (n *runtimeNode) limited() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	n.t.Cleanup(cancel)
	return ctx
}

func (n *runtimeNode) writeNetwork(version, subnet string) {
	n.sh(`cd %s; echo '{"name": "other", "cniVersion": %q, "plugins": [{"type": "ptp", "ipam": {"type": "host-local", "subnet": %q}}]}' >new
		mv new 10-other.conflist`, n.root+k3sConf, version, subnet)
}

// awaitLoaded waits until the network in containerd's memory has a text, or lacks it.
func (n *runtimeNode) awaitLoaded(text string, want bool) {
	n.t.Helper()
	n.Eventually(fmt.Sprintf("containerd's network has %s: %t", text, want), func() bool {
		status, err := n.containerd.Status(n.limited(), &cri.StatusRequest{Verbose: true})
		return err == nil && status.Info["lastCNILoadStatus"] == "OK" && strings.Contains(status.Info["cniconfig"], text) == want
	})
}

func (n *runtimeNode) runSandbox(namespace string) (id string, err error) {
	n.sandboxes++
	name := fmt.Sprint("sandbox-", n.sandboxes)
	n.writePod(&pod{Namespace: namespace, Name: name, UID: name, Labels: "app=web"}, false)
	answer, err := n.containerd.RunPodSandbox(n.limited(), &cri.RunPodSandboxRequest{
		Config: &cri.PodSandboxConfig{Metadata: &cri.PodSandboxMetadata{Namespace: namespace, Name: name, Uid: name}}})
	return answer.GetPodSandboxId(), err
}

func (n *runtimeNode) endSandbox(id string) error {
	_, stopped := n.containerd.StopPodSandbox(n.limited(), &cri.StopPodSandboxRequest{PodSandboxId: id})
	_, removed := n.containerd.RemovePodSandbox(n.limited(), &cri.RemovePodSandboxRequest{PodSandboxId: id})
	return errors.Join(stopped, removed)
}

func (n *runtimeNode) awaitOutput(text string, args ...string) {
	n.t.Helper()
	n.Eventually(text, func() bool { out, _ := n.runWeir(args...); return strings.Contains(out, text) })
}

func TestAuditedPodsOfContainerdStartAndEndThroughTheFailuresOfWeir(t *testing.T) {
	n := startContainerd(t)
	program := n.root + k3sBin + "/weir-cni"
	running, err := n.runSandbox("audited")
	require.NoError(t, err)
	replacePod := func(when string) {
		t.Helper()
		next, err := n.runSandbox("audited")
		require.NoError(t, err, when)
		require.NoError(t, n.endSandbox(running), when)
		running = next
		leases, _ := filepath.Glob(n.root + "/var/lib/cni/networks/other/10.*")
		require.Len(t, leases, 1, when)
	}

	n.restart("--cni-host-root="+n.root, "--cni-conf-dir=/etc/cni/net.d", "--cni-bin-dir=/opt/cni/bin/", "--cni-wait=1s")
	n.awaitOutput(k3sBin, "status")
	replacePod("with a wrong folder")
	n.awaitOutput(n.connect("audited", "adopted-pod", "app=web").Name, "endpoint", "list")

	n.restart("--cni-bin-dir=/opt/cni/bin")
	n.awaitLoaded("weir-cni", true)
	replacePod("with the chart's defaults")
	n.awaitOutput(fmt.Sprint("sandbox-", n.sandboxes), "endpoint", "list")
	require.NoFileExists(t, n.root+"/opt/cni/bin/weir-cni")
	require.NoDirExists(t, n.root+"/etc")

	require.NoError(t, os.Remove(program))
	n.Eventually("the program is back", func() bool { _, err := os.Stat(program); return err == nil })
	replacePod("after the program was removed")

	require.NoError(t, unix.Kill(n.Record.AgentPID, unix.SIGSTOP))
	replacePod("with a hung agent")

	n.stop()
	n.writeNetwork("1.0.0", "10.79.1.0/24")
	replacePod("with a killed agent")
	n.awaitLoaded("10.79.1.0", true)

	n.start()
	n.awaitLoaded("weir-cni", true)
	replacePod("with another cniVersion")
	require.NoError(t, n.StopAgent())
	require.NoError(t, os.Remove(program))
	n.awaitLoaded("weir-cni", false)
	replacePod("without agent and program")

	n.start("--chained-enforce-namespaces=shop")
	n.awaitLoaded("weir-cni", true)
	require.NoError(t, n.StopAgent())
	replacePod("without an agent, beside an enforced namespace")
	_, err = n.runSandbox("shop")
	require.ErrorContains(t, err, "weir-agent is not running")

	n.cleanUp()
	require.NoFileExists(t, program)
	n.awaitLoaded("weir-cni", false)
	replacePod("after the cleanup")
}
