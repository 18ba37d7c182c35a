package unmanaged

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/internal/kubeapi"
	"github.com/weirnet/weir/cli/remote"
	"github.com/weirnet/weir/pkg/wait"
)

const retryEvery = 5 * time.Second

// codeOutsidePool is the agent's warning about a pod with an address of a former prefix.
const codeOutsidePool = "pod-outside-pool"

// State says whether a pod can be restarted, or was.
type State string

// The states.
const (
	Restartable State = "restartable"
	Manual      State = "manual"  // no controller would create it again
	Unknown     State = "unknown" // its node has no agent that answers
	Blocked     State = "blocked" // by a PodDisruptionBudget
	Failed      State = "failed"  // the eviction
	Evicted     State = "evicted"
)

// Pod is a running pod for which no agent has shown an endpoint in its node's prefixes.
type Pod struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	UID       string `json:"uid"`
	Node      string `json:"node"`
	State     State  `json:"state"`
	Reason    string `json:"reason,omitempty"`
}

// Find returns the pods in the order of their namespaces and names. It fails only if the pods cannot be listed.
func Find(ctx context.Context, c remote.Cluster) ([]Pod, error) {
	// The pods are read first: each that runs by then has its endpoint when the agent is asked.
	running, err := c.Get(ctx, kubeapi.Query{Resource: "pods", AllNamespaces: true, Fields: kubeapi.Running})
	if err != nil {
		return nil, err
	}
	agents, out := askAgents(ctx, c, c.AgentsAmong(running)), []Pod{}
	for _, o := range running {
		m, agent := o.Metadata, agents[o.Spec.NodeName]
		p := Pod{Namespace: m.Namespace, Name: m.Name, UID: m.UID, Node: o.Spec.NodeName, State: Restartable}
		switch {
		case o.Spec.HostNetwork:
			continue
		case agent == nil:
			p.State, p.Reason = Unknown, c.NoAgent()
		case agent.err != nil:
			p.State, p.Reason = Unknown, agent.err.Error()
		case agent.has[m.Namespace+"/"+m.Name]:
			continue
		case !slices.ContainsFunc(m.OwnerReferences, func(o remote.Owner) bool { return o.Controller && o.Kind != "Node" }): // a Node owns static pods
			p.State, p.Reason = Manual, "no controller would create it again"
		case agent.outside[m.Namespace+"/"+m.Name]:
			p.Reason = "its address is outside the node's pod prefixes"
		}
		out = append(out, p)
	}
	return out, nil
}

// answer is that of an agent.
type answer struct {
	has, outside map[string]bool // by namespace/name: pods within and outside the node's prefixes
	err          error
}

// askAgents returns the answers by node. A starting agent lists no endpoints, so the status comes first.
func askAgents(ctx context.Context, c remote.Cluster, agents map[string]remote.Object) map[string]*answer {
	out := map[string]*answer{}
	for node, a := range c.Run(ctx, agents, func(string) string { return "weir status -o json; weir endpoint list -o json" }) {
		has, outside, err := podsOf(agents[node].Metadata.Name, a.Text, a.Err)
		out[node] = &answer{has, outside, err}
	}
	return out
}

// podsOf returns the pods for which an agent has endpoints.
func podsOf(agent string, text []byte, err error) (has, outside map[string]bool, _ error) {
	var status struct {
		Ready      bool
		Components []gen.Component
	}
	var endpoints []struct{ Pod gen.PodRef }
	if d := json.NewDecoder(bytes.NewReader(text)); err == nil {
		if err = d.Decode(&status); err == nil {
			err = d.Decode(&endpoints)
		}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("the agent %s does not answer: %w", agent, err)
	}
	if !status.Ready {
		return nil, nil, fmt.Errorf("the agent %s is still starting", agent)
	}
	has, outside = map[string]bool{}, map[string]bool{}
	for _, e := range endpoints {
		has[e.Pod.Namespace+"/"+e.Pod.Name] = true
	}
	for _, c := range status.Components {
		if c.Name == codeOutsidePool {
			has[c.Subject], outside[c.Subject] = false, true
		}
	}
	return has, outside, nil
}

// Restart evicts the restartable pods and sets their states. It tries blocked ones again until patience is over or ctx ends.
func Restart(ctx context.Context, c remote.Cluster, pods []Pod, patience time.Duration) {
	for end := time.Now().Add(patience); ; {
		for i, p := range pods {
			if (p.State == Restartable || p.State == Blocked) && ctx.Err() == nil {
				pods[i].State, pods[i].Reason = evict(ctx, c, p)
			}
		}
		if !time.Now().Before(end) || !slices.ContainsFunc(pods, func(p Pod) bool { return p.State == Blocked }) || !wait.Sleep(ctx, retryEvery) {
			return
		}
	}
}

func evict(ctx context.Context, c remote.Cluster, p Pod) (State, string) {
	err := c.Calls().Evict(ctx, p.Namespace, p.Name, p.UID)
	switch {
	case err == nil || kubeapi.ReasonOf(err) == kubeapi.NotFound:
		return Evicted, ""
	case kubeapi.ReasonOf(err) == kubeapi.TooManyRequests:
		return Blocked, err.Error()
	}
	return Failed, err.Error()
}
