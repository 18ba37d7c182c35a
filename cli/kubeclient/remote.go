package kubeclient

import (
	"cmp"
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
	callsAtOnce = 8
)

// Cluster is a Kubernetes cluster with Weir's chart or manifest.
type Cluster struct {
	Namespace string // of the agents' pods
	Kubectl   func(ctx context.Context, stdin string, args ...string) ([]byte, error)

	// API is weir's built-in client, which replaces Kubectl unless it is nil.
	API API
}

// Calls returns API, or else the same calls by way of Kubectl.
func (c Cluster) Calls() API {
	if c.API != nil {
		return c.API
	}
	return KubectlAPI(c.Kubectl)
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

// Object has the fields of a Pod, Node or Service that the commands read.
type Object struct {
	Metadata struct {
		Namespace, Name, UID, DeletionTimestamp string
		Labels                                  map[string]string
		OwnerReferences                         []Owner
	}
	Spec struct {
		NodeName    string
		HostNetwork bool
		Containers  []struct{ Image string }
		ClusterIPs  []string
	}
	Status struct {
		Phase  string
		PodIPs []struct{ IP string }
	}
}

// Owner is an owner reference.
type Owner struct {
	Kind       string
	Controller bool
}

// Get lists objects, without those that are being deleted.
func (c Cluster) Get(ctx context.Context, q Query) ([]Object, error) {
	items, err := c.Calls().Select(ctx, q)
	objects := make([]Object, len(items))
	for i := 0; i < len(items) && err == nil; i++ {
		err = json.Unmarshal(items[i], &objects[i])
	}
	if err != nil {
		return nil, fmt.Errorf("list the %s: %w; check that this works: kubectl get %s", q.Resource, err, strings.Join(q.Args(), " "))
	}
	return slices.DeleteFunc(objects, func(o Object) bool { return o.Metadata.DeletionTimestamp != "" }), nil
}

// Agents returns the running pods of the agents by node.
func (c Cluster) Agents(ctx context.Context) (map[string]Object, error) {
	pods, err := c.Get(ctx, Query{Resource: "pods", Namespace: c.Namespace, Fields: Running})
	return c.AgentsAmong(pods), err
}

// AgentsAmong returns the pods of agents by node.
func (c Cluster) AgentsAmong(pods []Object) map[string]Object {
	out := map[string]Object{}
	for _, p := range pods {
		if m := p.Metadata; m.Namespace == c.Namespace && m.Labels["app.kubernetes.io/name"] == "weir" {
			out[p.Spec.NodeName] = p
		}
	}
	return out
}

// NoAgent is the text for a node without a running agent.
func (c Cluster) NoAgent() string {
	return "no agent runs on the node; see kubectl -n " + c.Namespace + " get pods -o wide, or set --agent-namespace"
}

// Answer is the output of a script in a pod.
type Answer struct {
	Text []byte
	Err  error
}

// Run runs a shell script in each of some pods, a few at a time, and returns the answers under the same keys.
func (c Cluster) Run(ctx context.Context, pods map[string]Object, script func(key string) string) map[string]*Answer {
	var g errgroup.Group
	g.SetLimit(callsAtOnce)
	out := map[string]*Answer{}
	for key, p := range pods {
		a, m := &Answer{}, p.Metadata
		out[key] = a
		g.Go(func() error {
			a.Text, a.Err = c.Calls().Exec(ctx, m.Namespace, m.Name, "sh", "-c", script(key))
			return nil
		})
	}
	_ = g.Wait() // the answers have the errors
	return out
}

// NodeStatus is the status of a node's agent, or the reason why it is not known.
type NodeStatus struct {
	Node    string      `json:"node"`
	Status  *gen.Status `json:"status,omitempty"`
	Problem string      `json:"problem,omitempty"`
}

// Statuses asks the agents of all nodes. It fails only if nodes or pods cannot be listed.
func (c Cluster) Statuses(ctx context.Context) ([]NodeStatus, error) {
	nodes, err := c.Get(ctx, Query{Resource: "nodes"})
	if err != nil {
		return nil, err
	}
	agents, err := c.Agents(ctx)
	if err != nil {
		return nil, err
	}
	answers := c.Run(ctx, agents, func(string) string { return "weir status -o json" })
	var out []NodeStatus
	for _, n := range nodes {
		s := NodeStatus{Node: n.Metadata.Name}
		// The exit code tells the status too, so only the text shows whether there is an answer.
		if a := answers[s.Node]; a == nil {
			s.Problem = c.NoAgent()
		} else if err := json.Unmarshal(a.Text, &s.Status); err != nil || s.Status == nil || s.Status.Verdict == "" {
			s.Status, s.Problem = nil, fmt.Sprintf("the agent %s does not answer: %v", agents[s.Node].Metadata.Name, cmp.Or(a.Err, err))
		}
		out = append(out, s)
	}
	return out, nil
}
