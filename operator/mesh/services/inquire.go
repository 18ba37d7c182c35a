package services

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/weirnet/weir/pkg/mesh/inquiry"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

const (
	inquiriesEach = 128 // round
	restRounds    = 5   // between two inquiries of a fit subject, which cost two full packets each
	restartRounds = 15  // for which an agent may be away
)

var doubts = map[inquiry.Result]Doubt{
	inquiry.NoAgent:  AgentDown,
	inquiry.Outdated: AgentOutdated,
	inquiry.MTUHole:  MTUHole,
}

// subject is the agent of a peer's node, or a port of a backend outside the pod network.
type subject struct {
	peer          string
	at            netip.AddrPort
	node, knownAs string // empty for a port
}

func askSubject(ctx context.Context, s subject) inquiry.Result {
	if s.node == "" {
		return inquiry.AskPort(ctx, s.at)
	}
	return inquiry.AskAgent(ctx, s.at, s.knownAs)
}

// subjectsOf takes the slices of this cluster, whose copies have only checked addresses.
func subjectsOf(views []meshapi.View, local []*discoveryv1.EndpointSlice) (all []subject) {
	for _, v := range views {
		knownAs := v.Peer.Status.KnownAs
		if knownAs == "" {
			continue
		}

		for _, n := range v.Nodes {
			for _, gateway := range firstGateways(n.Spec) {
				all = append(all, subject{peer: v.Peer.Name, at: netip.AddrPortFrom(gateway, inquiry.Port), node: n.Spec.Node, knownAs: knownAs})
			}
		}
		for _, port := range PortsToProve(v.Peer, local) {
			all = append(all, subject{peer: v.Peer.Name, at: port})
		}
	}
	return all
}

// verdict is the state of a subject.
type verdict struct {
	result   inquiry.Result // empty: it has never told anything
	contrary int            // results in a row that differ from it
	due      int            // the round of the next inquiry
}

func (v *verdict) note(result inquiry.Result, round int) {
	// Lost paths are the prober's matter, and an agent that has never answered may be one of 0.5.0.
	if result == inquiry.NoPath || (result == inquiry.NoAgent && v.result == "") {
		result = v.result
	}

	needed := lostRounds
	switch {
	case v.result == "" || result == v.result || result == inquiry.Fit:
		needed = 1
	case result == inquiry.NoAgent:
		needed = restartRounds
	}
	v.contrary++
	if v.contrary >= needed {
		v.result = result
		v.contrary = 0
	}

	switch {
	case v.contrary > 0: // it stays first in line
	case v.result == inquiry.Fit:
		v.due = round + restRounds
	default:
		v.due = round + 1
	}
}

// inquirer finds the backends that would fail clients although their nodes answer probes.
type inquirer struct {
	ask func(context.Context, subject) inquiry.Result
	log *slog.Logger

	rounds int // only round uses it

	mu       sync.Mutex
	verdicts map[subject]*verdict
	changes  int
}

// start returns after the first round, so that a new leader chooses as the last one did.
func (q *inquirer) start(ctx context.Context, group *sync.WaitGroup) {
	q.round(ctx)
	group.Go(func() { eachRound(ctx, q.round) })
}

// follow replaces the subjects. Those that stay keep their state.
func (q *inquirer) follow(subjects []subject) {
	q.mu.Lock()
	defer q.mu.Unlock()

	next := make(map[subject]*verdict, len(subjects))
	for _, s := range subjects {
		next[s] = cmp.Or(q.verdicts[s], &verdict{})
	}
	q.verdicts = next
}

func (q *inquirer) round(ctx context.Context) {
	q.rounds++
	var asking sync.WaitGroup
	for _, s := range q.choose() {
		asking.Go(func() {
			if result := q.ask(ctx, s); ctx.Err() == nil {
				q.record(s, result)
			}
		})
	}
	asking.Wait()
}

func (q *inquirer) choose() (due []subject) {
	q.mu.Lock()
	defer q.mu.Unlock()

	for s, v := range q.verdicts {
		if v.due <= q.rounds {
			due = append(due, s)
		}
	}
	slices.SortFunc(due, func(a, b subject) int { return cmp.Compare(q.verdicts[a].due, q.verdicts[b].due) })
	return due[:min(len(due), inquiriesEach)]
}

func (q *inquirer) record(s subject, result inquiry.Result) {
	q.mu.Lock()
	defer q.mu.Unlock()
	v := q.verdicts[s]
	if v == nil {
		return
	}

	former := v.result
	v.note(result, q.rounds)
	if v.result == former {
		return
	}
	q.changes++
	if former != "" || v.result != inquiry.Fit {
		q.log.Info("an address of a peer has a new result", "peer", s.peer, "node", s.node, "address", s.at, "result", v.result)
	}
}

// findings returns what is known of a peer, and a number that changes with it.
func (q *inquirer) findings(peer string) (found Findings, revision int) {
	q.mu.Lock()
	defer q.mu.Unlock()

	found = Findings{Nodes: map[string]Doubt{}, OpenPorts: map[netip.AddrPort]bool{}}
	for s, v := range q.verdicts {
		switch doubt := doubts[v.result]; {
		case s.peer != peer:
		case s.node == "":
			found.OpenPorts[s.at] = v.result == inquiry.Fit
		case doubt != "":
			found.Nodes[s.node] = max(doubt, found.Nodes[s.node]) // the same in any order of its families
		}
	}
	return found, q.changes
}
