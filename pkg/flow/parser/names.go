package parser

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

const (
	// maxNames is how many DNS names an address keeps for one pod.
	maxNames = 4
	// afterTTL is how long a name outlives its TTL, because clients cache answers for longer.
	afterTTL = 10 * time.Minute
)

// dnsNames remembers the DNS answers that each pod got. So a pod cannot
// give names to the flows of another one.
type dnsNames struct {
	used    atomic.Bool
	mu      sync.Mutex
	answers map[question]*answer
}

type question struct {
	pod      string
	endpoint uint16
	addr     netip.Addr
}

type answer struct {
	names      []string // the newest first
	expires    time.Time
	plain, end *flow.End // the last destination, without and with the names
}

// learn takes note of the answer to a client's query.
func (n *dnsNames) learn(client *flow.End, d *flow.DNS, at time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.used.Swap(true) {
		n.answers = map[question]*answer{}
	}
	if len(n.answers) >= maxCached {
		n.makeRoom()
	}
	for _, a := range d.Addrs {
		q, names := question{client.Pod, client.Endpoint, a}, []string{d.Query}
		if old := n.answers[q]; old != nil && at.Before(old.expires) {
			names = append(names, slices.DeleteFunc(slices.Clone(old.names), func(name string) bool { return name == d.Query })...)
		}
		n.answers[q] = &answer{names: names[:min(len(names), maxNames)], expires: at.Add(time.Duration(d.TTL)*time.Second + afterTTL)}
	}
}

// makeRoom frees a quarter of the cache. The endpoints with the most answers lose those that expire first, so a
// resolver or a crawler takes no names from its neighbours.
func (n *dnsNames) makeRoom() {
	type entry struct {
		question
		expires time.Time
	}
	byEndpoint := map[uint16][]entry{}
	for q, a := range n.answers {
		byEndpoint[q.endpoint] = append(byEndpoint[q.endpoint], entry{q, a.expires})
	}

	groups := slices.SortedFunc(maps.Values(byEndpoint), func(a, b []entry) int { return len(a) - len(b) })
	room := maxCached / 4 * 3
	for i, entries := range groups {
		kept := min(len(entries), room/(len(groups)-i))
		room -= kept

		slices.SortFunc(entries, func(a, b entry) int { return b.expires.Compare(a.expires) })
		for _, e := range entries[kept:] {
			delete(n.answers, e.question)
		}
	}
}

// LookedUp returns the sorted addresses that would have a DNS name in a new flow of an endpoint, whose pod is namespace/name.
func (p *Parser) LookedUp(endpoint uint16, pod, name string) (addrs []netip.Addr) {
	p.names.mu.Lock()
	defer p.names.mu.Unlock()

	now := time.Now()
	for q, a := range p.names.answers {
		asked := q.endpoint == endpoint && (q.pod == "" || q.pod == pod)
		if asked && now.Before(a.expires) && slices.Contains(a.names, name) {
			addrs = append(addrs, q.addr)
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs
}

// NamesOf returns the DNS names that an address would have in a new flow of an endpoint, whose pod is namespace/name.
func (p *Parser) NamesOf(endpoint uint16, pod string, addr netip.Addr) []string {
	p.names.mu.Lock()
	defer p.names.mu.Unlock()

	a := cmp.Or(p.names.answers[question{pod, endpoint, addr}], p.names.answers[question{"", endpoint, addr}])
	if a == nil || time.Now().After(a.expires) {
		return nil
	}
	return slices.Clone(a.names)
}

// name adds the names to the destination of a connection that began at a time. Under load, a connection may be read before
// its lookup through the proxy. It then has only the exact names of toFQDNs rules.
func (n *dnsNames) name(f *flow.Flow, at time.Time) {
	to := &f.Destination
	if !n.used.Load() || to.Pod != "" {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	a := n.answers[question{f.Source.Pod, f.Source.Endpoint, to.Addr}]
	if a == nil || at.After(a.expires) {
		return
	}
	if a.plain != to.End {
		a.plain, a.end = to.End, new(*to.End)
		a.end.Names = a.names
	}
	to.End = a.end
}

// exactNames returns the names of the toFQDNs rules that made an identity, without patterns.
func exactNames(ls labels.LabelArray) (names []string) {
	for _, l := range ls {
		if l.Source == labels.SourceFQDN && !policytypes.NameMatch(l.Key).IsPattern() {
			names = append(names, l.Key)
		}
	}
	return names
}
