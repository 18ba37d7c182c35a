package sharing

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func resourceOf(k store.Key) string { return k.Node + "/" + k.Address.String() }

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

func (s *Sharing) own(a netip.Addr) bool {
	return slices.ContainsFunc(s.cfg.Pools, func(p netip.Prefix) bool { return p.Contains(a) })
}

// Lost implements store.Mirror.
func (s *Sharing) Lost(replaced bool) {
	s.cfg.Logger.Warn("The shared store has lost the entries of this node, which are written again", "replaced", replaced)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.losses++
	s.tellTo = time.Now().Add(s.cfg.Grace)
	s.lostAt, s.rewrite, s.doubted, s.replaced = time.Now(), true, s.doubted || replaced, s.replaced || replaced
	clear(s.claimed)
	s.tried = nil
	s.wakeWriters()
	wait.Signal(s.compare)
}

// Replace implements store.Mirror.
func (s *Sharing) Replace(ids identity.IdentityMap, endpoints []store.Endpoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.doubted {
		s.doubted, s.graceTo = false, time.Now().Add(s.cfg.Grace)
	}
	s.numbers.doubt(ids)
	for _, r := range s.remotes {
		r.stale = true
	}
	s.apply(store.Change{Identities: ids, Endpoints: endpoints})
	if s.graceTo.IsZero() {
		s.sweep()
	}
	s.rewrite = true
	s.wakeWriters()
	select {
	case <-s.listed:
	default:
		close(s.listed)
	}
}

// Apply implements store.Mirror.
func (s *Sharing) Apply(c store.Change) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.apply(c)
}

// apply adds before it removes, so that an address that moves always has an owner. s.mu is held.
func (s *Sharing) apply(c store.Change) {
	for _, id := range c.GoneIdentities {
		s.numbers.remove(id)
	}
	for id, set := range c.Identities {
		s.numbers.put(id, set)
	}
	gone, differs := map[store.Key]bool{}, false
	for _, k := range c.GoneEndpoints {
		gone[k] = true
	}
	for _, e := range c.Endpoints {
		if delete(gone, e.Key()); e.Node != s.cfg.Node {
			s.put(e)
		} else if !reflect.DeepEqual(e, s.written[e.Key()]) {
			differs = true        // or the write is still on its way; Publish then finds nothing to do
			if s.written == nil { // the entry is from the last agent, perhaps from the last boot
				s.markVisible(e)
			}
		}
	}
	for k := range gone {
		_, wanted := s.written[k]
		differs = differs || wanted
		s.set(resourceOf(k), nil)
	}
	if differs && !s.rewrite { // not at once: two agents with one name would overwrite each other without a pause
		s.rewrite = true
		time.AfterFunc(retryAfter, s.wakeWriters)
	}
	if len(c.Identities)+len(c.GoneIdentities) > 0 {
		for resource := range maps.Clone(s.waiting) {
			r := *s.remotes[resource]
			if r.labels = s.numbers.named(r.set.Value()); r.labels != nil {
				s.set(resource, &r)
			}
		}
		wait.Signal(s.compare)
		s.wakeWriters()
	}
}

// put takes over an endpoint of another node. s.mu is held.
func (s *Sharing) put(e store.Endpoint) {
	if len(e.Addresses) == 0 || slices.ContainsFunc(e.Addresses, func(a netip.Addr) bool { return !a.IsGlobalUnicast() || a.Is4In6() || a.Zone() != "" }) {
		return
	}
	resource := resourceOf(e.Key())
	r := remoteOf(e)
	r.labels = s.numbers.named(e.Set)
	switch old := s.remotes[resource]; {
	case old == nil || old.pod() != e.Pod || old.uid() != e.UID:
	case r.labels == nil:
		r.labels = old.labels // the same pod keeps its labels until the new ones have come
	case !old.stale && r.labels == old.labels && r.set == old.set && r.ports == old.ports && slices.Equal(r.addrs, old.addrs):
		return // a slice repeats the endpoints that have not changed
	}
	s.set(resource, r)
}

// set replaces an endpoint, or removes it if r is nil, and tells the ipcache. s.mu is held.
func (s *Sharing) set(resource string, r *remote) {
	old := s.remotes[resource]
	var told, kept []netip.Addr
	if old != nil && old.labels != nil && !s.refused[resource] && !old.outdated {
		told = old.addrs
	}
	s.located.replace(old, r)
	delete(s.remotes, resource)
	delete(s.waiting, resource)
	delete(s.refused, resource)
	outdated := s.isOutdated(resource, r)
	if r != nil {
		r.outdated = outdated
		s.remotes[resource] = r
		if s.numbers.named(r.set.Value()) == nil {
			s.waiting[resource] = true
		}
		if s.refuses(r) {
			s.refused[resource] = true
		} else {
			if r.labels != nil && !outdated {
				kept = r.addrs
			}
			for _, a := range kept {
				s.cfg.Book.UpsertMetadata(single(a), s.cfg.Source, resource, ipcache.Metadata{Labels: r.labels.set})
			}
			for _, a := range r.addrs {
				s.forgetFormer(a)
			}
		}
	}
	for _, a := range told {
		if !slices.Contains(kept, a) {
			s.cfg.Book.RemoveMetadata(single(a), resource)
		}
	}
	if len(told)+len(kept) > 0 {
		s.unsaved = true
		s.cfg.OnPods(slices.Concat(told, kept))
	}
}

// endGrace removes the entries that the store still lacks, when their time is over.
func (s *Sharing) endGrace() {
	away := s.cfg.Store.Status().Problem != nil
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.graceTo.IsZero() || s.doubted:
	case away: // the other nodes cannot write either
		s.graceTo = time.Now().Add(s.cfg.Grace)
	case time.Now().After(s.graceTo):
		s.graceTo, s.replaced = time.Time{}, false
		s.sweep()
	}
}

// sweep removes all that the store lacks. s.mu is held.
func (s *Sharing) sweep() {
	s.numbers.sweep()
	for resource, r := range s.remotes {
		if r.stale {
			s.set(resource, nil)
		}
	}
	for a := range s.former {
		s.forgetFormer(a)
	}
	s.former = map[netip.Addr]*remote{} // not clear, which would keep the memory
}

// pod returns the pod that owns an entry of the ipcache, with the fields of its Pod object if
// there is one.
func (s *Sharing) pod(resource string) *workload.Pod {
	s.mu.Lock()
	r := s.remotes[resource]
	if a, ok := formerAddr(resource); ok {
		r = s.former[a]
	}
	s.mu.Unlock()
	if r == nil {
		return nil
	}
	p := &workload.Pod{UID: r.uid(), Node: r.node.Value(), IPs: r.addrs}
	if p.Namespace, p.Name, _ = strings.Cut(r.pod(), "/"); p.Name == "" {
		p.Namespace, p.Name = p.Node, r.addrs[0].String() // a container without a pod's name
	} else if r.ofPeer() { // a namesake is another pod
		p.Name += "@" + mesh.PeerOf(p.Node)
	}
	// Tables.Pod would leave a channel in the row of each pod of the cluster.
	if object, _, ok := s.cfg.Tables.Pods.Get(s.cfg.Tables.DB.ReadTxn(), tables.PodByKey.Query(p.Key())); ok {
		p.Workload, p.Labels = object.Workload, object.Labels
	}
	for _, port := range r.ports.all() {
		if proto, err := types.ParseProto(port.Proto); err == nil {
			p.NamedPorts = append(p.NamedPorts, workload.NamedPort{Name: port.Name, Proto: proto, Port: port.Port})
		}
	}
	return p
}

// places says which addresses belong to which node.
type places struct {
	owners  map[netip.Prefix]string   // empty: an address of a node itself
	further map[netip.Addr]string     // the addresses that only the pods of this node may have; see workload.Node.IsFurther
	bits    []int                     // the lengths of the prefixes, the longest first
	bound   map[family]bool           // the node has a prefix of this family
	nodes   map[string]bool           // that have a Node object
	peers   map[string]*workload.Node // the nodes of other clusters, by name
	strict  bool                      // Config.RequirePrefixes
}

type family struct {
	node string
	ipv4 bool
}

// allow reports whether a pod of a node may have an address.
func (p places) allow(node string, a netip.Addr) bool {
	if owner, ok := p.further[a]; ok && owner != node {
		return false
	}
	for _, bits := range p.bits {
		if prefix, err := a.Prefix(bits); err == nil {
			if owner, ok := p.owners[prefix]; ok {
				return owner != "" && (owner == node || owner == anyNode)
			}
		}
	}
	return !p.strict && !p.bound[family{node, a.Is4()}]
}

// anyNode owns a prefix that several Node objects have. pkg/node/cluster warns of it.
const anyNode = "*"

// readNodes checks those endpoints again that a changed address or prefix of a node concerns. The
// channel closes at the next change of a node's network.
func (s *Sharing) readNodes() <-chan struct{} {
	txn := s.cfg.Tables.DB.ReadTxn()
	nodes := s.cfg.Tables.Nodes.All(txn)
	_, changed := s.cfg.Tables.NodeNetworks(txn)
	now := places{owners: map[netip.Prefix]string{}, further: map[netip.Addr]string{}, bound: map[family]bool{}, nodes: map[string]bool{}, strict: s.cfg.RequirePrefixes}
	for n := range nodes {
		now.nodes[n.Name] = true
		for _, p := range n.PodCIDRs {
			if s.cfg.IgnorePrefixes {
				break
			}
			now.bound[family{n.Name, p.Addr().Is4()}] = true
			if _, twice := now.owners[p]; twice {
				now.owners[p] = anyNode
			} else {
				now.owners[p] = n.Name
			}
		}
		for _, a := range n.Addresses {
			if n.IsFurther(a) {
				now.further[a] = n.Name
			} else if !slices.Contains(n.Leaving, a) {
				now.owners[single(a)] = ""
			}
		}
	}
	now.addPeers(s.cfg.Tables.PeerNodes(txn))
	for p := range now.owners {
		if !slices.Contains(now.bits, p.Bits()) {
			now.bits = append(now.bits, p.Bits())
		}
	}
	slices.Sort(now.bits)
	slices.Reverse(now.bits)
	movedNodes, movedPrefixes := now.changesSince(s.places) // nobody else writes them
	s.mu.Lock()
	defer s.mu.Unlock()
	s.places = now
	if len(movedNodes)+len(movedPrefixes) == 0 {
		return changed
	}
	wait.Signal(s.publisher.wake)
	for r := range s.located.find(movedNodes, movedPrefixes) {
		if resource := resourceOf(store.Key{Node: r.node.Value(), Address: r.addrs[0]}); s.refuses(r) != s.refused[resource] {
			s.set(resource, new(*r))
		}
	}
	for a, r := range s.former {
		if r != nil && s.refuses(r) { // its node has lost the prefix
			s.forgetFormer(a)
		}
	}
	return changed
}

// refuses reports whether an endpoint has an address that its node may not give. s.mu is held.
func (s *Sharing) refuses(r *remote) bool {
	if r.ofPeer() {
		return !s.places.allowPeer(r) || slices.ContainsFunc(r.addrs, s.own)
	}
	return slices.ContainsFunc(r.addrs, func(a netip.Addr) bool { return s.own(a) || !s.places.allow(r.node.Value(), a) })
}
