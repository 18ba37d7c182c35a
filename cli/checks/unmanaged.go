package checks

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/util/wait"
)

const retryEvery = 5 * time.Second

// codeOutsidePool is the agent's warning about a pod with an address of a former prefix.
const codeOutsidePool = "pod-outside-pool"

// RestartState says whether a pod can be restarted, or was.
type RestartState string

// The states.
const (
	Restartable     RestartState = "restartable"
	Manual          RestartState = "manual"  // no controller would create it again
	StateUnknown    RestartState = "unknown" // its node has no agent that answers
	EvictionBlocked RestartState = "blocked" // by a PodDisruptionBudget
	EvictionFailed  RestartState = "failed"  // the eviction
	Evicted         RestartState = "evicted"
)

// UnmanagedPod is a running pod for which no agent has shown an endpoint in its node's prefixes.
type UnmanagedPod struct {
	Namespace string       `json:"namespace"`
	Name      string       `json:"name"`
	UID       string       `json:"uid"`
	Node      string       `json:"node"`
	State     RestartState `json:"state"`
	Reason    string       `json:"reason,omitempty"`
}

// FindUnmanaged returns the pods in the order of their namespaces and names. It fails only if the pods cannot be listed.
func FindUnmanaged(ctx context.Context, c kubeclient.Cluster) ([]UnmanagedPod, error) {
	// The pods are read first: each that runs by then has its endpoint when the agent is asked.
	running, err := c.Get(ctx, kubeclient.Query{Resource: "pods", AllNamespaces: true, Fields: kubeclient.Running})
	if err != nil {
		return nil, err
	}
	agents, out := askAgents(ctx, c, c.AgentsAmong(running)), []UnmanagedPod{}
	for _, o := range running {
		m, agent := o.Metadata, agents[o.Spec.NodeName]
		p := UnmanagedPod{Namespace: m.Namespace, Name: m.Name, UID: m.UID, Node: o.Spec.NodeName, State: Restartable}
		switch {
		case o.Spec.HostNetwork:
			continue
		case agent == nil:
			p.State, p.Reason = StateUnknown, c.NoAgent()
		case agent.err != nil:
			p.State, p.Reason = StateUnknown, agent.err.Error()
		case agent.has[m.Namespace+"/"+m.Name]:
			continue
		case !slices.ContainsFunc(m.OwnerReferences, func(o kubeclient.Owner) bool { return o.Controller && o.Kind != "Node" }): // a Node owns static pods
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
func askAgents(ctx context.Context, c kubeclient.Cluster, agents map[string]kubeclient.Object) map[string]*answer {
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

// RestartUnmanaged evicts the restartable pods and sets their states. It tries blocked ones again until patience is over or ctx ends.
func RestartUnmanaged(ctx context.Context, c kubeclient.Cluster, pods []UnmanagedPod, patience time.Duration) {
	for end := time.Now().Add(patience); ; {
		for i, p := range pods {
			if (p.State == Restartable || p.State == EvictionBlocked) && ctx.Err() == nil {
				pods[i].State, pods[i].Reason = evict(ctx, c, p)
			}
		}
		if !time.Now().Before(end) || !slices.ContainsFunc(pods, func(p UnmanagedPod) bool { return p.State == EvictionBlocked }) || !wait.Sleep(ctx, retryEvery) {
			return
		}
	}
}

func evict(ctx context.Context, c kubeclient.Cluster, p UnmanagedPod) (RestartState, string) {
	err := c.Calls().Evict(ctx, p.Namespace, p.Name, p.UID)
	switch {
	case err == nil || kubeclient.ReasonOf(err) == kubeclient.NotFound:
		return Evicted, ""
	case kubeclient.ReasonOf(err) == kubeclient.TooManyRequests:
		return EvictionBlocked, err.Error()
	}
	return EvictionFailed, err.Error()
}
