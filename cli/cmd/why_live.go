package cmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/internal/bothends"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/target"
)

// whyInCluster judges a connection in Weir and in the cluster's second engine, and warns of what neither verdict shows.
func (a *app) whyInCluster(ctx context.Context, q whyQuestion, o *whyOptions) (gen.Explanation, error) {
	engine, unread := o.live.cluster().Engine(ctx)
	o.request.Engine = engine.Name

	e, err := o.live.why(ctx, q, o)
	switch {
	case err != nil:
	case engine.HasCalicoPolicies:
		a.stderr().warn("Calico's own policies were not judged; weir policy explain --live judges them")
	case unread != nil && needsOtherKind(e):
		a.stderr().warn("a plugin that enforces only NetworkPolicies may block this, and none could be looked for: " + unread.Error())
	}
	return e, err
}

// needsOtherKind reports whether a rule of another kind allows a connection at a pod that a NetworkPolicy isolates.
func needsOtherKind(e gen.Explanation) bool {
	isNetworkPolicy := func(p gen.PolicyRef) bool { return p.Kind == k8s.KindNetworkPolicy }
	for _, j := range []*gen.DirectionVerdict{e.Egress, e.Ingress} {
		isAllowedByRule := j != nil && j.Verdict == gen.VerdictAllow && j.Rule.Kind == gen.RulePolicy
		if isAllowedByRule && !isNetworkPolicy(j.Rule.Policy) && slices.ContainsFunc(j.Isolating, isNetworkPolicy) {
			return true
		}
	}
	return slices.ContainsFunc(e.Parts, needsOtherKind)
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
