package podnames

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

const (
	maxResolvers = 256 // that the pods of one namespace were the first to ask
	maxReplicas  = 16  // remembered addresses of a resolver
)

type resolver struct {
	wire.Resolver // without Own and Shared
	own, shared   map[*client]bool
	firstAsker    *client // nil after a restart
}

// serverKey has the identity of a pod, or the address of any other server.
type serverKey struct {
	identity uint32
	addr     netip.Addr
	port     uint16
}

func keyOfServer(addr netip.Addr, port uint16, id uint32) serverKey {
	if identity.IsPod(identity.NumericIdentity(id)) {
		return serverKey{identity: id, port: port}
	}
	return serverKey{addr: addr, port: port}
}

// resolverFor finds or adds the server that answered a pod. It returns nil at the limit.
func (t *Table) resolverFor(c *client, server netip.AddrPort, id uint32) *resolver {
	key := keyOfServer(server.Addr(), server.Port(), id)
	r := t.byServer[key]
	if r == nil {
		if t.countResolvers(c.Namespace) >= maxResolvers {
			return nil
		}
		t.lastResolver++
		r = &resolver{Resolver: wire.Resolver{ID: t.lastResolver, Port: server.Port()}, firstAsker: c}
		t.byServer[key] = r
		t.resolvers[r.ID] = r
	}

	if r.Identity != id {
		r.Identity = id
		r.Labels = ""
	}
	if !slices.Contains(r.Addrs, server.Addr()) {
		r.Addrs = append([]netip.Addr{server.Addr()}, r.Addrs[:min(len(r.Addrs), maxReplicas-1)]...)
	}
	if !r.own[c] {
		t.config.WantTrust()
	}
	return r
}

func (t *Table) countResolvers(namespace string) (n int) {
	for _, r := range t.resolvers {
		if r.firstAsker != nil && r.firstAsker.Namespace == namespace {
			n++
		}
	}
	return n
}

// Resolvers returns the servers that have records. The next SetTrust judges the records up to now.
func (t *Table) Resolvers() (list []wire.Resolver) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.epoch++

	used := map[uint64]bool{}
	for e := range t.entries() {
		for _, r := range e.records {
			used[r.Resolver] = true
		}
	}
	maps.DeleteFunc(t.resolvers, func(id uint64, _ *resolver) bool { return !used[id] })
	maps.DeleteFunc(t.byServer, func(_ serverKey, r *resolver) bool { return !used[r.ID] })

	for _, r := range t.resolvers {
		list = append(list, r.Resolver)
	}
	return list
}

// SetTrust applies the agent's verdicts. It reports whether a running pod has lost a record or
// a server; an older State would bring those back.
func (t *Table) SetTrust(trust wire.Trust) (revoked bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	listed, reselected := t.setClients(trust.Clients)
	joined := map[uint64]map[*client]bool{}
	for _, verdict := range trust.Resolvers {
		r := t.resolvers[verdict.ID]
		if r == nil {
			continue
		}

		before := r.shared
		t.setVerdict(r, verdict, listed)
		for c := range before {
			revoked = revoked || (!c.deleted && !r.shared[c])
		}

		added := maps.Clone(r.shared)
		maps.DeleteFunc(added, func(c *client, _ bool) bool { return before[c] && !reselected[c] })
		if len(added) > 0 {
			joined[r.ID] = added
		}
	}

	for e := range t.entries() {
		lost := t.revoke(e, func(r *record) bool { return !t.trusted(e.client, r) })
		revoked = revoked || (lost && !e.client.deleted)
	}

	if len(joined) > 0 {
		t.shareLive(joined)
	}
	t.flush()
	return revoked
}

// setClients returns the listed pods, and those whose selectors have changed.
func (t *Table) setClients(all []wire.Client) (listed, reselected map[*client]bool) {
	listed, reselected = map[*client]bool{}, map[*client]bool{}
	for _, info := range all {
		c := t.client(info.Endpoint, info.IfIndex)
		if info.Pending {
			info.Selectors = c.Selectors
		}
		listed[c] = true
		reselected[c] = !slices.Equal(c.Selectors, info.Selectors)
		t.unsaved = t.unsaved || reselected[c]
		t.quota.setNamespace(c, info.Namespace)
		c.Client = info
		if reselected[c] {
			t.keepSoon(c)
		}
	}

	for _, c := range t.clients {
		deleted := !listed[c] && (c.deleted || c.epoch < t.epoch)
		if deleted == c.deleted {
			continue
		}
		c.deleted = deleted
		c.nextKeep = 0
		for _, e := range c.entries {
			t.reselect(e)
		}
	}
	return listed, reselected
}

func (t *Table) setVerdict(r *resolver, verdict wire.Resolver, listed map[*client]bool) {
	choose := func(before map[*client]bool, endpoints []uint16) map[*client]bool {
		chosen := map[*client]bool{}
		for c := range listed {
			if (c.Pending && before[c]) || contains(endpoints, c.Endpoint) {
				chosen[c] = true
			}
		}
		t.unsaved = t.unsaved || !maps.Equal(before, chosen)
		return chosen
	}
	r.own = choose(r.own, verdict.Own)
	r.shared = choose(r.shared, verdict.Shared)

	if verdict.Identity == r.Identity {
		r.Labels = verdict.Labels
		r.Gone = verdict.Gone
	}
	if r.Gone { // the next server with that number is another one
		maps.DeleteFunc(t.byServer, func(_ serverKey, other *resolver) bool { return other == r })
	}
}

// trusted reports whether a pod may keep a record.
func (t *Table) trusted(c *client, r *record) bool {
	server := t.resolvers[r.Resolver]
	switch {
	case server == nil:
		return !c.deleted
	case r.Copy:
		return server.shared[c]
	case c.deleted:
		return len(server.shared) > 0
	case server.own[c] || c.Pending:
		return true
	case r.epoch == t.epoch: // the policy that allowed the query may be newer than the verdict
		t.config.WantTrust()
		return true
	}
	return false
}
