package kubeclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/source/objects"
)

// DefaultNamespace is where the manifest installs Weir.
const DefaultNamespace = "kube-system"

const (
	nameLabel      = "app.kubernetes.io/name"
	agentContainer = "agent"
	nodesPath      = "/api/v1/nodes"
)

// Pod is the pod of an agent, a relay or an operator.
type Pod struct {
	Namespace, Name string
	Ready           bool
}

// Installation has the pods of Weir in a cluster.
type Installation struct {
	Namespace string
	Agents    map[string]Pod // by node
	Relay     Pod            // not Ready if there is none that a port-forward can use
	Operator  Pod            // not Ready if none is
}

// Agent returns the pod of a node's agent.
func (in Installation) Agent(node string) (Pod, error) {
	pod, found := in.Agents[node]
	if !found {
		return pod, fmt.Errorf("no agent runs on the node %s; see kubectl -n %s get pods -o wide, or set --agent-namespace", node, in.Namespace)
	}
	return pod, nil
}

// Find returns an installation with at least one agent. Without a namespace it tries DefaultNamespace, and then all others.
func (c *Client) Find(ctx context.Context, namespace string) (Installation, error) {
	first := cmp.Or(namespace, DefaultNamespace)
	found, err := c.installations(ctx, first)
	var unsearched error
	if len(found) == 0 && namespace == "" && (err == nil || IsForbidden(err)) {
		found, unsearched = c.installations(ctx, "")
	}

	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return Installation{}, fmt.Errorf("the namespaces %s and %s both have agents; choose one with --agent-namespace",
			found[0].Namespace, found[1].Namespace)
	case err != nil:
		return Installation{}, fmt.Errorf("find the agents: %w", err)
	case IsForbidden(unsearched): // few users may list all pods, and the flag does without that
		return Installation{}, fmt.Errorf("no agent of Weir runs in the namespace %s of the context %q, "+
			"and you may not search the others; give --agent-namespace", first, c.Context)
	case unsearched != nil:
		return Installation{}, fmt.Errorf("find the agents outside the namespace %s: %w", first, unsearched)
	}
	return Installation{Namespace: first}, fmt.Errorf("%w in the namespace %s of the context %q; "+
		"give --agent-namespace, or use weir policy explain --live, which needs no agent", errNotInstalled, first, c.Context)
}

var errNotInstalled = errors.New("no agent of Weir runs")

// IsNotInstalled reports whether Find has seen no agent.
func IsNotInstalled(err error) bool { return errors.Is(err, errNotInstalled) }

func (c *Client) installations(ctx context.Context, namespace string) ([]Installation, error) {
	path := "/api/v1/pods"
	if namespace != "" {
		path = "/api/v1/namespaces/" + namespace + "/pods"
	}

	var found []Installation
	err := list(ctx, c, path, nameLabel+" in (weir,weir-relay,weir-operator)", func(p corev1.Pod) {
		i := slices.IndexFunc(found, func(in Installation) bool { return in.Namespace == p.Namespace })
		if i < 0 {
			i = len(found)
			found = append(found, Installation{Namespace: p.Namespace, Agents: map[string]Pod{}})
		}
		found[i].add(p)
	})
	if err != nil {
		return nil, right{"list", "pods", namespace}.explain(err)
	}

	c.dropDepartedAgents(ctx, found)
	return slices.DeleteFunc(found, func(in Installation) bool { return len(in.Agents) == 0 }), nil
}

// dropDepartedAgents removes the agents of nodes that have left, whose pods stay for about a minute.
// If the Nodes cannot be listed, all agents stay.
func (c *Client) dropDepartedAgents(ctx context.Context, found []Installation) {
	if len(found) == 0 {
		return
	}
	nodes, err := c.ListMetadata(ctx, nodesPath)
	if err != nil || len(nodes) == 0 {
		return
	}

	isLeaving := map[string]bool{}
	for _, n := range nodes {
		isLeaving[n.Name] = n.DeletionTimestamp != nil
	}
	for _, in := range found {
		maps.DeleteFunc(in.Agents, func(node string, agent Pod) bool {
			leaves, exists := isLeaving[node]
			return !exists || (leaves && !agent.Ready)
		})
	}
}

func (in *Installation) add(p corev1.Pod) {
	ready := slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
	pod := Pod{p.Namespace, p.Name, ready && p.DeletionTimestamp == nil}

	switch {
	case p.Labels[nameLabel] == "weir-relay":
		if pod.Ready && !slices.ContainsFunc(p.Spec.Containers, needsClientCertificate) {
			in.Relay = pod
		}
	case p.Labels[nameLabel] == "weir-operator":
		if pod.Ready {
			in.Operator = pod
		}
	case p.Spec.HostNetwork && p.Spec.NodeName != "" && !in.Agents[p.Spec.NodeName].Ready: // ordinary users may not use the host's network
		in.Agents[p.Spec.NodeName] = pod
	}
}

func needsClientCertificate(relay corev1.Container) bool {
	return slices.ContainsFunc(slices.Concat(relay.Command, relay.Args), func(word string) bool {
		return strings.HasPrefix(word, "--listen-tls-dir")
	})
}

// Node is a node of the cluster.
type Node struct {
	Name           string
	IsSilent       bool // its kubelet has stopped reporting
	CannotRunAgent bool
	StartupTaint   string // the key of the taint that keeps pods off it until its agent is ready; empty: none
}

// Nodes returns the nodes that are not being deleted.
func (c *Client) Nodes(ctx context.Context) (nodes []Node, err error) {
	err = list(ctx, c, nodesPath, "", func(n corev1.Node) {
		if n.DeletionTimestamp == nil {
			nodes = append(nodes, Node{
				Name:           n.Name,
				IsSilent:       objects.IsSilent(&n),
				CannotRunAgent: objects.KindWithoutAgent(n.Labels) != "",
				StartupTaint:   objects.StartupTaintAmong(n.Spec.Taints),
			})
		}
	})
	return nodes, right{"list", "nodes", ""}.explain(err)
}

// Log returns the end of an agent's log; between two starts, that of the last one.
func (c *Client) Log(ctx context.Context, pod Pod) ([]byte, error) {
	text, err := c.read(ctx, pod.path("log"), url.Values{"container": {agentContainer}, "tailLines": {"5000"}})
	return text, right{"get", "pods/log", pod.Namespace}.explain(err)
}
