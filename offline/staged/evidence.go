package staged

import (
	"slices"
	"time"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/history"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// sameAttempt is how far the two nodes' times for one attempt may differ. It allows for their clocks.
const sameAttempt = time.Minute

// evidence is what a record shows of the fate of its calls.
type evidence struct {
	calls map[history.Key]sightings
	nodes map[history.Workload][]string // on which each workload has pods now
}

// sightings sums up the rows of a call that Weir has let pass.
type sightings struct {
	sent, arrived time.Time // the last ones
	// isAnswered says that a TCP connection is open, or that the server's proxy has seen a request.
	isAnswered bool
}

func callOf(r *history.Row) history.Key {
	return history.Key{From: r.From, To: r.To, IPv6: r.IPv6, Protocol: r.Protocol, Port: r.Port, LastPort: r.LastPort}
}

func newEvidence(rows []*history.Row, s simulate.Sketch) evidence {
	e := evidence{calls: map[history.Key]sightings{}, nodes: nodesOfWorkloads(s)}
	for _, r := range rows {
		if r.Outcome == history.Denied {
			continue
		}

		call := e.calls[callOf(r)]
		last := &call.sent
		if r.Ingress {
			last = &call.arrived
		}
		if r.Last.After(*last) {
			*last = r.Last
		}

		isOpen := r.Open && r.Protocol == wtypes.ProtoTCP // a stream of datagrams is open without an answer
		call.isAnswered = call.isAnswered || isOpen || (r.Ingress && r.Request.Protocol != "")
		e.calls[callOf(r)] = call
	}
	return e
}

func nodesOfWorkloads(s simulate.Sketch) map[history.Workload][]string {
	owners := Owners(s)
	nodes := map[history.Workload][]string{}
	for _, p := range s.Pods {
		owner := owners[p.Key()]
		if p.Node != "" && !slices.Contains(nodes[owner], p.Node) {
			nodes[owner] = append(nodes[owner], p.Node)
		}
	}
	return nodes
}

// hasArrived reports whether the last attempt of a row's call is known to have passed the engine.
func (e evidence) hasArrived(r *history.Row) bool {
	call := e.calls[callOf(r)]
	if call.isAnswered {
		return true
	}
	if call.arrived.IsZero() || call.sent.Sub(call.arrived) > sameAttempt {
		return false
	}
	if r.From.Namespace() == "" {
		return true
	}

	// Between two pods of a node, Weir gives both verdicts before the engine gets the packet.
	clients, servers := e.nodes[r.Client()], e.nodes[r.Server()]
	sharesNode := slices.ContainsFunc(clients, func(node string) bool { return slices.Contains(servers, node) })
	return clients != nil && servers != nil && !sharesNode
}
