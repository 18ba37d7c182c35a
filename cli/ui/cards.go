package ui

import (
	"maps"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/mesh"
)

// findSharedCards returns a common name for the releases and runs that a suggestion would give one policy.
// A workload that is alone keeps its own name.
func (s *snapshot) findSharedCards(connections []*traffic.Connection) map[card]string {
	if len(connections) > maxSettledRows {
		return nil
	}
	workloads, err := suggest.NewAdder(connections, nil, suggest.Options{})
	if err != nil { // a damaged label; the map is still worth drawing
		return nil
	}

	members := map[*inventory.Workload]map[card]bool{}
	add := func(e *history.End, own card) {
		w := workloads.WorkloadOf(e)
		if w == nil || w.Name == "" || mesh.PeerOf(own.name) != "" {
			return
		}
		if members[w] == nil {
			members[w] = map[card]bool{}
		}
		members[w][own] = true
	}
	for _, r := range s.Rows() {
		key := keyOf(s.edgeOf(r))
		add(r.From, clientOf(key))
		add(r.To, serverOf(key))
	}

	return sharedNames(members)
}

// sharedNames leaves a workload's cards as they are if its name would also stand for another workload.
func sharedNames(members map[*inventory.Workload]map[card]bool) map[card]string {
	claims := map[card]int{}
	for w, cards := range members {
		names := maps.Clone(cards)
		for c := range cards {
			names[card{c.namespace, w.Name}] = true
		}
		for name := range names {
			claims[name]++
		}
	}

	shared := map[card]string{}
	for w, cards := range members {
		for c := range cards {
			if len(cards) > 1 && claims[card{c.namespace, w.Name}] == 1 {
				shared[c] = wire.Printable(w.Name)
			}
		}
	}
	return shared
}

// shareCards gives the ends of an edge their shared names.
func (s *snapshot) shareCards(e *flowv1.Edge) {
	for _, w := range []*flowv1.Workload{e.Source, e.Destination} {
		if name := s.cards[card{w.GetNamespace(), w.GetName()}]; name != "" {
			w.Name = name
		}
	}
}
