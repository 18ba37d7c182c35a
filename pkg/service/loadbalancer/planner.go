package loadbalancer

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/weirnet/weir/pkg/workload"
)

const zoneLabel = "topology.kubernetes.io/zone"

// Planner keeps the plans of a changing cluster. It plans a Service again only if something has
// changed that its last plan has looked at.
type Planner struct {
	planner
	own nodeAddresses

	imports   map[string][]*entry      // by the namespace/name of their exported Service
	hostPods  map[*workload.Pod]*entry // the local pods with host ports
	claimants map[netip.Addr][]*entry  // by cluster IP
	users     map[netip.Addr][]*entry  // whose plans depend on who has an address
	selecting map[string][]*entry      // Services whose backends are the selected pods, by namespace
	wishes    map[workload.Frontend][]wish

	dirty   map[*entry]bool
	touched map[netip.Addr]bool // their owners may have changed
	// contested entries want an address or port that another one wants too. Cluster.Owns decides
	// then, whose changes nobody announces.
	contested map[*entry]bool
}

// entry is a Service, or the host ports of a pod.
type entry struct {
	source *workload.Service // nil: it is gone
	pod    *workload.Pod

	draft  Service // without the frontends that it wishes for
	wishes []wish
	uses   []netip.Addr // its keys in users
	last   *Service     // the last result
}

// Change holds the former and the new plan of a Service; either may be nil. The caller may add
// problems to New.
type Change struct{ Old, New *Service }

// NewPlanner returns a Planner with the objects and settings of a cluster. Its first Update has all plans.
func NewPlanner(c Cluster) *Planner {
	p := &Planner{
		planner: planner{
			Cluster:   c,
			services:  map[string]*entry{},
			zones:     map[string]string{},
			nodeAt:    counter[netip.Addr]{},
			podsAt:    counter[netip.Addr]{},
			allocated: counter[netip.Addr]{},
			pools:     counter[netip.Prefix]{},
			poolBits:  counter[int]{},
			podsIn:    map[string]counter[*workload.Pod]{},
			serviceAt: map[netip.Addr]string{},

			serviceBlocks: map[netip.Prefix]bool{},
			addressesOf:   map[string][]netip.Addr{},
		},
		imports:   map[string][]*entry{},
		hostPods:  map[*workload.Pod]*entry{},
		claimants: map[netip.Addr][]*entry{},
		users:     map[netip.Addr][]*entry{},
		selecting: map[string][]*entry{},
		wishes:    map[workload.Frontend][]wish{},
		dirty:     map[*entry]bool{},
		touched:   map[netip.Addr]bool{},
		contested: map[*entry]bool{},
	}

	// The objects enter through the setters, which build the indexes.
	p.Own = nil
	p.Nodes = nil
	p.Pods = nil
	p.Services = nil

	p.Configure(c.Own, c.Ranges)
	p.countPools(c.Pools, 1)
	for _, n := range c.Nodes {
		p.SetNode(nil, n)
	}
	for _, pod := range c.Pods {
		p.SetPod(nil, pod)
	}
	for _, s := range c.Services {
		p.SetService(s.Key(), s)
	}
	return p
}

// counter is a multiset.
type counter[K comparable] map[K]int32

func (c counter[K]) add(key K, by int32) {
	c[key] += by
	if c[key] == 0 {
		delete(c, key)
	}
}

func (c counter[K]) has(key K) bool { return c[key] > 0 }

// link adds a value to the list at a key, or removes it once.
func link[K comparable](m map[K][]*entry, key K, e *entry, add bool) {
	list := m[key]
	if add {
		list = append(list, e)
	} else if i := slices.Index(list, e); i >= 0 {
		list = slices.Delete(list, i, i+1)
	}
	m[key] = list
	if len(list) == 0 {
		delete(m, key)
	}
}

func (p *Planner) countAddresses(c counter[netip.Addr], addresses []netip.Addr, by int32) {
	for _, a := range addresses {
		c.add(a, by)
		p.touch(a)
	}
}

func (p *Planner) touch(a netip.Addr) {
	if len(p.users[a])+len(p.claimants[a]) > 0 {
		p.touched[a] = true
	}
}

func (p *Planner) countPools(pools []netip.Prefix, by int32) {
	for _, pool := range pools {
		p.pools.add(pool.Masked(), by)
		p.poolBits.add(pool.Bits(), by)
		for a := range p.users {
			if pool.Contains(a) {
				p.touch(a)
			}
		}
	}
}

func (p *Planner) markAll(list []*entry) {
	for _, e := range list {
		p.dirty[e] = true
	}
}

// Invalidate makes the next Update return all plans.
func (p *Planner) Invalidate() {
	p.markAll(slices.Collect(maps.Values(p.services)))
	p.markAll(slices.Collect(maps.Values(p.hostPods)))
}

// Configure replaces Cluster.Own and Cluster.Ranges.
func (p *Planner) Configure(own []netip.Addr, ranges []netip.Prefix) {
	if slices.Equal(own, p.Own) && slices.Equal(ranges, p.Ranges) {
		return
	}
	p.countAddresses(p.nodeAt, p.Own, -1)
	p.countAddresses(p.nodeAt, own, 1)
	p.Own = own
	p.Ranges = ranges
	p.Invalidate()
}

// SetPeerPods replaces the pod ranges of the other clusters of a mesh. No Service may expose their
// addresses. Cluster IPs stay, so that a wrong range cannot end the Services of this cluster.
func (p *Planner) SetPeerPods(ranges []netip.Prefix) {
	if !slices.Equal(ranges, p.peerPods) {
		p.peerPods = ranges
		p.Invalidate()
	}
}

// SetNode replaces a node; either version may be nil.
func (p *Planner) SetNode(old, now *workload.Node) {
	name := cmp.Or(now, old).Name
	was := cmp.Or(old, &workload.Node{})
	is := cmp.Or(now, &workload.Node{})

	if !slices.Equal(was.Addresses, is.Addresses) {
		p.countAddresses(p.nodeAt, was.Addresses, -1)
		p.countAddresses(p.nodeAt, is.Addresses, 1)
		p.touch(addressesOfNodes)
		p.addressesOf[name] = is.Addresses
		if len(is.Addresses) == 0 {
			delete(p.addressesOf, name)
		}
	}
	if !slices.Equal(was.PodCIDRs, is.PodCIDRs) {
		p.countPools(was.PodCIDRs, -1)
		p.countPools(is.PodCIDRs, 1)
	}

	zone := is.Labels[zoneLabel]
	if name == p.Node && (zone != p.zones[name] || !slices.Equal(p.listed, is.Addresses)) {
		p.listed = is.Addresses
		p.Invalidate()
	}
	if zone != p.zones[name] {
		for _, list := range p.selecting {
			p.markAll(list)
		}
	}
	p.zones[name] = zone
	if zone == "" {
		delete(p.zones, name)
	}
}

// SetPod replaces a member of Cluster.Pods; either version may be nil. old must be the pointer that was given.
func (p *Planner) SetPod(old, now *workload.Pod) {
	moved := old == nil || now == nil || !slices.Equal(old.IPs, now.IPs)
	count := func(pod *workload.Pod, by int32) {
		if moved {
			p.countAddresses(p.podsAt, pod.IPs, by)
		}

		if p.podsIn[pod.Namespace] == nil {
			p.podsIn[pod.Namespace] = counter[*workload.Pod]{}
		}
		p.podsIn[pod.Namespace].add(pod, by)
		if len(p.podsIn[pod.Namespace]) == 0 {
			delete(p.podsIn, pod.Namespace)
		}

		for _, e := range p.selecting[pod.Namespace] {
			if e.source.Selects(pod.Labels) {
				p.dirty[e] = true
			}
		}
	}

	if old != nil {
		count(old, -1)
		if e := p.hostPods[old]; e != nil {
			e.source = nil
			p.dirty[e] = true
			delete(p.hostPods, old)
		}
	}

	if now != nil {
		count(now, 1)
		if p.Full && now.Node == p.Node && len(now.HostPorts) > 0 {
			e := &entry{source: &workload.Service{Namespace: now.Namespace, Name: "pod:" + now.Name}, pod: now}
			p.hostPods[now] = e
			p.dirty[e] = true
		}
	}
}

// SetService replaces the Service with a namespace/name; nil deletes it.
func (p *Planner) SetService(key string, s *workload.Service) {
	e := cmp.Or(p.services[key], &entry{})
	p.indexService(e, false)
	e.source = s
	p.dirty[e] = true
	p.indexService(e, true)
	p.markAll(p.imports[key])
	p.services[key] = e
	if s == nil {
		delete(p.services, key)
	}

	if key != workload.APIServerService {
		return
	}
	for at := range p.apiServer {
		p.touch(at.Addr.Addr())
	}
	p.apiServer = map[workload.Frontend]bool{}
	for _, slice := range cmp.Or(s, &workload.Service{}).Slices {
		for _, endpoint := range slice.Endpoints {
			for _, port := range slice.Ports {
				p.apiServer[workload.Frontend{Addr: netip.AddrPortFrom(endpoint.Addr, port.Port), Proto: port.Proto}] = true
			}
			p.touch(endpoint.Addr)
		}
	}
}

func (p *Planner) indexService(e *entry, add bool) {
	s := e.source
	if s == nil {
		return
	}

	by := int32(-1)
	if add {
		by = 1
	}

	for _, a := range s.ClusterIPs {
		link(p.claimants, a, e, add)
		p.touched[a] = true
		if s.FromAPIServer {
			p.allocated.add(a, by)
		}
	}
	if len(s.Slices) == 0 && len(s.Selector) > 0 {
		link(p.selecting, s.Namespace, e, add)
	}
	if exported := exportedBy(s); exported != "" {
		link(p.imports, exported, e, add)
	}
}

// Compare orders plans as Plan does.
func Compare(a, b *Service) int {
	switch {
	case a.OfPod && b.OfPod:
		return cmp.Compare(a.Key(), b.Key())
	case a.OfPod:
		return 1
	case b.OfPod:
		return -1
	}
	return compareNames(a.Service, b.Service)
}

func compareNames(a, b *workload.Service) int {
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}

// Update returns the plans that may have changed since the last call, in no order.
func (p *Planner) Update() (changes []Change) {
	if own := p.portAddresses(); p.Full && !reflect.DeepEqual(own, p.own) {
		p.own = own
		p.Invalidate()
	}

	maps.Copy(p.dirty, p.contested)
	for e := range p.dirty {
		for _, a := range cmp.Or(e.source, &workload.Service{}).ClusterIPs {
			p.touched[a] = true
		}
	}
	for a := range p.touched {
		p.assign(a)
		p.markAll(p.users[a])
	}

	affected := maps.Clone(p.dirty)
	for e := range p.dirty {
		p.redraft(e, affected)
	}

	for e := range affected {
		change := Change{Old: e.last}
		delete(p.contested, e)
		if e.source != nil {
			change.New = p.grant(e)
		}
		e.last = change.New
		if change != (Change{}) {
			changes = append(changes, change)
		}
	}

	// Cleared maps would keep the room of a whole cluster.
	p.dirty = map[*entry]bool{}
	p.touched = map[netip.Addr]bool{}
	return changes
}

// assign gives a cluster IP to the Service that has it already, or else to the first that can use it.
func (p *Planner) assign(a netip.Addr) {
	delete(p.serviceAt, a)
	claimants := p.claimants[a]
	slices.SortFunc(claimants, func(x, y *entry) int { return compareNames(x.source, y.source) })

	usable := func(s *workload.Service, _ netip.Addr) bool {
		return s.Problem == "" && s.Invalid == "" && len(s.Ports) > 0
	}
	for _, may := range []func(*workload.Service, netip.Addr) bool{p.owns, usable} {
		for _, e := range claimants {
			if p.serviceAt[a] == "" && may(e.source, a) && p.badClusterIP(e.source, a) == "" {
				p.serviceAt[a] = e.source.Key()
			}
		}
	}

	if block := blockOf(a); p.serviceAt[a] != "" && !p.serviceBlocks[block] {
		p.serviceBlocks[block] = true
		p.Invalidate() // users lacks the backends in this block
	}
}

// redraft plans an entry anew, and adds those to affected that wish for its former or new frontends.
func (p *Planner) redraft(e *entry, affected map[*entry]bool) {
	for _, a := range e.uses {
		link(p.users, a, e, false)
	}
	former := e.wishes
	for _, w := range former {
		at := w.Frontend.Frontend
		p.wishes[at] = slices.DeleteFunc(p.wishes[at], func(o wish) bool { return o.of == &e.draft })
		if len(p.wishes[at]) == 0 {
			delete(p.wishes, at)
		}
	}

	e.draft = Service{Service: e.source, OfPod: e.pod != nil}
	e.wishes = nil
	p.asked = nil
	switch s := &e.draft; {
	case e.source == nil:
	case e.pod != nil:
		e.wishes = p.hostPorts(s, e.pod, p.own.hostPorts)
	default:
		p.fill(s)
		if s.Exposure != nil && s.Note == "" {
			e.wishes = p.exposures(s, p.own)
		}
		exposure := cmp.Or(s.Exposure, &workload.Exposure{})
		p.asked = slices.Concat(p.asked, s.ClusterIPs, exposure.LoadBalancers, exposure.ExternalIPs)
	}

	slices.SortFunc(p.asked, netip.Addr.Compare)
	e.uses = slices.Clone(slices.Compact(p.asked))
	for _, a := range e.uses {
		link(p.users, a, e, true)
	}

	for _, w := range e.wishes {
		w.entry = e
		p.wishes[w.Frontend.Frontend] = append(p.wishes[w.Frontend.Frontend], w)
	}

	for _, w := range slices.Concat(former, e.wishes) {
		for _, rival := range p.wishes[w.Frontend.Frontend] {
			affected[rival.entry] = true
		}
	}
}

// grant returns the plan of an entry with the frontends that it gets.
func (p *Planner) grant(e *entry) *Service {
	s := e.draft
	// The slices are clipped, so that additions to the plan do not write into those of the draft.
	s.Frontends = slices.Clip(s.Frontends)
	s.Problems = slices.Clip(s.Problems)
	s.Refusals = slices.Clip(s.Refusals)

	contested := slices.ContainsFunc(s.ClusterIPs, func(a netip.Addr) bool { return len(p.claimants[a]) > 1 })
	for _, w := range e.wishes {
		rivals := p.wishes[w.Frontend.Frontend]
		contested = contested || len(rivals) > 1
		p.grantWish(&s, w, p.winner(rivals))
	}
	if contested {
		p.contested[e] = true
	}

	if p.Announce && s.Exposure != nil {
		for _, a := range s.Exposure.LoadBalancers {
			s.Announcements = append(s.Announcements, p.announcement(&s, a))
		}
	}
	return &s
}
