package guard

import (
	"net/netip"
	"sync"
)

// Quota counts connections or queries. One client address may have a quarter of the total
// and one server address a half, so that neither a busy pod nor an attacked one stops the others.
type Quota struct {
	mu               sync.Mutex
	total, used      int
	clients, servers map[netip.Addr]int
}

// NewQuota returns a Quota with total places.
func NewQuota(total int) *Quota {
	return &Quota{total: total, clients: map[netip.Addr]int{}, servers: map[netip.Addr]int{}}
}

// Take takes a place for a flow, or reports that there is none.
func (q *Quota) Take(t Tuple) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.used >= q.total || q.clients[t.Client.Addr()] >= q.total/4 || q.servers[t.Server.Addr()] >= q.total/2 {
		return false
	}
	q.add(t, 1)
	return true
}

// Release returns a place that Take gave.
func (q *Quota) Release(t Tuple) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.add(t, -1)
}

// Used returns the number of places that are taken.
func (q *Quota) Used() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.used
}

func (q *Quota) add(t Tuple, n int) {
	count := func(m map[netip.Addr]int, a netip.Addr) {
		if m[a] += n; m[a] == 0 {
			delete(m, a)
		}
	}
	q.used += n
	count(q.clients, t.Client.Addr())
	count(q.servers, t.Server.Addr())
}
