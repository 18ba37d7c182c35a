//go:build linux

package cmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/cli/mesh"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// labCluster is one of the two clusters of a lab.
type labCluster struct {
	name, folder string
	config       lab.Config
	skipped      []string
	lab          *lab.Lab
}

// labUpMesh starts two clusters, and joins them as weir mesh join does.
func (a *app) labUpMesh(ctx context.Context, o *labOptions, flags *pflag.FlagSet, folder string) error {
	clusters, err := o.meshClusters(ctx, flags, folder)
	if err == nil {
		err = labRoot()
	}
	if err != nil {
		return err
	}

	first, second := &clusters[0], &clusters[1]
	if first.lab, err = lab.Up(ctx, first.config); err != nil {
		return err
	}

	var problems []string
	kubeconfig := filepath.Join(first.lab.Dir(), "kubeconfig")
	if second.lab, err = first.lab.AddPeer(ctx, second.name, second.config); err == nil {
		problems, err = a.joinLabs(ctx, clusters, kubeconfig)
	}
	if err != nil {
		return errors.Join(err, first.lab.Down(context.WithoutCancel(ctx)))
	}

	var lines []string
	for _, c := range clusters {
		awaitLab(ctx, c.lab)
		lines = append(lines, c.lines()...)
	}
	lines = append(lines, joinedLines(problems)...)
	return a.printLines(append(lines, fmt.Sprintf("ask the mesh with: weir lab --dir %s exec node -- weir mesh status --kubeconfig %s", o.dir, kubeconfig))...)
}

// meshClusters checks the flags, and reads both folders.
func (o *labOptions) meshClusters(ctx context.Context, flags *pflag.FlagSet, folder string) (clusters [2]labCluster, _ error) {
	folder, err := filepath.Abs(folder)
	if err != nil {
		return clusters, err
	}
	if o.dir, err = filepath.Abs(o.dir); err != nil {
		return clusters, err
	}

	peer, peerFolder, _ := strings.Cut(o.peer, "=")
	clusters = [2]labCluster{{name: cmp.Or(o.knownAs, filepath.Base(folder)), folder: folder}, {name: peer, folder: peerFolder}}
	switch _, err := o.nodeSpecs(); {
	case err != nil:
		return clusters, err
	case peerFolder == "":
		return clusters, usageError{"give the second cluster as --peer NAME=DIR"}
	case peer == clusters[0].name:
		return clusters, usageError{fmt.Sprintf("both clusters have the name %q; give the first one another with --known-as", peer)}
	case flags.Changed("store") && o.store != "kube":
		return clusters, usageError{"a mesh needs --store kube; leave the flag out"}
	case 2*o.nodes > lab.MaxNodes:
		return clusters, usageError{fmt.Sprintf("--nodes counts for each cluster; give at most %d", lab.MaxNodes/2)}
	}
	o.store = "kube"

	nodes := lab.NodeSpecs(2 * o.nodes)
	for i := range clusters {
		c := &clusters[i]
		if !mesh.IsName(c.name) {
			return clusters, usageError{fmt.Sprintf("%q is no name for a cluster; give --known-as and --peer names such as east and west", c.name)}
		}

		own := nodes[i*o.nodes : (i+1)*o.nodes]
		ranges := giveRanges(own, 77+i)
		if c.config, c.skipped, err = o.config(ctx, c.folder, own); err != nil {
			return clusters, err
		}
		c.config.Mesh = true
		c.config.AgentFlags = append(c.config.AgentFlags, "--cluster-name="+c.name, "--pod-cidrs="+ranges)
	}
	return clusters, nil
}

// giveRanges moves the pools of some nodes to 10.NET.0.0/16 and fd00:NET::/32, and returns these.
func giveRanges(nodes []lab.NodeSpec, net int) string {
	for i := range nodes {
		nodes[i].Pools = []netip.Prefix{
			netip.MustParsePrefix(fmt.Sprintf("10.%d.%d.0/24", net, i+1)),
			netip.MustParsePrefix(fmt.Sprintf("fd00:%d:%d::/112", net, i+1)),
		}
	}
	return fmt.Sprintf("10.%d.0.0/16,fd00:%[1]d::/32", net)
}

func (a *app) joinLabs(ctx context.Context, clusters [2]labCluster, kubeconfig string) (problems []string, _ error) {
	merged, err := kubeclient.Merge([]string{clusters[0].name, clusters[1].name}, []string{clusters[0].lab.Kubeconfig(), clusters[1].lab.Kubeconfig()})
	if err == nil {
		err = atomicfile.Write(kubeconfig, merged, 0o600)
	}
	if err != nil {
		return nil, err
	}

	var sides [2]mesh.Cluster
	for i, c := range clusters {
		api, err := kubeclient.New(kubeclient.Options{Kubeconfig: kubeconfig, Context: c.name, Dial: c.lab.Node().Dial})
		if err != nil {
			return nil, err
		}

		agents := map[string]mesh.Agent{}
		for _, n := range c.lab.Nodes() {
			agents[n.Record.NodeName] = agentAt(n.Socket())
		}
		sides[i] = mesh.Cluster{API: api, Namespace: kubeclient.DefaultNamespace, Agents: agents, Name: c.name, WithoutControllers: true}
	}

	plan, err := mesh.Prepare(ctx, sides[0], sides[1])
	if err == nil {
		err = plan.Apply(ctx, meshStepTimeout, a.tell)
	}
	if err != nil {
		return nil, err
	}
	return plan.Problems(ctx, meshStepTimeout), nil
}

// agentAt runs the commands in this process.
func agentAt(socket string) mesh.Agent {
	return func(ctx context.Context, args ...string) ([]byte, error) {
		var out bytes.Buffer
		root := (&app{out: &out, errOut: io.Discard}).root()
		root.PersistentPreRunE = nil // no change of the signals
		root.SetArgs(slices.Concat(args, []string{"--socket", socket}))
		err := root.ExecuteContext(ctx)
		return out.Bytes(), err
	}
}

func (c labCluster) lines() []string {
	lines := []string{fmt.Sprintf("cluster %s in %s; change its policies in %s", c.name, c.lab.Dir(), c.lab.Record.SourceDir)}
	for _, n := range c.lab.Nodes() {
		lines = append(lines, fmt.Sprintf("  node %s; ask its agent with: weir --socket %s status", n.Record.NodeName, n.Socket()))
		for _, p := range n.Record.Pods {
			lines = append(lines, fmt.Sprintf("    pod %s %v", p.Key(), p.Addresses))
		}
	}
	return slices.Concat(lines, c.lab.HostPodLines(), c.skipped)
}
