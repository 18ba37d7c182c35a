package podnames

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/maps/podnamesmap"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// State is the stored form of a Table. Its numbers and times end with the boot.
type State struct {
	Clients   []clientState   `json:"clients"`
	Resolvers []wire.Resolver `json:"resolvers"`
}

type clientState struct {
	wire.Client
	Deleted bool                    `json:"deleted,omitempty"`
	Records map[netip.Addr][]record `json:"records,omitempty"`
	Expired []tombstone             `json:"expired,omitempty"`
}

// Unsaved reports whether the state has changed since the last Save.
func (t *Table) Unsaved() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unsaved
}

// Save returns a copy of the state.
func (t *Table) Save() State {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unsaved = false

	var s State
	for _, c := range t.clients {
		saved := clientState{
			Client:  c.Client,
			Deleted: c.deleted,
			Records: make(map[netip.Addr][]record, len(c.entries)),
			Expired: slices.Clone(c.tombstones),
		}
		for addr, e := range c.entries {
			for _, r := range e.records {
				saved.Records[addr] = append(saved.Records[addr], *r)
			}
		}
		s.Clients = append(s.Clients, saved)
	}

	for _, r := range t.resolvers {
		saved := r.Resolver
		saved.Own, saved.Shared = endpointsOf(r.own), endpointsOf(r.shared)
		s.Resolvers = append(s.Resolvers, saved)
	}
	return s
}

func endpointsOf(clients map[*client]bool) (ids []uint16) {
	for c := range clients {
		ids = append(ids, c.Endpoint)
	}
	slices.Sort(ids)
	return ids
}

// New returns a table with the entries of the kernel and of saved, which may be empty or outdated.
func New(config Config, policy wire.Policy, saved State) (*Table, error) {
	inKernel, err := config.Kernel.Dump()
	if err != nil {
		return nil, fmt.Errorf("read the learned addresses: %w", err)
	}

	t := &Table{
		config:    config,
		unsaved:   true,
		numbered:  make(chan struct{}),
		clients:   map[clientID]*client{},
		resolvers: map[uint64]*resolver{},
		byServer:  map[serverKey]*resolver{},
		quota:     quota{namespaces: map[string][classes]int{}},
		sets:      sets{requested: map[string]map[string]uint32{}, sent: map[string]bool{}},
	}

	t.SetPolicy(policy)
	expiredNames := t.restore(saved)
	for key, value := range inKernel {
		t.adopt(key, value, expiredNames[key])
	}
	for _, c := range t.clients {
		t.keepLatest(c, config.Now())
	}
	return t, nil // the first Sweep syncs the entries, after it has seen the open flows
}

// restore returns the names of the tombstones.
func (t *Table) restore(saved State) map[podnamesmap.Key]string {
	listed := map[*client]bool{}
	expiredNames := map[podnamesmap.Key]string{}
	for _, s := range saved.Clients {
		c := t.client(s.Endpoint, s.IfIndex)
		c.Client = s.Client
		c.deleted = s.Deleted
		if !c.deleted && t.config.IfIndex(c.Endpoint) == c.IfIndex {
			listed[c] = true
		}

		for addr, records := range s.Records {
			for _, r := range records {
				if len(r.Names) > 0 {
					t.restoreRecord(c, addr, r)
				}
			}
		}
		for _, expired := range s.Expired {
			expiredNames[c.key(expired.Addr)] = expired.Name
		}
	}

	for _, s := range saved.Resolvers {
		r := &resolver{Resolver: s}
		r.Own, r.Shared = nil, nil
		t.resolvers[r.ID] = r
		t.lastResolver = max(t.lastResolver, r.ID)
		if !r.Gone && len(r.Addrs) > 0 {
			t.byServer[keyOfServer(r.Addrs[0], r.Port, r.Identity)] = r
		}
		t.setVerdict(r, s, listed)
	}
	return expiredNames
}

// restoreRecord asks no quota: the record was admitted once, and the order has changed.
func (t *Table) restoreRecord(c *client, addr netip.Addr, r record) *entry {
	if c.entries[addr] == nil {
		c.entries[addr] = &entry{client: c, addr: addr}
	}
	e := c.entries[addr]
	r.selectors = t.sets.matching(&r)
	r.class = classOf(c, &r)
	t.quota.charge(c, r.class, r.weight())
	e.records = append(e.records, &r)
	return e
}

// adopt takes over an entry of the kernel, with what the former proxy learned after its last save.
func (t *Table) adopt(key podnamesmap.Key, value podnamesmap.Entry, expiredName string) {
	c := t.client(key.Endpoint, key.IfIndex)
	addr := key.Address()
	e := c.entries[addr]
	selectors := t.sets.byIdentity[value.Identity]

	unsaved := slices.Clone(selectors)
	if e == nil || e.lastSelected() == nil {
		if value.End() <= t.config.Now() {
			t.addTombstone(c, tombstone{Addr: addr, Name: expiredName, identity: value.Identity, end: value.End()})
			return
		}
	} else {
		unsaved = slices.DeleteFunc(unsaved, func(s types.NameMatch) bool {
			return slices.ContainsFunc(e.records, func(r *record) bool { return contains(r.selectors, s) })
		})
		// The pod may have asked again after the last save. But the later end can also stem
		// from keepLatest, so it counts as a use, which no other pod gains.
		if last := e.lastSelected(); len(unsaved) == 0 && value.Expires > last.Expires {
			e.usedUntil = min(value.Expires, t.config.Now()+t.lifetime(last.TTL))
		}
	}

	if len(unsaved) > 0 {
		e = t.restoreRecord(c, addr, t.recordOf(c, value, unsaved))
	}
	if e == nil {
		t.undeleted = append(t.undeleted, key)
		return
	}

	e.value = value
	e.written = selectors
	e.usedUntil = max(e.usedUntil, value.UsedUntil)
}

// recordOf makes a record of what the kernel knows.
func (t *Table) recordOf(c *client, value podnamesmap.Entry, selectors []types.NameMatch) record {
	r := record{Seen: t.config.Now(), Expires: value.Expires, selectors: selectors, Recovered: true}
	r.unname()
	if value.ServerPort != 0 {
		r.Server = netip.AddrPortFrom(netip.AddrFrom16(value.Server).Unmap(), uint16(value.ServerPort))
		if server := t.resolverFor(c, r.Server, value.ServerIdentity); server != nil {
			r.Resolver = server.ID
			server.firstAsker = nil
		}
	}
	return r
}
