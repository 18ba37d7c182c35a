package cmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/bothends"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/policy/target"
)

// whyInCluster judges a connection in Weir and in the cluster's second engine, and warns of what neither verdict shows.
func (a *app) whyInCluster(ctx context.Context, q whyQuestion, o *whyOptions) (gen.Explanation, error) {
	engine, unread := o.live.cluster().Engine(ctx)
	o.request.Engine = engine.Name
	o.request.EngineKinds = engine.Kinds

	e, err := o.live.why(ctx, q, o)
	if err != nil {
		return e, err
	}

	if unread == nil || !o.live.routesPods(ctx) {
		a.stderr().warn(engineWarnings(engine, unread)...)
	}
	if engine.HasCalicoPolicies {
		a.stderr().warn("Calico's own policies were not judged; weir policy explain --live judges them")
	}
	if engine.HasEKSPolicies {
		a.stderr().warn("the policies of networking.k8s.aws were not judged, and may block this")
	}
	return e, nil
}

// routesPods reports whether an agent says that Weir routes the pods' packets, which then bypass any other engine.
// It needs no right besides those of weir why.
func (l *liveCluster) routesPods(ctx context.Context) bool {
	kube, pods, err := l.agents(ctx)
	if err != nil {
		return false
	}

	for node, pod := range pods.Agents {
		if pod.Ready {
			status, err := agentStatus(ctx, kube, pods, kubeclient.Node{Name: node})
			return err == nil && status.Routing != ""
		}
	}
	return false
}

// why asks the agents of both ends.
func (l *liveCluster) why(ctx context.Context, q whyQuestion, o *whyOptions) (gen.Explanation, error) {
	for _, end := range []string{q.from, q.to} {
		if isNodeLocal(end) {
			return gen.Explanation{}, usageError{fmt.Sprintf("%q means something else on each node; give NAMESPACE/NAME, node:NAME or an address", end)}
		}
	}

	kube, pods, err := l.agents(ctx)
	if err != nil {
		return gen.Explanation{}, err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	own := newAgentPool(ctx, kube, pods)

	// The own cluster may be written like a peer.
	local := func(end string) string {
		if name, peer := target.CutCluster(end); peer == kube.Context {
			end = name
		}
		return inNamespace(end, kube.Namespace)
	}

	cluster := bothends.Cluster{Nodes: own.nodes, Agent: l.withPeers(ctx, own, o.peerContexts)}
	return cluster.Explain(ctx, bothends.Question{
		From:    local(q.from),
		To:      local(q.to),
		Port:    q.port,
		Proto:   q.proto,
		Request: o.request,
		Node:    o.node,
	})
}

// isNodeLocal reports whether an end is an endpoint id or "this node".
func isNodeLocal(end string) bool { return end == "node" || strings.Trim(end, "0123456789") == "" }

// inNamespace completes the bare name of a pod, workload, Service or Ingress. An empty namespace changes nothing.
func inNamespace(end, namespace string) string {
	if namespace == "" {
		return end
	}

	kind, rest, _ := strings.Cut(end, ":")
	name, _, _ := strings.Cut(rest, ":")
	if target.HasBackends(end) && !strings.ContainsAny(name, "/.") {
		return kind + ":" + namespace + "/" + rest
	}

	words := strings.Split(end, "/")
	bareName := !strings.ContainsAny(end, "/.:") && end != target.World && !isNodeLocal(end)
	kindAndName := len(words) == 2 && target.WorkloadKind(words[0]) != ""
	if bareName || kindAndName {
		return namespace + "/" + end
	}
	return end
}
