package cmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/policy/target"
)

// agentPool connects to the agents of one cluster when they are needed.
type agentPool struct {
	nodes   []string // the ready ones first
	pods    kubeclient.Installation
	clients map[string]func() (*client.Client, error)
}

func newAgentPool(ctx context.Context, kube *kubeclient.Client, pods kubeclient.Installation) *agentPool {
	pool := &agentPool{pods: pods, clients: map[string]func() (*client.Client, error){}}

	var others []string
	for _, node := range slices.Sorted(maps.Keys(pods.Agents)) {
		pod := pods.Agents[node]
		if pod.Ready {
			pool.nodes = append(pool.nodes, node)
		} else {
			others = append(others, node)
		}
		pool.clients[node] = sync.OnceValues(func() (*client.Client, error) { return livecluster.ConnectAgent(ctx, kube, pod, node) })
	}
	pool.nodes = append(pool.nodes, others...)
	return pool
}

func (p *agentPool) agent(node string) (*client.Client, error) {
	if _, err := p.pods.Agent(node); err != nil {
		return nil, err
	}
	return p.clients[node]()
}

// withPeers returns a function that also reaches the agent of NODE@CLUSTER. contexts has those of the
// kubeconfig that are not named like their peers.
func (l *liveCluster) withPeers(ctx context.Context, own *agentPool, contexts map[string]string) func(node string) (*client.Client, error) {
	var pools sync.Map // by peer
	return func(full string) (*client.Client, error) {
		node, peer := target.CutCluster(full)
		if peer == "" {
			return own.agent(node)
		}

		open, _ := pools.LoadOrStore(peer, sync.OnceValues(func() (*agentPool, error) {
			return l.peerPool(ctx, peer, cmp.Or(contexts[peer], peer))
		}))
		pool, err := open.(func() (*agentPool, error))()
		if err != nil {
			return nil, err
		}
		return pool.agent(node)
	}
}

// peerPool leaves out --token, --user and --as, which are meant for the own cluster's server.
func (l *liveCluster) peerPool(ctx context.Context, peer, kubeContext string) (*agentPool, error) {
	kube, err := kubeclient.New(kubeclient.Options{Kubeconfig: l.options.Kubeconfig, Context: kubeContext, Timeout: l.options.Timeout})
	if err != nil {
		return nil, fmt.Errorf("the kubeconfig has no usable context %q; give one with --peer-context %s=CONTEXT", kubeContext, peer)
	}

	pods, err := kube.Find(ctx, "")
	if err != nil {
		return nil, fmt.Errorf("in the context %s: %w", kubeContext, err)
	}
	return newAgentPool(ctx, kube, pods), nil
}
