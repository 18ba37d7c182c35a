//go:build machines

package inside

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

const (
	shopDir  = "../../../examples/shop"
	bpffs    = "/sys/fs/bpf"
	echoPort = 7000
)

// shop is the running lab. Its Node is the namespace of the switch.
type shop struct {
	*lab.Lab
	n1, n2   *lab.Lab
	uplinks  int  // how many n1 has had
	lookedUp bool // shop/api has looked rates.example.com up, and may connect there since
}

func startShop(t *testing.T) *shop {
	_, err := net.InterfaceByName("node0")
	require.NoError(t, err, "this test runs only in a guest; run make machines")
	source := t.TempDir()
	require.NoError(t, os.CopyFS(source, os.DirFS(shopDir)))
	require.NoError(t, os.CopyFS(source, os.DirFS("testdata")))
	agent, err := exec.LookPath("weir-agent")
	require.NoError(t, err)
	l, err := lab.Up(t.Context(), lab.Config{
		Dir: "/run/weir-lab", SourceDir: source, BPFRoot: bpffs + "/weir", Nodes: lab.NodeSpecs(2), Pods: shopPods(t), Hosts: shopHosts(t),
		Agent: agent, Plugin: filepath.Join(filepath.Dir(agent), "weir-cni"), Ready: waitReady(t),
		AgentFlags: []string{
			"--routing=vxlan", "--kube-proxy-replacement=full", "--service-cidrs=10.96.0.0/24,fd00:96::/112",
			"--nodeport-addresses=192.168.0.0/24,fd00:168::/64", "--conntrack-entries=8192", "--host-policy=enforce", "--host-policy-grace=0",
		},
	})
	require.NoError(t, err)
	s := &shop{Lab: l, n1: l.Nodes()[0], n2: l.Nodes()[1]}
	var server sync.WaitGroup
	server.Go(func() {
		if err := l.Serve(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		server.Wait()
		if t.Failed() {
			t.Log(sh(t, l.Node(), "tail -n 40 "+s.n1.LogFile()+" "+s.n2.LogFile()))
		}
	})
	serveEcho(t, s.end(t, "scanner").Netns, echoPort)
	serveEcho(t, s.end(t, "console").Netns, echoPort)
	serveSCTP(t, s.end(t, "api").Netns)
	serveSCTP(t, s.end(t, "db").Netns)
	s.installCards(t)
	return s
}

func shopPods(t *testing.T) (pods []lab.Pod) {
	objects, _, err := folder.Load([]string{shopDir}, folder.Options{ClusterName: "default"})
	require.NoError(t, err)
	nodes := map[string]string{"api": "n1", "scanner": "n1", "frontend": "n2", "db": "n2", "console": "n2"}
	for _, key := range objects.PodOrder {
		p := objects.Pods[key]
		pod := lab.Pod{Namespace: p.Namespace, Name: p.Name, UID: p.UID, Node: nodes[p.Name]}
		for _, port := range objects.Ports[key] {
			pod.Ports = append(pod.Ports, lab.Port{Proto: port.Proto, Port: port.Port})
		}
		pods = append(pods, pod)
	}
	return pods
}

func shopHosts(t *testing.T) (hosts []lab.Host) {
	outside, err := folder.Outside(shopDir + "/lab/outside.yaml")
	require.NoError(t, err)
	for _, h := range outside {
		host := lab.Host{Name: h.Name, Addresses: h.Addrs}
		for _, port := range h.Ports {
			host.Ports = append(host.Ports, lab.Port{Proto: port.Proto, Port: port.Port})
		}
		hosts = append(hosts, host)
	}
	return hosts
}

func serveEcho(t *testing.T, ns lab.Netns, port uint16) {
	var servers sync.WaitGroup
	t.Cleanup(servers.Wait)
	require.NoError(t, lab.ServePorts(t.Context(), &servers, ns, []lab.Port{{Proto: types.ProtoTCP, Port: port}, {Proto: types.ProtoUDP, Port: port}}, nil))
}

// end finds a pod, an outside host or a node by its name.
func (s *shop) end(t *testing.T, name string) lab.Source {
	end, err := s.Source(name)
	require.NoError(t, err)
	return end
}

func (s *shop) agents() []*client.Client {
	return []*client.Client{client.New(s.n1.Socket(), "test"), client.New(s.n2.Socket(), "test")}
}

func waitReady(t *testing.T) func(socket string) error {
	return func(socket string) error {
		agent := client.New(socket, "test")
		return retry(10*time.Minute, func() error {
			status, err := agent.Status(t.Context())
			if err == nil && !status.Ready {
				return fmt.Errorf("not ready: %s", status.Summary)
			}
			return err
		})
	}
}

// restart gives an agent further flags, which it keeps.
func restart(t *testing.T, node *lab.Lab, flags ...string) {
	require.NoError(t, node.StopAgent())
	node.Record.AgentArgs = append(node.Record.AgentArgs, flags...)
	require.NoError(t, node.StartReady(waitReady(t)))
}

func isLinux61(t *testing.T) bool {
	var name unix.Utsname
	require.NoError(t, unix.Uname(&name))
	return string(name.Release[:4]) == "6.1."
}

// sh runs a script that must succeed. It also works during a test's cleanup.
func sh(t *testing.T, ns lab.Netns, script string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), box.Scaled(patience))
	defer cancel()
	out, err := box.OutputIn(ns, exec.CommandContext(ctx, "sh", "-ec", script))
	require.NoError(t, err, "%s\n%s", script, out)
	return out
}

const (
	patience   = 5 * time.Minute // for a condition
	answerTime = 5 * time.Second // for one attempt
)

func retry(limit time.Duration, attempt func() error) error {
	return box.Poll(box.Scaled(limit), time.Second, attempt)
}

// eventually logs the first failure, so that the output shows what did not work at once.
func eventually(t *testing.T, attempt func() error) {
	t.Helper()
	if err := attempt(); err != nil {
		t.Log("waiting:", err)
		require.NoError(t, retry(patience, attempt))
	}
}
