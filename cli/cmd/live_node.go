package cmd

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/version"
)

// nodeAccess says what a command does with its agent. That decides what --live means without --node.
type nodeAccess int

const (
	reads           nodeAccess = iota // all nodes answer
	searches                          // all nodes are asked, and one that has the object is enough
	follows                           // needs --node, because its output has no end
	changes                           // needs --node
	changesWithArgs                   // reads if it has no argument
	readsMaps                         // cannot work through the agent's API
)

// nodeCommands are the commands that work on one agent.
var nodeCommands = map[string]nodeAccess{
	"bpf ct":               readsMaps,
	"bpf endpoint":         readsMaps,
	"bpf ipcache":          readsMaps,
	"bpf metrics":          readsMaps,
	"bpf policy":           readsMaps,
	"config list":          reads,
	"config set":           changes,
	"egress list":          reads,
	"endpoint audit":       changes,
	"endpoint enforcement": changes,
	"endpoint get":         searches,
	"endpoint list":        reads,
	"endpoint log":         searches,
	"endpoint quiet":       changes,
	"endpoint timeline":    searches,
	"flows stats":          reads,
	"fqdn cache":           reads,
	"fqdn clean":           changes,
	"fqdn get":             searches,
	"fqdn list":            reads,
	"identity get":         searches,
	"identity list":        reads,
	"ip list":              reads,
	"log level":            changesWithArgs,
	"log show":             reads,
	"monitor":              follows,
	"node list":            reads,
	"node probes":          reads,
	"policy apply":         changes,
	"policy delete":        changes,
	"policy get":           reads,
	"policy list":          reads,
	"policy status":        reads,
	"service get":          reads,
	"service list":         reads,
	"source accept":        changes,
	"source list":          reads,
	"version":              reads,
}

// nodeFlagHelp is the help of --node.
var nodeFlagHelp = map[nodeAccess]string{
	reads:           "with --live, ask only the node with this `NAME` (default: all nodes)",
	searches:        "with --live, ask only the node with this `NAME` (default: all nodes)",
	follows:         "`NAME` of the node to follow; --live requires it",
	changes:         "`NAME` of the node to change; --live requires it",
	changesWithArgs: "with --live, `NAME` of the node; a change requires it (default: all nodes)",
}

// nodeCommand lets one of the nodeCommands reach the agents of a cluster.
type nodeCommand struct {
	*app
	access nodeAccess
	live   liveCluster
	node   string
	run    func(*cobra.Command, []string) error // asks app.agent
}

// addNodeFlags gives --live and --node to the nodeCommands below c, whose own path has these words.
func (a *app) addNodeFlags(c *cobra.Command, words ...string) {
	for _, sub := range c.Commands() {
		a.addNodeFlags(sub, append(slices.Clip(words), sub.Name())...)
	}
	access, found := nodeCommands[strings.Join(words, " ")]
	if !found {
		return
	}

	n := &nodeCommand{app: a, access: access, run: c.RunE}
	c.RunE = n.dispatch

	defer groupFlags(c.Flags(), clusterFlagGroup)()
	n.live.agentNamespaceFlag(c)
	n.live.flags(c)
	c.Flags().StringVar(&n.node, "node", "", nodeFlagHelp[access])
	if access == readsMaps { // it takes the flags only to explain why they cannot work
		c.Flags().VisitAll(func(f *pflag.Flag) { f.Hidden = true })
	}
}

// dispatch runs the command on the local agent, on one node, or on all. Only a flag chooses a cluster: a command that
// was meant for this node must not reach whichever cluster the kubeconfig names.
func (n *nodeCommand) dispatch(c *cobra.Command, args []string) error {
	if n.remote != nil { // this is the run for one of all nodes
		return n.run(c, args)
	}

	live, err := n.live.explicit()
	switch {
	case err != nil:
		return err
	case !live && n.node != "":
		return usageError{"--node chooses among the nodes of a cluster; add --live"}
	case !live:
		return n.run(c, args)
	case n.access == readsMaps:
		return mapsNeedTheNode(append([]string{c.Name()}, args...))
	case n.node != "":
		return n.runOnNode(c, args)
	case n.access == follows:
		return usageError{c.CommandPath() + " follows one node; give --node NAME, or follow all nodes with weir observe --live --follow"}
	case n.access == changes || (n.access == changesWithArgs && len(args) > 0):
		return usageError{c.CommandPath() + " changes one node; give --node NAME (kubectl get pods -A -o wide shows the node of each pod)"}
	}
	return n.runOnAllNodes(c)
}

// mapsNeedTheNode is the error of "weir bpf WORDS --live".
func mapsNeedTheNode(words []string) error {
	return fmt.Errorf("weir bpf reads the kernel's maps, which the agent's API does not serve; run it in the pod of the node's agent: "+
		"kubectl -n %s exec POD -- weir bpf %s; or collect the maps with weir sysdump --live", kubeclient.DefaultNamespace, strings.Join(words, " "))
}

// runOnNode prints what the command would print on the node.
func (n *nodeCommand) runOnNode(c *cobra.Command, args []string) error {
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	kube, pods, err := n.live.agents(ctx)
	if err != nil {
		return err
	}

	n.remote = newRemoteAgent(ctx, kube, pods, n.node)
	return n.remote.explain(n.run(c, args))
}

// remoteAgent is the agent of a node, behind an exec in its pod.
type remoteAgent struct {
	node string
	dial func() (*client.Client, error)

	connected *client.Client
	dialErr   error
}

// newRemoteAgent dials nothing yet. The connection ends with ctx.
func newRemoteAgent(ctx context.Context, kube *kubeclient.Client, pods kubeclient.Installation, node string) *remoteAgent {
	dial := func() (*client.Client, error) {
		pod, err := pods.Agent(node)
		if err != nil {
			return nil, err
		}
		return livecluster.ConnectAgent(ctx, kube, pod, node)
	}
	return &remoteAgent{node: node, dial: dial}
}

// client dials at its first call. That is as late as possible, because the agent closes a connection that stays silent,
// as it would while "policy apply -" waits for its input. If the dial fails, so does each call, and explain says why.
func (r *remoteAgent) client() *client.Client {
	if r.connected != nil {
		return r.connected
	}

	r.connected, r.dialErr = r.dial()
	if r.dialErr != nil {
		closed, _ := net.Pipe()
		_ = closed.Close()
		r.connected = client.Over(closed, r.node, version.String())
	}
	return r.connected
}

// explain returns the reason why the agent was not reached, or else the error of the command that has used it.
func (r *remoteAgent) explain(err error) error {
	if r.dialErr != nil {
		return r.dialErr
	}
	return err
}
