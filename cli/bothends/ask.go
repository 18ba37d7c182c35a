package bothends

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

const (
	maxConnections = 10_000 // each may cost two round trips
	nodesAtOnce    = 16
	firstTries     = 3 // nodes
)

// Question has the arguments of GET /why.
type Question struct {
	From, To, Port, Proto string
	Request               client.Request
	Node                  string // that saw Request.Flow
}

// Cluster gives access to the agents.
type Cluster struct {
	Nodes []string // at least one; the healthy ones first
	// Agent is called often, and concurrently for different nodes. That of a peer is NODE@CLUSTER.
	Agent func(node string) (*client.Client, error)
}

// Explain returns the same form as one agent does.
func (c Cluster) Explain(ctx context.Context, q Question) (gen.Explanation, error) {
	agent, err := c.leader(ctx, q)
	if err != nil {
		return gen.Explanation{}, err
	}
	whole, err := askEach(ctx, agent, q.From, q.To, q.Port, q.Proto, q.Request)
	if err != nil {
		return whole, err
	}

	connections := connectionsOf(whole)
	if len(connections) > maxConnections {
		return whole, fmt.Errorf("%s and %s stand for more than %d connections; give a pod or a smaller CIDR", q.From, q.To, maxConnections)
	}

	c.complete(ctx, connections, egress, q.Request) // first, because its proxy may change the headers
	c.askGateways(ctx, connections)
	c.complete(ctx, connections, ingress, q.Request)
	for _, e := range connections {
		conclude(e, whytext.Wording(q.Request.Wording))
	}

	if len(whole.Parts) == 0 {
		return connections[0].Explanation, ctx.Err()
	}
	return regroup(whole, connections), ctx.Err()
}

// askEach asks an agent for each connection of a question, with its outline.
func askEach(ctx context.Context, agent *client.Client, from, to, port, proto string, r client.Request) (gen.Explanation, error) {
	r.Each = true
	whole, err := agent.Why(ctx, from, to, port, proto, r)
	if err != nil {
		return gen.Explanation{}, err
	}

	lacksOutline := func(e gen.Explanation) bool { return e.Outline == nil }
	if lacksOutline(whole) || slices.ContainsFunc(whole.Parts, lacksOutline) {
		return gen.Explanation{}, errors.New("the agent is too old for this command; upgrade it")
	}
	return whole, nil
}

// leader returns the agent of the source, or else that of the destination, or else any.
func (c Cluster) leader(ctx context.Context, q Question) (*client.Client, error) {
	if q.Node != "" {
		return c.Agent(q.Node)
	}
	first, err := c.anyAgent(ctx)
	if err != nil {
		return nil, err
	}

	var owners []*client.Client
	for _, end := range []string{q.From, q.To} {
		if !isSingle(end) || mesh.PeerOf(end) != "" {
			continue
		}

		e, err := first.Why(ctx, end, "192.0.2.1", "1", "", client.Request{}) // only to learn the end's node
		if len(e.Parts) > 0 {                                                 // of a workload
			e = e.Parts[0]
		}

		switch {
		case v1.CodeOf(err) == v1.CodeNotFound && strings.Count(end, "/") == 1:
			return nil, fmt.Errorf("the cluster has no running pod %s that Weir has connected; see kubectl get pods -A, and weir check unmanaged", end)
		case err != nil: // the whole question repeats it
		case e.Egress != nil:
			owners = append(owners, first)
		case e.From.JudgedOn != "" && mesh.PeerOf(e.From.JudgedOn) == "": // a peer has other names
			owner, err := c.Agent(e.From.JudgedOn)
			if err == nil { // otherwise the other end may still deny
				owners = append(owners, owner)
			}
		}
	}
	return append(owners, first)[0], nil
}

func (c Cluster) anyAgent(ctx context.Context) (agent *client.Client, err error) {
	for _, node := range c.Nodes[:min(len(c.Nodes), firstTries)] {
		agent, err = c.Agent(node)
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	return agent, err
}

// isSingle reports whether an end is a pod, a workload, a node or an address.
func isSingle(end string) bool {
	first, _, slash := strings.Cut(end, "/")
	if _, err := netip.ParseAddr(first); err == nil {
		return !slash
	}
	return !target.HasBackends(end) && (slash || strings.HasPrefix(end, "node:"))
}

// complete fills in one direction of the connections, where another node judges it.
func (c Cluster) complete(ctx context.Context, connections []*connection, d direction, r client.Request) {
	byNode := map[string][]*connection{}
	for _, e := range connections {
		if node := d.end(e).JudgedOn; node != "" {
			byNode[node] = append(byNode[node], e)
		}
	}

	var calls errgroup.Group
	calls.SetLimit(nodesAtOnce)
	for node, open := range byNode {
		calls.Go(func() error {
			agent, lost := c.Agent(node)
			for _, e := range open {
				err := lost
				if err == nil {
					err = askOwner(ctx, agent, e, d, r)
				}
				if code := v1.CodeOf(err); code == v1.CodeTimeout || code == v1.CodeUnreachable {
					lost = err
				}
				if err != nil {
					d.leaveOpen(e, err)
				}
			}
			return nil
		})
	}
	_ = calls.Wait() // the explanations have the errors
}

func askOwner(ctx context.Context, owner *client.Client, e *connection, d direction, r client.Request) error {
	if d == ingress && e.Egress != nil && e.Egress.ChangesHeaders {
		r.Headers = e.Egress.Headers
	}
	if mesh.PeerOf(d.end(e).JudgedOn) != "" { // a peer knows neither the frontend nor the names in a flow
		r.Flow = ""
	} else if e.Via != "" {
		return askThroughFrontend(ctx, owner, e, d, r)
	}

	port := fmt.Sprint(e.Port)
	if e.Port == 0 && !strings.HasPrefix(e.Proto, "ICMP") { // a protocol without ports
		port = ""
	}
	theirs, err := askEach(ctx, owner, cmp.Or(e.From.Address, e.From.Name), cmp.Or(e.To.Address, e.To.Name), port, e.Proto, r)
	if err != nil {
		return err
	}

	if len(theirs.Parts) > 0 { // a frontend without a backend
		theirs = theirs.Parts[0]
	}
	return d.adopt(e, newConnection(theirs))
}

// askThroughFrontend asks about the frontend and not the backend, because the way decides what each policy sees.
func askThroughFrontend(ctx context.Context, owner *client.Client, e *connection, d direction, r client.Request) error {
	text, _, _ := strings.Cut(e.Via, " ")
	frontend, err := netip.ParseAddrPort(text)
	if err != nil {
		return err
	}

	theirs, err := askEach(ctx, owner, e.From.Address, frontend.Addr().String(), fmt.Sprint(frontend.Port()), e.Proto, r)
	for _, part := range theirs.Parts {
		if part.Via != e.Via || part.To.Address != e.To.Address {
			continue
		}

		found := newConnection(part)

		// No policy stops a pod's connection to itself.
		if d.judgement(found) == nil && e.From.Address == e.To.Address && part.Doubt == "" {
			d.end(e).JudgedOn = ""
			return nil
		}
		return d.adopt(e, found)
	}
	return cmp.Or(err, fmt.Errorf("it does not know that %s leads to %s; ask again in a moment, or upgrade it", frontend, e.To.Name))
}
