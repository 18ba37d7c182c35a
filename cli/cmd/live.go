package cmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/pkg/flow/transport"
)

// liveHelp ends the help of the commands that can ask the agents of a cluster.
const liveHelp = "With --live, the command asks the agents of a cluster through its API server. It also does so when run as kubectl weir, " +
	"or on a machine with a kubeconfig and no agent. See https://weirnet.github.io/weir/node/#which-cluster"

// nodeFolders exist on a node, also while its agent is down.
var nodeFolders = []string{filepath.Dir(defaultSocket), "/var/lib/weir"}

func onNode() bool { return slices.ContainsFunc(nodeFolders, fileExists) }

// liveCluster holds the flags that choose a cluster of the kubeconfig.
type liveCluster struct {
	options        kubeclient.Options
	live           bool
	agentNamespace string
	command        *cobra.Command

	asked kubeclient.Installation // by the last call of statuses
}

// flags adds the flags for reading objects.
func (l *liveCluster) flags(c *cobra.Command) *cobra.Command {
	l.command = c
	fl := c.Flags()
	defer groupFlags(fl, clusterFlagGroup)()

	o := &l.options
	fl.BoolVar(&l.live, "live", false, "use the cluster of the kubeconfig; --kubeconfig, --kube-context and the like imply it")
	kubeconfigFlags(fl, o)
	fl.StringVar(&o.User, "user", "", "`NAME` of the kubeconfig's user to use")
	fl.StringVar(&o.Token, "token", "", "bearer `TOKEN` for the API server")
	fl.StringVar(&o.As, "as", "", "`USER` to impersonate")
	fl.StringArrayVar(&o.AsGroups, "as-group", nil, "`GROUP` to impersonate; may be repeated")
	fl.DurationVar(&o.Timeout, "request-timeout", kubeclient.DefaultTimeout, "time limit of a request to the API server")
	return c
}

func kubeconfigFlags(fl *pflag.FlagSet, o *kubeclient.Options) {
	defer groupFlags(fl, clusterFlagGroup)()
	fl.StringVar(&o.Kubeconfig, "kubeconfig", "", "the kubeconfig `FILE` (default: KUBECONFIG, or ~/.kube/config)")
	fl.StringVar(&o.Context, "kube-context", "", "`NAME` of the kubeconfig's context to use (default: the current one)")
}

// agentFlags adds the flags for reading objects and for asking agents.
func (l *liveCluster) agentFlags(c *cobra.Command) *cobra.Command {
	l.agentNamespaceFlag(c)
	c.Long += "\n\n" + liveHelp
	return l.flags(c)
}

func (l *liveCluster) agentNamespaceFlag(c *cobra.Command) {
	defer groupFlags(c.Flags(), clusterFlagGroup)()
	c.Flags().StringVar(&l.agentNamespace, "agent-namespace", kubeclient.DefaultNamespace,
		"namespace of the agents' pods; if the default has none, all are searched")
}

// addContextAlias gives kubectl's --context to the commands in which the name has no other meaning.
func addContextAlias(c *cobra.Command) {
	if f := c.Flags().Lookup("kube-context"); f != nil && c.Flags().Lookup("context") == nil {
		c.Flags().AddFlag(&pflag.Flag{
			Name:        "context",
			Usage:       "`NAME` of the kubeconfig's context to use; the same as --kube-context",
			Value:       f.Value,
			Hidden:      f.Hidden,
			Annotations: f.Annotations,
		})
	}
	for _, sub := range c.Commands() {
		addContextAlias(sub)
	}
}

// asPlugin reports whether the program runs as "kubectl weir".
func asPlugin() bool { return strings.HasPrefix(filepath.Base(os.Args[0]), "kubectl-") }

// chosen reports whether a flag asks for a cluster.
func (l *liveCluster) chosen() bool {
	o := l.options
	return l.live || o.Kubeconfig+o.Context+o.User+o.Token+o.As != "" || len(o.AsGroups) > 0
}

// direct reports whether a flag names one agent or relay.
func (l *liveCluster) direct() bool {
	return l.command.Flags().Changed("socket") || l.command.Flags().Changed("server")
}

// explicit is chosen, but refuses flags that contradict each other.
func (l *liveCluster) explicit() (bool, error) {
	if l.chosen() && l.direct() {
		return false, usageError{"--socket and --server name one agent or relay, but --live and kubectl's flags name a cluster; give only one of them"}
	}
	return l.chosen(), nil
}

// wanted reports whether a command asks the agents of a cluster. Without a flag, a node never does, so that its scripts
// notice when its own agent is down.
func (l *liveCluster) wanted() (bool, error) {
	switch {
	case l.chosen():
		return l.explicit()
	case l.direct() || l.command.Flags().Changed("live"):
		return false, nil
	case asPlugin():
		return true, nil
	case os.Getenv("WEIR_SOCKET_PATH") != "" || onNode():
		return false, nil
	}

	kube, err := kubeclient.New(l.options)
	if errors.Is(err, kubeclient.ErrNoConfig) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	l.command.PrintErrf("weir: no agent runs here; asking the cluster of the context %q\n", kube.Context)
	l.live = true
	return true, nil
}

// withClusterHint adds the other ways to an agent to the error about a missing socket.
func withClusterHint(c *cobra.Command, err error) error {
	fl := c.Flags()
	noSocket := v1.CodeOf(err) == v1.CodeUnreachable && errors.Is(err, fs.ErrNotExist)
	live := fl.Lookup("live")
	hasLive := live != nil && !live.Hidden
	if !noSocket || !hasLive || fl.Changed("socket") || onNode() {
		return err
	}

	switch {
	case fl.Lookup("server") != nil:
		return fmt.Errorf("%w; for a cluster, give --live or --kubeconfig, or a relay with --server", err)
	case fl.Lookup("all-nodes") != nil:
		return fmt.Errorf("%w; for a cluster, give --all-nodes or --kubeconfig", err)
	}
	return fmt.Errorf("%w; for a cluster, give --live or --kubeconfig", err)
}

// cluster returns the one that the flags choose.
func (l *liveCluster) cluster() *livecluster.Cluster {
	cluster := &livecluster.Cluster{Options: l.options}
	if l.command.Flags().Changed("agent-namespace") {
		cluster.AgentNamespace = l.agentNamespace
	}
	return cluster
}

// agents finds Weir's pods.
func (l *liveCluster) agents(ctx context.Context) (*kubeclient.Client, kubeclient.Installation, error) {
	return l.cluster().Agents(ctx)
}

// flows returns a client for the flows of all nodes, which works until ctx ends.
func (l *liveCluster) flows(ctx context.Context) (*transport.Client, error) {
	return l.cluster().Flows(ctx)
}
