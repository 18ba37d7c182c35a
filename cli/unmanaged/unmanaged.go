package unmanaged

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/api/v1/gen"
)

const (
	callTimeout = 3 * time.Minute
	retryEvery  = 5 * time.Second
	nodesAtOnce = 8
)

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

// Pod is a running pod for which no agent has shown an endpoint.
type Pod struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	UID       string `json:"uid"`
	Node      string `json:"node"`
	State     State  `json:"state"`
	Reason    string `json:"reason,omitempty"`
}

// Cluster is a Kubernetes cluster with Weir's chart or manifest.
type Cluster struct {
	Namespace string // of the agents' pods
	Kubectl   func(ctx context.Context, stdin string, args ...string) ([]byte, error)
}

// Kubectl runs kubectl and returns its output. An error has kubectl's message, in one line.
func Kubectl(ctx context.Context, stdin string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "kubectl", args...)
	cmd.Stdin, cmd.WaitDelay = strings.NewReader(stdin), time.Second
	out, err := cmd.Output()
	if e, ok := errors.AsType[*exec.ExitError](err); ok && len(e.Stderr) > 0 {
		err = errors.New(strings.Join(strings.Fields(string(e.Stderr)), " "))
	}
	return out, err
}

type podObject struct {
	Metadata struct {
		Namespace, Name, UID, DeletionTimestamp string
		Labels                                  map[string]string
		OwnerReferences                         []owner
	}
	Spec struct {
		NodeName    string
		HostNetwork bool
	}
}

type owner struct {
	Kind       string
	Controller bool
}

// answer is that of an agent.
type answer struct {
	has map[string]bool // by namespace/name
	err error
}

// Find returns the pods in the order of their namespaces and names. It fails only if the pods cannot be listed.
func (c Cluster) Find(ctx context.Context) ([]Pod, error) {
	// The pods are read first: each that runs by then has its endpoint when the agent is asked.
	var list struct{ Items []podObject }
	text, err := c.Kubectl(ctx, "", "get", "pods", "--all-namespaces", "--field-selector=status.phase=Running", "--output=json")
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	if err != nil {
		return nil, fmt.Errorf("list the pods: %w; check that this works: kubectl get pods --all-namespaces", err)
	}
	running := slices.DeleteFunc(list.Items, func(p podObject) bool { return p.Metadata.DeletionTimestamp != "" })
	agents, out := c.askAgents(ctx, running), []Pod{}
	for _, o := range running {
		m, agent := o.Metadata, agents[o.Spec.NodeName]
		p := Pod{Namespace: m.Namespace, Name: m.Name, UID: m.UID, Node: o.Spec.NodeName, State: Restartable}
		switch {
		case o.Spec.HostNetwork:
			continue
		case agent == nil:
			p.State, p.Reason = Unknown, "its node runs no agent in the namespace "+c.Namespace
		case agent.err != nil:
			p.State, p.Reason = Unknown, agent.err.Error()
		case agent.has[m.Namespace+"/"+m.Name]:
			continue
		case !slices.ContainsFunc(m.OwnerReferences, func(o owner) bool { return o.Controller && o.Kind != "Node" }): // a Node owns static pods
			p.State, p.Reason = Manual, "no controller would create it again"
		}
		out = append(out, p)
	}
	return out, nil
}

// askAgents returns the answers by node.
func (c Cluster) askAgents(ctx context.Context, pods []podObject) map[string]*answer {
	var g errgroup.Group
	g.SetLimit(nodesAtOnce)
	out := map[string]*answer{}
	for _, p := range pods {
		if m := p.Metadata; m.Namespace == c.Namespace && m.Labels["app.kubernetes.io/name"] == "weir" {
			a := &answer{}
			out[p.Spec.NodeName] = a
			g.Go(func() error { a.has, a.err = c.ask(ctx, m.Name); return nil })
		}
	}
	_ = g.Wait() // the answers have the errors
	return out
}

// ask returns the pods for which an agent has endpoints. A starting agent lists none, so the status comes first.
func (c Cluster) ask(ctx context.Context, agent string) (map[string]bool, error) {
	var status struct{ Ready bool }
	var endpoints []struct{ Pod gen.PodRef }
	text, err := c.Kubectl(ctx, "", "exec", "--namespace="+c.Namespace, agent, "--", "sh", "-c", "weir status -o json; weir endpoint list -o json")
	if d := json.NewDecoder(bytes.NewReader(text)); err == nil {
		if err = d.Decode(&status); err == nil {
			err = d.Decode(&endpoints)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("the agent %s does not answer: %w", agent, err)
	}
	if !status.Ready {
		return nil, fmt.Errorf("the agent %s is still starting", agent)
	}
	has := map[string]bool{}
	for _, e := range endpoints {
		has[e.Pod.Namespace+"/"+e.Pod.Name] = true
	}
	return has, nil
}

// Restart evicts the restartable pods and sets their states. It tries blocked ones again until wait is over or ctx ends.
func (c Cluster) Restart(ctx context.Context, pods []Pod, wait time.Duration) {
	for end := time.Now().Add(wait); ; {
		for i, p := range pods {
			if (p.State == Restartable || p.State == Blocked) && ctx.Err() == nil {
				pods[i].State, pods[i].Reason = c.evict(ctx, p)
			}
		}
		if !time.Now().Before(end) || !slices.ContainsFunc(pods, func(p Pod) bool { return p.State == Blocked }) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(retryEvery):
		}
	}
}

func (c Cluster) evict(ctx context.Context, p Pod) (State, string) {
	eviction := fmt.Sprintf(`{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}, "deleteOptions": {"preconditions": {"uid": %q}}}`, p.Name, p.UID)
	_, err := c.Kubectl(ctx, eviction, "create", "--filename=-", "--raw=/api/v1/namespaces/"+p.Namespace+"/pods/"+p.Name+"/eviction")
	switch {
	case err == nil || strings.Contains(err.Error(), "(NotFound)"):
		return Evicted, ""
	case strings.Contains(err.Error(), "(TooManyRequests)"):
		return Blocked, err.Error()
	}
	return Failed, err.Error()
}
