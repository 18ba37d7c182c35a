package checks

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	maxPeers = 20 // nodes whose servers one client tries
	attempts = 3  // of a cell with the wrong result, because the nodes learn of new pods a moment late
)

// Cell is a connection from the client of one node to a server.
type Cell struct {
	From    string `json:"from"`         // node
	To      string `json:"to,omitempty"` // node; empty: the Service
	Address string `json:"address"`      // with the port; empty: the node was not tried
	Denied  bool   `json:"denied"`       // the policy denies it
	Passed  bool   `json:"passed"`       // it had the right result
	// Problem says where a cell with the wrong result ended, and Flow is the event that shows it, if there is one.
	Problem string     `json:"problem,omitempty"`
	Flow    *gen.Event `json:"flow,omitempty"`

	source string // address of the client
}

// run is one check.
type run struct {
	kubeclient.Cluster
	namespace        string
	nodes            []string                     // that have an agent, sorted
	agents           map[string]kubeclient.Object // by node, like the next two
	clients, servers map[string]kubeclient.Object // that run
	uncopied         error                        // why a pull secret is missing
}

// Connectivity waits for its pods for at most patience. It may return cells together with an error.
func Connectivity(ctx context.Context, c kubeclient.Cluster, patience time.Duration) (cells []Cell, err error) {
	r := &run{Cluster: c, namespace: "weir-check-" + strings.ToLower(rand.Text()[:6])}
	all, err := c.Get(ctx, kubeclient.Query{Resource: "nodes"})
	if err != nil {
		return nil, err
	}
	if r.agents, err = c.Agents(ctx); err != nil {
		return nil, err
	}
	if len(r.agents) == 0 {
		return nil, fmt.Errorf("no agent runs in the namespace %s; set --agent-namespace", c.Namespace)
	}
	if err := c.Calls().CreateNamespace(ctx, r.namespace); err != nil {
		return nil, fmt.Errorf("create a namespace for the check: %w", err)
	}
	defer func() {
		if failed := c.Calls().DeleteNamespace(context.WithoutCancel(ctx), r.namespace); failed != nil {
			err = errors.Join(err, fmt.Errorf("delete the pods of the check: %w; run: kubectl delete namespace %s", failed, r.namespace))
		}
	}()
	r.nodes = slices.Sorted(maps.Keys(r.agents))
	var pullSecrets []string
	pullSecrets, r.uncopied = r.copyPullSecrets(ctx)
	if err := c.Calls().Create(ctx, r.namespace, probeObjects(r.nodes, r.agents, pullSecrets)); err != nil {
		return nil, fmt.Errorf("create the pods of the check: %w", err)
	}
	if err := r.awaitPods(ctx, patience); err != nil {
		return nil, err
	}
	services, err := c.Get(ctx, kubeclient.Query{Resource: "services", Namespace: r.namespace})
	if err != nil {
		return nil, err
	}
	cells = r.cells(services)
	var lastBegan time.Time
	for range attempts {
		lastBegan = time.Now()
		r.try(ctx, cells)
	}
	// Only where a server answers does a failure show that the policy works.
	var denied []Cell
	for _, c := range cells {
		if ip, _, _ := net.SplitHostPort(c.Address); c.Passed && c.To != "" {
			denied = append(denied, Cell{From: c.From, To: c.To, Address: net.JoinHostPort(ip, strconv.Itoa(deniedPort)), Denied: true, source: c.source})
		}
	}
	r.try(ctx, denied)
	cells = append(cells, denied...)
	r.explain(ctx, cells, time.Since(lastBegan))
	return append(cells, r.untried(ctx, all)...), ctx.Err()
}

// untried returns a failed cell for each node that lacks its agent or a pod of the check.
func (r *run) untried(ctx context.Context, nodes []kubeclient.Object) (out []Cell) {
	for _, n := range nodes {
		node := n.Metadata.Name
		i, hasAgent := slices.BinarySearch(r.nodes, node)
		if !hasAgent {
			out = append(out, Cell{From: node, To: node, Problem: r.NoAgent()})
			continue
		}
		for role, running := range map[string]map[string]kubeclient.Object{"client": r.clients, "server": r.servers} {
			if _, ok := running[node]; ok {
				continue
			}
			// The events go with the namespace. Without them the problem is still told.
			why, _ := r.Calls().LastWarning(ctx, r.namespace, fmt.Sprintf("%s-%d", role, i))
			why = cmp.Or(why, "see kubectl describe node "+node)
			if r.uncopied != nil {
				why += fmt.Sprintf("; it may need a pull secret: %v", r.uncopied)
			}
			out = append(out, Cell{From: node, To: node, Problem: fmt.Sprintf("the %s pod does not run: %s", role, why)})
		}
	}
	return out
}

// awaitPods returns when all pods run, or the time is over.
func (r *run) awaitPods(ctx context.Context, patience time.Duration) error {
	for end := time.Now().Add(patience); ; {
		pods, err := r.Get(ctx, kubeclient.Query{Resource: "pods", Namespace: r.namespace, Fields: kubeclient.Running})
		r.clients, r.servers = map[string]kubeclient.Object{}, map[string]kubeclient.Object{}
		for _, p := range pods {
			if p.Metadata.Labels["role"] == "client" {
				r.clients[p.Spec.NodeName] = p
			} else {
				r.servers[p.Spec.NodeName] = p
			}
		}
		if err != nil || len(pods) == 2*len(r.agents) || time.Now().After(end) || !wait.Sleep(ctx, time.Second) {
			return err
		}
	}
}

func (r *run) cells(services []kubeclient.Object) (out []Cell) {
	for i, from := range r.nodes {
		add := func(to, ip string, port int) {
			for _, own := range r.clients[from].Status.PodIPs {
				if strings.Contains(own.IP, ":") == strings.Contains(ip, ":") {
					out = append(out, Cell{From: from, To: to, Address: net.JoinHostPort(ip, strconv.Itoa(port)), source: own.IP})
				}
			}
		}
		for k := range min(maxPeers, len(r.nodes)) {
			to := r.nodes[(i+k)%len(r.nodes)]
			for _, a := range r.servers[to].Status.PodIPs {
				add(to, a.IP, openPort)
			}
		}
		for _, s := range services {
			for _, ip := range s.Spec.ClusterIPs {
				add("", ip, servicePort)
			}
		}
	}
	return out
}

// try tries the cells that have not passed yet. A download has many full packets, so it fails on a path with a wrong MTU.
func (r *run) try(ctx context.Context, cells []Cell) {
	scripts, clients := map[string]string{}, map[string]kubeclient.Object{}
	for _, c := range cells {
		if c.Passed {
			continue
		}
		seconds, flags := 15, "-O /dev/null"
		if c.Denied {
			seconds, flags = 3, "--spider"
		}
		clients[c.From] = r.clients[c.From]
		scripts[c.From] += fmt.Sprintf("(timeout %d wget -Y off -q %s 'http://%s/busybox' && echo '%[3]s') 2>/dev/null &\n", seconds, flags, c.Address)
	}
	answers := r.Run(ctx, clients, func(node string) string { return scripts[node] + "wait" })
	for i, c := range cells {
		switch a := answers[c.From]; {
		case c.Passed:
		case a.Err != nil:
			cells[i].Problem = fmt.Sprintf("the client cannot be run: %v", a.Err)
		default:
			cells[i].Passed, cells[i].Problem = slices.Contains(strings.Fields(string(a.Text)), c.Address) != c.Denied, ""
		}
	}
}

// explain gives a problem to each failed cell that has none. Older flows than age are those of earlier attempts.
func (r *run) explain(ctx context.Context, cells []Cell, age time.Duration) {
	unexplained := func(c Cell) bool { return !c.Passed && c.Problem == "" }
	if !slices.ContainsFunc(cells, unexplained) {
		return
	}
	observe := fmt.Sprintf("weir observe --all -o json --since %s --namespace %s", age.Round(time.Second)+2*time.Second, r.namespace)
	flows, silent := map[string][]gen.Event{}, map[string]error{}
	for node, a := range r.Run(ctx, r.agents, func(string) string { return observe }) {
		silent[node] = a.Err
		for d := json.NewDecoder(bytes.NewReader(a.Text)); silent[node] == nil && d.More(); {
			var e gen.Event
			silent[node] = d.Decode(&e)
			flows[node] = append(flows[node], e)
		}
	}
	for i, c := range cells {
		if err := errors.Join(silent[c.From], silent[c.To]); unexplained(c) && err != nil {
			cells[i].Problem = fmt.Sprintf("the result is wrong, and the flows of an agent cannot be read: %v", err)
		} else if unexplained(c) {
			cells[i].Problem, cells[i].Flow = c.trace(flows)
		}
	}
}

// trace says where a connection ended, by the events of its last attempt.
func (c Cell) trace(flows map[string][]gen.Event) (problem string, shown *gen.Event) {
	ip, port, _ := net.SplitHostPort(c.Address)
	var left, arrived, dropped *gen.Event
	var arrivedOn, droppedOn string
	for node, events := range flows {
		for i, e := range events {
			client, server := e.Source, e.Destination
			if server.IP == c.source { // a dropped answer
				client, server = server, client
			}
			if client.IP != c.source || strconv.Itoa(int(server.Port)) != port || c.To != "" && server.IP != ip {
				continue
			}
			switch {
			case e.Outcome == "dropped":
				if dropped == nil || e.Time.After(dropped.Time) {
					dropped, droppedOn = &events[i], node
				}
			case e.Type == gen.EventEnd:
			case e.Direction == gen.DirectionIngress:
				arrived, arrivedOn = &events[i], node
			default:
				left = &events[i]
			}
		}
	}
	switch {
	case c.Denied && arrived != nil:
		return "it must be denied, but " + arrivedOn + " let it pass", arrived
	case c.Denied:
		return "it must be denied, but " + c.To + " did not judge it; another network plugin may connect its pods", nil
	case dropped != nil:
		return "it was dropped on " + droppedOn, dropped
	case arrived != nil:
		return "it arrived on " + arrivedOn + ", but the download did not finish; the way back, or the MTU of the path, is wrong", nil
	case left != nil && c.To == "" && left.Destination.IP == ip:
		return c.From + " did not balance the cluster IP; see the setting service-cidrs", nil
	case left != nil:
		return "it was allowed on " + c.From + ", but did not reach " + left.Destination.IP + "; see weir node list there, and the firewalls between the nodes", nil
	}
	return "the agent of " + c.From + " has no flow of it; its flow-buffer may be too small, or another network plugin connects its pods", nil
}
