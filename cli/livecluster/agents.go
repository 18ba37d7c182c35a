package livecluster

import (
	"context"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/version"
)

// ExecsAtOnce limits the agents that a command asks at the same time.
const ExecsAtOnce = 16

// Cluster is one of the kubeconfig.
type Cluster struct {
	Options        kubeclient.Options
	AgentNamespace string // empty: the default one, or else any
}

// Agents finds Weir's pods.
func (c *Cluster) Agents(ctx context.Context) (*kubeclient.Client, kubeclient.Installation, error) {
	kube, err := kubeclient.New(c.Options)
	if err != nil {
		return nil, kubeclient.Installation{}, err
	}
	pods, err := kube.Find(ctx, c.AgentNamespace)
	return kube, pods, err
}

// Flows returns a client for the flows of all nodes, which works until ctx ends.
func (c *Cluster) Flows(ctx context.Context) (*transport.Client, error) {
	kube, pods, err := c.Agents(ctx)
	if err != nil {
		return nil, err
	}
	return OpenFlows(ctx, kube, pods)
}

// ConnectAgent reaches the REST API of the agent in a pod. The connection ends with ctx.
func ConnectAgent(ctx context.Context, kube *kubeclient.Client, pod kubeclient.Pod, node string) (*client.Client, error) {
	conn, err := kube.DialAgent(ctx, pod, kubeclient.RESTSocket)
	if err != nil {
		return nil, err
	}
	return client.Over(conn, node, version.String(), client.WithTimeout(kube.Timeout())), nil
}

// Answer is what the agent of a node has said.
type Answer[T any] struct {
	Node  string
	Value T
	Err   error
}

// AskAgents calls the REST API of all agents, and sorts the answers by node.
func AskAgents[T any](ctx context.Context, c *Cluster, ask func(context.Context, *client.Client) (T, error)) ([]Answer[T], error) {
	kube, pods, err := c.Agents(ctx)
	if err != nil {
		return nil, err
	}

	answers := make([]Answer[T], len(pods.Agents))
	var calls errgroup.Group
	calls.SetLimit(ExecsAtOnce)
	for i, node := range slices.Sorted(maps.Keys(pods.Agents)) {
		calls.Go(func() error {
			ctx, hangUp := context.WithCancel(ctx)
			defer hangUp()

			agent, err := ConnectAgent(ctx, kube, pods.Agents[node], node)
			if err == nil {
				answers[i].Value, err = ask(ctx, agent)
			}
			answers[i].Node, answers[i].Err = node, err
			return nil
		})
	}
	return answers, calls.Wait()
}
