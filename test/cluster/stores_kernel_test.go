package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

var orderSeed = flag.Uint64("order", 0, "the seed of the order in which agents change their store; 0: a random one")

// The commands for a lab with a store in docs/cluster.md, with the results that they must have.
func TestTheShopWithEachStore(t *testing.T) {
	env := testutils.Kernel(t, append(apiserver.Needs(), tools...)...)
	text, err := os.ReadFile("../../examples/shop/lab/expected.txt")
	require.NoError(t, err)
	want, err := lab.ReadTables(bytes.NewReader(text))
	require.NoError(t, err)
	dir, err := os.MkdirTemp("/run", "weir-stores-")
	require.NoError(t, err)
	run := func(args ...string) string {
		out, _ := exec.Command(box.Binary(t, "weir"), append([]string{"lab", "--dir", dir}, args...)...).CombinedOutput()
		return string(out)
	}
	t.Cleanup(func() { run("down"); os.Remove(dir) })
	up := []string{"up", "../../examples/shop", "--nodes", "3", "--bpffs", env.BPFRoot, "--store"}
	path := filepath.Dir(apiserver.Program("kube-apiserver")) + ":" + os.Getenv("PATH")
	t.Setenv("PATH", "")
	require.Regexp(t, `"kube-apiserver": executable file not found .*; download it`, run(append(up, "kube")...))
	t.Setenv("PATH", path)

	for store, name := range map[string]string{"etcd": "etcd", "kube": "api"} {
		require.Contains(t, run(append(up, store)...), "node n2: shop/api, ops/scanner\n")
		l, err := lab.Open(dir)
		require.NoError(t, err)
		check := func() {
			t.Helper()
			require.EventuallyWithT(t, func(c *assert.CollectT) {
				var first []gen.Identity
				for i, n := range l.Nodes() {
					var list []gen.Identity
					require.NoError(c, json.Unmarshal([]byte(weir(t, "--socket", n.Socket(), "identity", "list", "-o", "json")), &list))
					list = slices.DeleteFunc(list, func(id gen.Identity) bool { return id.Scope != "global" })
					for k := range list {
						list[k].References = 0
					}
					if i == 0 {
						first = list
					}
					require.Len(c, list, len(l.Record.Pods))
					require.Equal(c, first, list)
					require.NotContains(c, weir(t, "--socket", n.Socket(), "status"), "not answered")
				}
			}, time.Minute, 100*time.Millisecond)
			var got []lab.Table
			out := run("probe", "-o", "json")
			require.NoError(t, json.Unmarshal([]byte(out), &got), out)
			require.Empty(t, lab.Compare(want, got), store)
		}
		check()
		require.Regexp(t, "^ok", weir(t, "--socket", l.Nodes()[0].Socket(), "status"))
		require.Contains(t, run("start", name), "it runs already")
		if testmode.Long() { // the tests under traffic do the same without the command
			require.Empty(t, run("stop", name, "--wipe")+run("start", name))
			check()
		}
		if store == "kube" {
			require.Equal(t, len(l.Record.Pods), strings.Count(run("exec", "node", "--", "kubectl", "--kubeconfig", l.Kubeconfig(), "--cache-dir", t.TempDir(), "get", "wid", "-o", "name"), "weiridentity"))
		}
		require.Empty(t, run("down"))
		require.NoDirExists(t, dir)
		processes, _ := filepath.Glob("/proc/[0-9]*/cwd")
		for _, p := range processes {
			cwd, _ := os.Readlink(p)
			require.NotContains(t, cwd, dir, "a program of the store still runs")
		}
	}
}

// The agents go from local numbers to etcd, to the API server, and back to local numbers, one by
// one in a random order. No allowed datagram may be lost, no denied one may pass, and all nodes
// must learn of new labels while their stores differ.
func TestTheStoreChangesUnderTraffic(t *testing.T) {
	env := testutils.Kernel(t, append(apiserver.Needs(), tools...)...)
	seed := cmp.Or(*orderSeed, rand.Uint64())
	t.Logf("repeat it with -order=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	changeStores(t, env, random, "vxlan")
	if testmode.Long() {
		changeStores(t, env, random, "native")
	}
}

func changeStores(t *testing.T, env *testutils.Env, random *rand.Rand, routing string) {
	o := box.Options{BPFRoot: env.BPFRoot, Etcd: apiserver.Program("etcd"), Kube: true, Files: map[string]string{}}
	var movers []lab.Pod // one on each node; the label since names its node's store
	for _, n := range lab.NodeSpecs(3) {
		o.Files[n.Name+".yaml"] = box.PodYAML("t", n.Name, "since=local", "")
		movers = append(movers, lab.Pod{Namespace: "t", Name: n.Name, Node: n.Name})
	}
	c, count := startStreams(t, o, routing, movers...)
	defer c.Close()
	former := "local"
	for _, store := range []string{"etcd", "crd", "local"} {
		order := random.Perm(len(c.Boxes))
		t.Logf("to %s in the order %v", store, order)
		for k, i := range order {
			n := c.Boxes[i]
			changeStore(t, n, store)
			file := n.Record.NodeName + ".yaml"
			text, err := os.ReadFile(filepath.Join(n.Source, file))
			require.NoError(t, err)
			n.Write(file, strings.Replace(string(text), `"`+former+`"`, `"`+store+`"`, 1))
			for _, other := range c.Boxes {
				awaitLabel(t, other, n.Record.Pods[1], "k8s:since="+store)
			}
			if k == 0 {
				stay(beyondGrace)
			}
		}
		if former = store; store != "local" {
			awaitNumbers(t, c, "client", "foe", "n1", "n2", "n3", "server")
		}
		if store == "etcd" {
			claimOtherNumbers(t, c)
		}
	}
	count()
}

// changeStore restarts an agent, and waits until it has only the numbers of its new store. The
// short form waits only on the way to crd, where nodes with the numbers of two stores must meet.
func changeStore(t *testing.T, n *box.Box, store string) {
	finished := func() int {
		log, _ := os.ReadFile(n.LogFile())
		return bytes.Count(log, []byte("shared=true"))
	}
	require.NoError(t, n.KillAgent())
	before := finished()
	n.Restart(t, "--identity-store="+store)
	if store == "crd" || store == "etcd" && testmode.Long() {
		n.Eventually(n.Record.NodeName+" has the numbers of "+store, func() bool { return finished() > before })
	}
}

// awaitLabel waits until a node gives a label to both addresses of a pod.
func awaitLabel(t *testing.T, n *box.Box, pod *lab.AttachedPod, label string) {
	for _, a := range pod.Addresses {
		n.Eventually(fmt.Sprintf("%s knows that %s has %s", n.Record.NodeName, pod.Key(), label), func() bool {
			list, err := n.Agent.Identities(t.Context(), nil)
			require.NoError(t, err)
			number := uint32(identityOf(t, n, a))
			return slices.ContainsFunc(list, func(id gen.Identity) bool { return id.ID == number && slices.Contains(id.Labels, label) })
		})
	}
}

// claimOtherNumbers leaves numbers in the API server, as an earlier use of it would: client gets
// the present number of foe, and foe that of client.
func claimOtherNumbers(t *testing.T, c *box.Cluster) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer func() { cancel(); running.Wait() }()
	client, err := k8s.NewClient(k8s.Access{Kubeconfig: c.Kubeconfig(), Dial: func(call context.Context, network, address string) (conn net.Conn, err error) {
		if conn, err = c.Node().Dial(call, network, address); err == nil {
			context.AfterFunc(ctx, func() { conn.Close() })
		}
		return conn, err
	}})
	require.NoError(t, err)
	one := k8s.NewStore(client, "earlier")
	running.Go(func() { one.Run(ctx, store.Unread{}) })
	n1 := c.Boxes[0]
	n1.Eventually("the API server is read", func() bool { return one.Status().Problem == nil })
	list, err := n1.Agent.Identities(ctx, nil)
	require.NoError(t, err)
	list = slices.DeleteFunc(list, func(id gen.Identity) bool {
		return !slices.Contains(id.Labels, "k8s:pod=client") && !slices.Contains(id.Labels, "k8s:pod=foe")
	})
	require.Len(t, list, 2)
	for i, id := range list {
		set, err := labels.ParseArray(id.Labels...)
		require.NoError(t, err)
		other := identity.NumericIdentity(list[1-i].ID)
		got, err := one.Claim(ctx, set, other)
		require.NoError(t, err)
		require.Equal(t, other, got)
	}
}
