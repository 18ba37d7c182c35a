//go:build kube

package kube

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	tree     = "../.."
	agnhost  = "registry.k8s.io/e2e-test-images/agnhost:2.66.1" // the name that the specs use; nothing is pulled
	patience = 5 * time.Minute
)

// cluster is a running cluster. The API server and the scripts run beside the node "node1". The router of the nodes is the outside.
type cluster struct {
	*apiserver.Server
	t        *testing.T
	env      []string // of all scripts
	netns    string
	families []string
	outside  *testutils.Netns
	reports  string
	nodes    []*node
	extras
}

// extras are the further needs of a test.
type extras struct {
	programs string // of the image agnhost, as image.sh takes them; empty: only agnhost
	evicts   bool   // the kubelets evict pods that use too much of the disk
	reboots  bool   // the nodes keep images and containers on the disk
	drops    bool   // denied packets get no answer, as by default, which makes probes slow
	stays    bool   // the network plugin is not uninstalled, so its links are no leak
	network  string // a script of node/ that connects the pods; empty: Weir does
	images   string // shell words for the archives that the nodes import; empty: Weir's
	nftables bool   // kube-proxy has that mode, and not its default iptables
	subnets  bool   // each node has a subnet of its own, and the router drops the addresses of pods
	firewall bool   // the nodes drop forwarded packets by default, as with Docker
	site     site
}

// site places a cluster beside others on one link. The zero value is for a test's only cluster.
type site struct {
	context string // its name in a kubeconfig with several clusters
	skip    int    // so many addresses of the link are left to other clusters
	pods    map[string]string
}

func startCluster(t *testing.T, families string, kubeProxy bool, more extras) *cluster {
	netns := startKernelTest(t)
	c := newCluster(t, netns, testutils.NewNetns(t), families, more)
	c.makeOutside()
	c.start(kubeProxy)
	return c
}

// startKernelTest returns the test's own network namespace.
func startKernelTest(t *testing.T) string {
	t.Parallel()
	needs := apiserver.Needs("kubelet", "containerd", "runc", "helm", "agnhost")
	return testutils.Kernel(t, append(needs, testutils.File(tree+"/build/weir-image.tar"))...).Path()
}

func newCluster(t *testing.T, netns string, outside *testutils.Netns, families string, more extras) *cluster {
	reports, err := filepath.Abs(filepath.Join(tree, "build/kube", t.Name(), more.site.context))
	require.NoError(t, err)
	c := &cluster{t: t, netns: netns, families: strings.Split(families, ","), outside: outside, reports: reports, extras: more}
	c.env = append(os.Environ(), "PATH="+filepath.Dir(apiserver.Program("containerd"))+":"+os.Getenv("PATH"), "NO_PROXY=*", "GOGC=400",
		"OUTSIDE="+c.outside.Path(), "KUBECACHEDIR="+t.TempDir(), "REPORTS="+reports, "NETWORK="+more.network)
	c.must(`rm -rf "$REPORTS"`)
	return c
}

// start starts the API server and the first node.
func (c *cluster) start(kubeProxy bool) {
	t := c.t
	mode := "iptables"
	if c.nftables {
		mode = "nftables"
	}
	c.env = append(c.env, fmt.Sprint("KUBE_PROXY=", kubeProxy), "PROXY_MODE="+mode)

	var pods, services []string
	for _, family := range c.families {
		pods = append(pods, cmp.Or(c.site.pods[family], networks[family].pods))
		services = append(services, networks[family].services)
	}
	if c.stays {
		t.Cleanup(func() {
			c.must(`for link in $(ip -br link | grep -oE '^(lxc|weir|cni|flannel\.|veth|eni)\w+'); do ip link delete $link || true; done`)
		})
	}
	first := c.newNode(c.netns)
	c.Server = apiserver.Start(t, apiserver.Options{Netns: c.netns, Addr: netip.MustParseAddr(first.addrs[0]), Controllers: true, Flags: []string{
		"--service-cluster-ip-range=" + strings.Join(services, ","),
		"--enable-aggregator-routing", // the server runs outside the node's cgroups, so it may have no cluster IPs
	}})
	c.env = append(c.env, "KUBECONFIG="+c.Admin, "API_SERVER="+first.addrs[0], "POD_CIDRS="+strings.Join(pods, ","), "SERVICE_CIDRS="+strings.Join(services, ","))
	c.env = append(c.env, first.env...)
	c.startNode(first)
}

// node is a machine of the cluster.
type node struct {
	number           int
	name, dir, netns string
	addrs, env       []string
	unlink, stop     func() // they may be called again
}

// newNode connects the next node to the outside.
func (c *cluster) newNode(netns string) *node {
	number := c.site.skip + len(c.nodes) + 1
	n := &node{number: number, name: fmt.Sprint("node", len(c.nodes)+1), dir: c.t.TempDir(), netns: netns}
	for _, family := range c.families {
		n.addrs = append(n.addrs, fmt.Sprint(c.subnet(n, family), number+1))
	}
	n.env = []string{"NODE=" + n.dir, "NODE_NAME=" + n.name, fmt.Sprint("EVICTS=", c.evicts), fmt.Sprint("DISK=", c.reboots), "NODE_IPS=" + strings.Join(n.addrs, ",")}
	c.nodes = append(c.nodes, n)
	c.link(n)
	return n
}

// addNode starts the next node.
func (c *cluster) addNode() { c.startNode(c.newNode(testutils.NewNetns(c.t).Path())) }

// startNode fills the node's folder and boots it. After the test, it checks that the machine is as before.
func (c *cluster) startNode(n *node) {
	const machine = `sysctl vm.overcommit_memory vm.panic_on_oom kernel.panic kernel.panic_on_oops kernel.keys kernel.hostname
		ls -d /sys/fs/cgroup/{,*/}kubepods /run/containerd /var/lib/{kubelet,containerd} /var/log/pods /opt/cni/bin/weir-cni || true`
	before := c.must(machine)
	c.t.Cleanup(func() { assert.Equal(c.t, before, c.must(machine)) })
	c.must(fmt.Sprintf(`NODE=%q; mkdir -p %q; ln -s %[2]q "$NODE/log"
		cp test/kube/node/* %q %q "$NODE"; cp %q "$NODE/kubelet.kubeconfig"; cp "$KUBECONFIG" "$NODE/admin.kubeconfig"
		ln -sr %s "$NODE"
		ENTRYPOINT='["/agnhost"]' CMD='["pause"]' install/image.sh %s "$NODE/agnhost.tar" %s`,
		n.dir, filepath.Join(c.reports, n.name), c.CAFile, c.KeyFile, c.Kubeconfig("system:node:"+n.name, "system:nodes"),
		cmp.Or(c.images, "build/weir-image.tar"), agnhost, cmp.Or(c.programs, "agnhost=/agnhost")))
	c.boot(n)
	c.eventually("kubectl get serviceaccount/default node/" + n.name)
}

// boot runs node.sh until the node is stopped or the test ends.
func (c *cluster) boot(n *node) {
	logs := filepath.Join(c.reports, n.name)
	cmd := c.command(context.Background(), `cd "$NODE"; exec nsenter --net=`+n.netns+` bash node.sh >>log/node.log 2>&1`)
	cmd.Env = slices.Concat(c.env, n.env)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // it must clean up after Ctrl-C
	leash, err := cmd.StdinPipe()
	require.NoError(c.t, err)
	require.NoError(c.t, cmd.Start())
	n.stop = sync.OnceFunc(func() {
		leash.Close()
		assert.NoError(c.t, cmd.Wait(), apiserver.Tail(filepath.Join(logs, "node.log")))
	})
	c.t.Cleanup(func() {
		if c.t.Failed() && n == c.nodes[len(c.nodes)-1] && cmd.ProcessState == nil { // once, while all nodes still run
			out, _ := c.try(`set +e; kubectl get pods -A -o wide; kubectl get events -A --field-selector type=Warning | tail -20
				tail "$REPORTS"/node*/{node,containerd,kubelet}.log; bin/weir status --all-nodes`)
			c.t.Logf("%s\nthe logs are in %s", out, c.reports)
		}
		n.stop()
	})
}

// reboot cuts the power of a node other than node1, so its peers get no last packet, and starts it again. The node loses
// its processes, cgroups, network namespace, pins and /run. It keeps its disk, its MAC, and the kernel's boot ID and clock.
func (c *cluster) reboot(n *node) {
	c.must("nsenter --net=$OUTSIDE ip link set nomaster dev " + n.port())
	n.stop()
	n.unlink()
	n.netns = testutils.NewNetns(c.t).Path()
	c.link(n)
	c.boot(n)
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
	var out string
	err := box.Poll(patience, 2*time.Second, func() (err error) {
		out, err = c.try(script)
		return err
	})
	require.NoError(c.t, err, "%s\n%s", script, out)
}

// commands returns the first block of commands below a heading of a page.
func (c *cluster) commands(page, heading string) string {
	c.t.Helper()
	text, err := os.ReadFile(filepath.Join(tree, page))
	require.NoError(c.t, err)
	block := regexp.MustCompile("(?s)# " + heading + "\n.*?```sh test=\\w+\n(.*?)```").FindSubmatch(text)
	require.NotNil(c.t, block, "%s has no commands below %q", page, heading)
	return string(block[1])
}

// follow runs the first block of commands below a heading of the page.
func (c *cluster) follow(heading string) {
	c.t.Helper()
	begin := time.Now()
	out := c.must(c.commands(page, heading))
	c.t.Logf("%s (%.0f s):\n%s", heading, time.Since(begin).Seconds(), out)
}
