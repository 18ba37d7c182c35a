package cmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	liveStatusPoll = 2 * time.Second
	silentNodeWait = 5 * time.Second // for the agent of a node whose kubelet has stopped reporting
)

// awaitStatuses asks once, or until all agents are ready or the time is over.
func (l *liveCluster) awaitStatuses(ctx context.Context, limit time.Duration) ([]kubeclient.NodeStatus, error) {
	deadline := time.Now().Add(limit)
	for {
		nodes, err := l.statuses(ctx)
		ready := err == nil && !slices.ContainsFunc(nodes, isStarting)
		if ready || kubeclient.IsForbidden(err) || time.Now().After(deadline) || !wait.Sleep(ctx, liveStatusPoll) {
			return nodes, err
		}
	}
}

// heldWarning names a node's startup taint in its status. No agent raises it, because only the API server knows the taint.
const heldWarning = "node-held"

func isStarting(n kubeclient.NodeStatus) bool {
	return n.Status == nil || !n.Status.Ready || slices.ContainsFunc(n.Status.Components, func(c gen.Component) bool { return c.Name == heldWarning })
}

// noteStartupTaint says that a node takes no pods, if it has the key of such a taint.
func noteStartupTaint(n *kubeclient.NodeStatus, key string) {
	if key == "" {
		return
	}

	held := "the taint " + key + " keeps pods off the node until the operator sees its agent ready"
	release := fmt.Sprintf("to admit pods without that, run: kubectl taint node %s %s-", n.Node, key)
	if n.Status == nil {
		n.Problem += "; " + held + "; " + release
		return
	}

	n.Status.Components = append(n.Status.Components, gen.Component{
		Name:    heldWarning,
		State:   gen.StateWarning,
		Breaks:  gen.BreaksPods,
		Message: held,
		Next:    "mend the agent's other warnings, and check that weir-operator runs; " + release,
	})
	if n.Status.Verdict == gen.StateOk {
		n.Status.Verdict, n.Status.Summary = gen.StateWarning, heldWarning+": "+held
	}
}

// statuses returns a status or a problem for each node.
func (l *liveCluster) statuses(ctx context.Context) ([]kubeclient.NodeStatus, error) {
	kube, pods, err := l.agents(ctx)
	if err != nil && !kubeclient.IsNotInstalled(err) {
		return nil, err
	}

	l.asked = pods
	asked, unlisted := l.nodesToAsk(ctx, kube, pods)
	if len(asked) == 0 {
		return nil, cmp.Or(err, unlisted)
	}

	nodes := make([]kubeclient.NodeStatus, len(asked))
	var calls errgroup.Group
	calls.SetLimit(livecluster.ExecsAtOnce)
	for i, node := range asked {
		calls.Go(func() error {
			status, err := agentStatus(ctx, kube, pods, node)
			nodes[i] = kubeclient.NodeStatus{Node: node.Name, Status: status}
			if err != nil {
				nodes[i].Problem = printable(err.Error())
			}
			noteStartupTaint(&nodes[i], node.StartupTaint)
			return ctx.Err()
		})
	}
	return nodes, calls.Wait()
}

// mayBeChained reports whether a node has answered, and may leave room for a second engine.
func mayBeChained(n kubeclient.NodeStatus) bool { return n.Status != nil && n.Status.Routing == "" }

// noteEngineBesideSwitch adds the plugin that the emergency switch does not stop to the agents' warnings of it.
func noteEngineBesideSwitch(engine otherengine.Engine, nodes []kubeclient.NodeStatus) {
	if engine.IsAbsent {
		return
	}

	note := "; your CNI plugin may still enforce NetworkPolicies"
	if engine.Name != "" {
		note = "; " + engine.Name + " still enforces " + engine.KindsText()
	}
	for _, n := range nodes {
		if n.Status == nil {
			continue
		}
		if i := slices.IndexFunc(n.Status.Components, func(c gen.Component) bool { return c.Name == "allow-all" }); i >= 0 {
			n.Status.Components[i].Message += note
		}
	}
}

// nodesToAsk returns the nodes that should have an agent, or only those that have one if the user may not list nodes.
func (l *liveCluster) nodesToAsk(ctx context.Context, kube *kubeclient.Client, pods kubeclient.Installation) (asked []kubeclient.Node, err error) {
	all, err := kube.Nodes(ctx)
	switch {
	case kubeclient.IsForbidden(err) && len(pods.Agents) > 0:
		l.command.PrintErrln("warning: nodes without an agent are not shown:", err)
		for _, name := range slices.Sorted(maps.Keys(pods.Agents)) {
			asked = append(asked, kubeclient.Node{Name: name})
		}
		return asked, nil
	case err != nil:
		return nil, err
	}

	var unprotected []string
	for _, n := range all {
		if _, hasAgent := pods.Agents[n.Name]; n.CannotRunAgent && !hasAgent {
			unprotected = append(unprotected, n.Name)
		} else {
			asked = append(asked, n)
		}
	}
	if len(unprotected) > 0 {
		l.command.PrintErrln("warning: no policy is enforced on nodes that cannot run an agent:", spell.FirstFew(unprotected, 3))
	}
	return asked, nil
}

// agentStatus runs a command that all releases have.
func agentStatus(ctx context.Context, kube *kubeclient.Client, pods kubeclient.Installation, node kubeclient.Node) (*gen.Status, error) {
	pod, err := pods.Agent(node.Name)
	if err != nil {
		return nil, err
	}

	if node.IsSilent {
		var cancel context.CancelFunc
		cause := fmt.Errorf("no answer, and the node's kubelet has stopped reporting; see kubectl describe node %s", node.Name)
		ctx, cancel = context.WithTimeoutCause(ctx, min(silentNodeWait, kube.Timeout()), cause)
		defer cancel()
	}

	text, err := kube.Run(ctx, pod, "status", "--output=json")
	var status gen.Status
	if json.Unmarshal(text, &status) != nil || status.Verdict == "" { // warnings also change the exit code
		return nil, cmp.Or(err, fmt.Errorf("pod %s/%s printed no status; see its log", pod.Namespace, pod.Name))
	}
	return &status, nil
}
