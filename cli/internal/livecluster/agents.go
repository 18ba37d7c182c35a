package livecluster

import (
	"context"

	"github.com/weirnet/weir/cli/internal/clusterflows"
	"github.com/weirnet/weir/cli/internal/kubeclient"
	"github.com/weirnet/weir/pkg/client"
	"github.com/weirnet/weir/pkg/hubble/transport"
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
	return clusterflows.Open(ctx, kube, pods)
}

// ConnectAgent reaches the REST API of the agent in a pod. The connection ends with ctx.
func ConnectAgent(ctx context.Context, kube *kubeclient.Client, pod kubeclient.Pod, node string) (*client.Client, error) {
	conn, err := kube.DialAgent(ctx, pod, kubeclient.RESTSocket)
	if err != nil {
		return nil, err
	}
	return client.Over(conn, node, version.String(), client.WithTimeout(kube.Timeout())), nil
}
