//go:build kube

package kube

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	tree     = "../.."
	agnhost  = "registry.k8s.io/e2e-test-images/agnhost:2.66.1" // the name that the specs use; nothing is pulled
	patience = 5 * time.Minute
)

var networks = map[string]struct{ node, router, link, pods, services string }{
	"ipv4": {"192.0.2.2", "192.0.2.1", "/24", "10.244.0.0/16", "10.96.0.0/16"},
	"ipv6": {"2001:db8::2", "2001:db8::1", "/64 nodad", "fd00:244::/56", "fd00:96::/112"},
}

// cluster is a running cluster of the node "node1". Its router is the outside.
type cluster struct {
	*apiserver.Server
	t       *testing.T
	env     []string // of all scripts
	netns   string
	dir     string // of node.sh
	reports string
}

func startCluster(t *testing.T, families string, kubeProxy bool) *cluster {
	t.Parallel()
	needs := apiserver.Needs("kubelet", "containerd", "runc", "helm", "netpol.test")
	node := testutils.Kernel(t, append(needs, testutils.File(tree+"/build/weir-image.tar"))...)
	outside := testutils.NewNetns(t)
	testutils.VethPair(t, "eth0", outside, "eth0")
	reports, err := filepath.Abs(filepath.Join(tree, "build/kube", t.Name()))
	require.NoError(t, err)
	c := &cluster{t: t, netns: node.Path(), dir: t.TempDir(), reports: reports}
	c.env = append(os.Environ(), "PATH="+filepath.Dir(apiserver.Program("containerd"))+":"+os.Getenv("PATH"), "NO_PROXY=*", "GOGC=400",
		"OUTSIDE="+outside.Path(), "NODE="+c.dir, "KUBECACHEDIR="+t.TempDir(), "REPORTS="+reports, fmt.Sprint("KUBE_PROXY=", kubeProxy))

	var addrs, pods, services []string
	for family := range strings.SplitSeq(families, ",") {
		require.Contains(t, networks, family)
		n := networks[family]
		c.must(fmt.Sprintf("ip addr add %[1]s%[3]s dev eth0; ip route add default via %[2]s; nsenter --net=$OUTSIDE ip addr add %[2]s%[3]s dev eth0", n.node, n.router, n.link))
		addrs, pods, services = append(addrs, n.node), append(pods, n.pods), append(services, n.services)
	}
	c.Server = apiserver.Start(t, apiserver.Options{Netns: c.netns, Addr: netip.MustParseAddr(addrs[0]), Controllers: true, Flags: []string{
		"--service-cluster-ip-range=" + strings.Join(services, ","),
		"--enable-aggregator-routing", // the server runs outside the node's cgroups, so it may have no cluster IPs
	}})
	c.env = append(c.env, "KUBECONFIG="+c.Admin, "API_SERVER="+addrs[0], "NODE_IPS="+strings.Join(addrs, ","),
		"POD_CIDRS="+strings.Join(pods, ","), "SERVICE_CIDRS="+strings.Join(services, ","))
	c.must(fmt.Sprintf(`rm -rf "$REPORTS"; mkdir -p "$REPORTS"; ln -s "$REPORTS" "$NODE/log"
		cp test/kube/node/* %q %q "$NODE"; cp %q "$NODE/kubelet.kubeconfig"; cp "$KUBECONFIG" "$NODE/admin.kubeconfig"
		ln -s "$PWD/build/weir-image.tar" "$NODE"
		ENTRYPOINT='["/agnhost", "pause"]' install/image.sh %s "$NODE/agnhost.tar" agnhost=/agnhost`,
		c.CAFile, c.KeyFile, c.Kubeconfig("system:node:node1", "system:nodes"), agnhost))
	c.startNode()
	return c
}

// startNode runs node.sh until the test ends, and then checks that the machine is as before.
func (c *cluster) startNode() {
	const machine = `sysctl vm.overcommit_memory vm.panic_on_oom kernel.panic kernel.panic_on_oops kernel.keys kernel.hostname
		ls -d /sys/fs/cgroup/{,*/}kubepods /run/containerd /var/lib/{kubelet,containerd} /var/log/pods /opt/cni/bin/weir-cni || true`
	before := c.must(machine)
	node := c.command(context.Background(), `cd "$NODE"; exec bash node.sh >log/node.log 2>&1`)
	node.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // it must clean up after Ctrl-C
	leash, err := node.StdinPipe()
	require.NoError(c.t, err)
	require.NoError(c.t, node.Start())
	c.t.Cleanup(func() {
		if c.t.Failed() {
			out, _ := c.try(`set +e; kubectl get pods -A -o wide; kubectl get events -A --field-selector type=Warning | tail -20
				tail "$REPORTS"/{node,containerd,kubelet}.log; ` + weir + `status`)
			c.t.Logf("%s\nthe logs are in %s", out, c.reports)
		}
		leash.Close()
		assert.NoError(c.t, node.Wait(), apiserver.Tail(filepath.Join(c.reports, "node.log")))
		assert.Equal(c.t, before, c.must(machine))
	})
	c.eventually("kubectl get node/node1 serviceaccount/default")
}

// command makes a bash script that runs at the top of the tree, in the node's network namespace.
func (c *cluster) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", "--net="+c.netns, "bash", "-ec", script)
	cmd.Dir, cmd.Env, cmd.WaitDelay = tree, c.env, time.Second
	return cmd
}

func (c *cluster) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	out, err := c.command(ctx, script).CombinedOutput()
	return string(out), err
}

func (c *cluster) must(script string) string {
	c.t.Helper()
	out, err := c.try(script)
	require.NoError(c.t, err, "%s\n%s", script, out)
	return out
}

// eventually repeats a script until it succeeds.
func (c *cluster) eventually(script string) {
	c.t.Helper()
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(2 * time.Second) {
		if _, err := c.try(script); err == nil {
			return
		}
	}
	c.must(script)
}

// follow runs the first block of commands below a heading of the page.
func (c *cluster) follow(heading string) {
	c.t.Helper()
	text, err := os.ReadFile(filepath.Join(tree, page))
	require.NoError(c.t, err)
	block := regexp.MustCompile("(?s)# " + heading + "\n.*?```sh test=\\w+\n(.*?)```").FindSubmatch(text)
	require.NotNil(c.t, block, "%s has no commands below %q", page, heading)
	begin := time.Now()
	out := c.must(string(block[1]))
	c.t.Logf("%s (%.0f s):\n%s", heading, time.Since(begin).Seconds(), out)
}
