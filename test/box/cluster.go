package box

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// Cluster is several running nodes with native routing. WEIR_TEST_FLAGS gives their agents more flags,
// and WEIR_TEST_STORE=etcd or kube gives that store to each cluster that has none.
type Cluster struct {
	*lab.Lab
	// Boxes are the nodes. They share one folder, so Write of any of them reaches all.
	Boxes []*Box
	// Close takes the cluster down before the test ends.
	Close func()
}

// StartCluster brings nodes up, attaches the pods and serves the ports of pods and hosts.
// o.Files must have a Pod object for each pod; the pools of o are not used.
func StartCluster(t testing.TB, o Options, nodes []lab.NodeSpec, pods ...lab.Pod) *Cluster {
	t.Helper()
	dir, err := os.MkdirTemp("/run", "weir-box-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	original := &Box{Source: t.TempDir(), t: t}
	for name, text := range o.Files {
		original.Write(name, text)
	}
	if !o.Kube && o.Etcd == "" && os.Getenv("WEIR_TEST_STORE") == "etcd" {
		o.Etcd = apiserver.Program("etcd")
	}
	var kube *lab.Kube
	if o.Kube || o.Etcd == "" && os.Getenv("WEIR_TEST_STORE") == "kube" {
		kube = &lab.Kube{Etcd: apiserver.Program("etcd"), APIServer: apiserver.Program("kube-apiserver"), Operator: Binary(t, "weir-operator")}
	}
	agent, ready := binary(t, o.Binaries, "weir-agent"), WaitReady
	first := agent
	if o.Idle {
		first, ready = "true", func(string) error { return nil }
	}
	l, err := lab.Up(t.Context(), lab.Config{
		Dir: dir, SourceDir: original.Source, BPFRoot: filepath.Join(o.BPFRoot, "nodes"), Nodes: nodes, Pods: pods, Hosts: o.Hosts, Etcd: o.Etcd, Kube: kube, Encryption: o.Encryption,
		Agent: first, Plugin: binary(t, o.Binaries, "weir-cni"), Server: []string{Binary(t, "weir"), "lab", "serve"},
		AgentFlags: slices.Concat([]string{"--routing=native", "--conntrack-entries=8192"}, strings.Fields(os.Getenv("WEIR_TEST_FLAGS")), o.AgentFlags), Ready: ready,
	})
	if err != nil {
		t.Fatal(err)
	}
	c := &Cluster{Lab: l}
	ctx, cancel := context.WithCancel(context.Background())
	c.Close = sync.OnceFunc(func() {
		cancel()
		for _, b := range c.Boxes {
			b.serve.Wait()
			if t.Failed() {
				t.Logf("end of the log of %s:\n%s", b.Record.NodeName, tail(b.LogFile(), 10))
			}
		}
		if err := l.Down(context.Background()); err != nil {
			t.Errorf("taking the cluster down: %v", err)
		}
	})
	for _, n := range l.Nodes() {
		n.Record.Agent = agent
		c.Boxes = append(c.Boxes, &Box{Lab: n, Agent: client.New(n.Socket(), "test"), Source: l.Record.SourceDir, t: t, ctx: ctx, close: c.Close})
	}
	t.Cleanup(c.Close)
	return c
}

// Agents returns the clients of all agents.
func (c *Cluster) Agents() (out []*client.Client) {
	for _, b := range c.Boxes {
		out = append(out, b.Agent)
	}
	return out
}

// InForce waits until the folder, with that many policies, is in force on all nodes.
func (c *Cluster) InForce(policies int) {
	for _, b := range c.Boxes {
		b.InForce(policies)
	}
}
