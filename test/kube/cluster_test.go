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

// The router has the number 1 in a network, and node N has N+1.
var networks = map[string]struct{ prefix, link, pods, services string }{
	"ipv4": {"192.0.2.", "/24", "10.244.0.0/16", "10.96.0.0/16"},
	"ipv6": {"2001:db8::", "/64 nodad", "fd00:244::/56", "fd00:96::/112"},
}

// cluster is a running cluster. The API server and the scripts run beside the node "node1". The router of the nodes is the outside.
type cluster struct {
	*apiserver.Server
	t        *testing.T
	env      []string // of all scripts
	netns    string
	families []string
	outside  *testutils.Netns
	reports  string
	nodes    int
	extras
}

// extras are the further needs of a test.
type extras struct {
	programs string // of the image agnhost, as image.sh takes them; empty: only agnhost
	evicts   bool   // the kubelets evict pods that use too much of the disk
}

func startCluster(t *testing.T, families string, kubeProxy bool, more extras) *cluster {
	t.Parallel()
	needs := apiserver.Needs("kubelet", "containerd", "runc", "helm", "netpol.test")
	node := testutils.Kernel(t, append(needs, testutils.File(tree+"/build/weir-image.tar"))...)
	reports, err := filepath.Abs(filepath.Join(tree, "build/kube", t.Name()))
	require.NoError(t, err)
	c := &cluster{t: t, netns: node.Path(), families: strings.Split(families, ","), outside: testutils.NewNetns(t), reports: reports, nodes: 1, extras: more}
	c.env = append(os.Environ(), "PATH="+filepath.Dir(apiserver.Program("containerd"))+":"+os.Getenv("PATH"), "NO_PROXY=*", "GOGC=400",
		"OUTSIDE="+c.outside.Path(), "KUBECACHEDIR="+t.TempDir(), "REPORTS="+reports, fmt.Sprint("KUBE_PROXY=", kubeProxy))
	c.must(`rm -rf "$REPORTS"; nsenter --net=$OUTSIDE ip link add name wire address 02:00:00:00:00:01 up type bridge mcast_snooping 0`)

	var pods, services []string
	for _, family := range c.families {
		require.Contains(t, networks, family)
		n := networks[family]
		c.must(fmt.Sprintf("nsenter --net=$OUTSIDE ip addr add %s1%s dev wire", n.prefix, n.link))
		pods, services = append(pods, n.pods), append(services, n.services)
	}
	addrs := c.link(1, c.netns)
	c.Server = apiserver.Start(t, apiserver.Options{Netns: c.netns, Addr: netip.MustParseAddr(addrs[0]), Controllers: true, Flags: []string{
		"--service-cluster-ip-range=" + strings.Join(services, ","),
		"--enable-aggregator-routing", // the server runs outside the node's cgroups, so it may have no cluster IPs
	}})
	c.env = append(c.env, "KUBECONFIG="+c.Admin, "API_SERVER="+addrs[0], "POD_CIDRS="+strings.Join(pods, ","), "SERVICE_CIDRS="+strings.Join(services, ","))
	c.env = append(c.env, c.startNode("node1", c.netns, addrs)...)
	return c
}

// link connects the namespace of a node to the outside, and returns its addresses.
func (c *cluster) link(number int, netns string) (addrs []string) {
	script := fmt.Sprintf(`node="nsenter --net=%s"; $node ip link add eth0 type veth peer name node%d netns $OUTSIDE
		nsenter --net=$OUTSIDE ip link set node%[2]d master wire up; $node ip link set eth0 up; $node ip link set lo up`, netns, number)
	for _, family := range c.families {
		n := networks[family]
		addrs = append(addrs, fmt.Sprint(n.prefix, number+1))
		script += fmt.Sprintf("; $node ip addr add %s%d%s dev eth0; $node ip route add default via %[1]s1", n.prefix, number+1, n.link)
	}
	c.must(script)
	c.t.Cleanup(func() { c.must("nsenter --net=" + netns + " ip link delete eth0") })
	return addrs
}

// addNode starts the next node.
func (c *cluster) addNode() {
	c.nodes++
	netns := testutils.NewNetns(c.t).Path()
	c.startNode(fmt.Sprint("node", c.nodes), netns, c.link(c.nodes, netns))
}

// startNode runs node.sh until the test ends, and then checks that the machine is as before. It returns the node's variables.
func (c *cluster) startNode(name, netns string, addrs []string) []string {
	const machine = `sysctl vm.overcommit_memory vm.panic_on_oom kernel.panic kernel.panic_on_oops kernel.keys kernel.hostname
		ls -d /sys/fs/cgroup/{,*/}kubepods /run/containerd /var/lib/{kubelet,containerd} /var/log/pods /opt/cni/bin/weir-cni || true`
	before, dir, logs := c.must(machine), c.t.TempDir(), filepath.Join(c.reports, name)
	c.must(fmt.Sprintf(`NODE=%q; mkdir -p %q; ln -s %[2]q "$NODE/log"
		cp test/kube/node/* %q %q "$NODE"; cp %q "$NODE/kubelet.kubeconfig"; cp "$KUBECONFIG" "$NODE/admin.kubeconfig"
		ln -s "$PWD/build/weir-image.tar" "$NODE"
		ENTRYPOINT='["/agnhost"]' CMD='["pause"]' install/image.sh %s "$NODE/agnhost.tar" %s`,
		dir, logs, c.CAFile, c.KeyFile, c.Kubeconfig("system:node:"+name, "system:nodes"), agnhost, cmp.Or(c.programs, "agnhost=/agnhost")))
	env := []string{"NODE=" + dir, "NODE_NAME=" + name, fmt.Sprint("EVICTS=", c.evicts), "NODE_IPS=" + strings.Join(addrs, ",")}
	node := c.command(context.Background(), `cd "$NODE"; exec nsenter --net=`+netns+` bash node.sh >log/node.log 2>&1`)
	node.Env = slices.Concat(c.env, env)
	node.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // it must clean up after Ctrl-C
	leash, err := node.StdinPipe()
	require.NoError(c.t, err)
	require.NoError(c.t, node.Start())
	c.t.Cleanup(func() {
		if c.t.Failed() {
			out, _ := c.try(`set +e; kubectl get pods -A -o wide; kubectl get events -A --field-selector type=Warning | tail -20
				tail ` + logs + `/{node,containerd,kubelet}.log; bin/weir status --all-nodes`)
			c.t.Logf("%s\nthe logs are in %s", out, logs)
		}
		leash.Close()
		assert.NoError(c.t, node.Wait(), apiserver.Tail(filepath.Join(logs, "node.log")))
		assert.Equal(c.t, before, c.must(machine))
	})
	c.eventually("kubectl get serviceaccount/default node/" + name)
	return env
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
