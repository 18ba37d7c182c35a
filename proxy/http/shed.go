package http

import (
	"cmp"
	"net/netip"
	"slices"
)

// requestWeight is the memory that a request in progress can hold, in idle connections.
const requestWeight = 8

// Shed frees memory. It closes connections that make up a quarter of the load, beginning with
// the busiest connections of the busiest client address, and returns their number.
func (s *Server) Shed() (closed int) {
	type load struct {
		*conn
		weight int
	}
	var all []load
	total, clients := 0, map[netip.Addr]int{}
	for key := range s.conns.Range {
		c := key.(*conn)
		weight := 1 + requestWeight*int(c.requests.Load())
		all, total = append(all, load{c, weight}), total+weight
		clients[c.flow.Client.Addr()] += weight
	}
	slices.SortFunc(all, func(a, b load) int {
		return cmp.Or(clients[b.flow.Client.Addr()]-clients[a.flow.Client.Addr()], b.weight-a.weight)
	})
	for freed := 0; 4*freed < total; closed++ {
		all[closed].abort()
		freed += all[closed].weight
	}
	return closed
}
