package simulate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// Cluster is a World with numbers.
type Cluster struct {
	Index    *policy.Index         // knows every identity and its named ports; see indexPods
	Prefixes map[netip.Prefix]bool // what the policies name; true: a block that matches pods

	world       World
	numbers     *Numbers
	who         []identity.NumericIdentity                // of each pod of the world
	lengths     [129]bool                                 // of Prefixes
	inside      map[netip.Prefix]identity.NumericIdentity // of the Prefixes that match pods
	ends        map[netip.Addr]*End
	byName      map[string][]End // in the order of addresses
	hostPods    map[string][]End // ends of nodes, by the name of a pod in their network
	policies    map[string]*policy.SelectorPolicy
	subjects    *types.SubjectIndex
	lists       policy.Lists
	selected    bool // see selectPeers
	judgesNodes bool // there are host policies
	allPods     bool // see indexAllPods
	states      map[string]policy.MapState
	shared      map[string]policy.MapState  // by stateKey
	rules       map[string]types.RuleID     // by RuleRef.Key
	refs        []*types.RuleRef            // by number, less one
	sets        dictionary                  // by L7Set.Key
	possible    map[string][]*types.Policy  // see possiblePolicies
	gateways    map[string]gateways         // see newGateways
	workloads   map[workloadName][]Workload // see FindWorkloads
	frontends   func() Frontends
	dns
}

// New gives everything in the world its numbers. Clusters that share Numbers
// agree on those of equal label sets; nil means numbers of its own.
func New(w World, n *Numbers) (*Cluster, error) {
	c := &Cluster{
		world: w, numbers: cmp.Or(n, &Numbers{}), inside: map[netip.Prefix]identity.NumericIdentity{},
		ends: make(map[netip.Addr]*End, 2*len(w.Pods)), byName: make(map[string][]End, len(w.Pods)), hostPods: map[string][]End{},
		policies: map[string]*policy.SelectorPolicy{}, states: map[string]policy.MapState{}, shared: map[string]policy.MapState{},
		possible: map[string][]*types.Policy{}, subjects: types.NewSubjectIndex(w.Policies), rules: make(map[string]types.RuleID, 4*len(w.Policies)),
	}
	c.gateways = newGateways(w)
	c.frontends = sync.OnceValue(func() Frontends { return NewFrontends(w.Catalog.Services) })
	c.lists = policy.LongLists(w.Policies)
	c.nameSelectors = types.NameSelectors(w.Policies)
	c.judgesNodes = slices.ContainsFunc(w.Policies, func(p *types.Policy) bool { return p.Nodes })
	ids := identity.ReservedIdentities()
	ids[identity.ReservedHost] = identity.HostLabels(c.runsAPIServer("", ""))
	who := make([]identity.NumericIdentity, len(w.Pods))
	for i, p := range w.Pods {
		if i > 0 && p.Labels.Equal(w.Pods[i-1].Labels) {
			who[i] = who[i-1]
		} else {
			who[i] = c.numbers.Of(p.Labels)
			ids[who[i]] = p.Labels
		}
	}
	c.Index, c.who = policy.NewIndex(ids), who
	c.indexPods()
	where := identity.IdentityMap{}
	for p, matchesPods := range c.Prefixes {
		c.lengths[p.Bits()] = true
		outside := labels.NewLabelArray(labels.CIDRLabel(p), labels.WorldLabel(p.Addr()))
		where[c.numbers.Of(outside)] = outside
		if matchesPods {
			inside := labels.NewLabelArray(labels.CIDRLabel(p))
			c.inside[p] = c.numbers.Of(inside)
			where[c.inside[p]] = inside
		}
	}
	c.Index, _ = c.Index.Apply(policy.Events{Added: where})
	for i, p := range w.Pods {
		if err := c.add(p.Name, p.Addrs, End{Pod: true, Identity: who[i], Labels: p.Labels, NamedPorts: p.NamedPorts, Node: p.Node, Replicas: p.Replicas}); err != nil {
			return nil, err
		}
	}
	for _, h := range w.Hosts {
		if err := c.add(h.Name, h.Addrs, End{Labels: h.Labels, Node: h.Node, Subject: h.Subject}); err != nil {
			return nil, err
		}
	}
	for _, p := range w.HostPods {
		if err := c.addHostPod(p); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// add makes an end per address.
func (c *Cluster) add(name string, addrs []netip.Addr, e End) error {
	if _, twice := c.byName[name]; twice {
		return fmt.Errorf("there are two objects named %s; rename one of them", name)
	}
	ends := make([]End, len(addrs))
	c.byName[name], e.Name = ends, name
	e.Cluster = c.world.peerOf(name)
	for i, a := range addrs {
		a = a.Unmap()
		if other, taken := c.ends[a]; taken {
			return fmt.Errorf("%s and %s both have the address %s", other.Name, name, a)
		}
		if ends[i] = c.locate(a, e); !e.Pod {
			ends[i] = c.placeAPIServer(ends[i])
		}
		c.ends[a] = &ends[i]
	}
	return nil
}

// locate fills in an end's numbers.
func (c *Cluster) locate(a netip.Addr, e End) End {
	e.Addr = a
	if e.Labels == nil { // outside: who and where are one number
		e.Labels = labels.NewLabelArray(labels.WorldLabel(a))
		if p := c.longest(a, false); p.IsValid() {
			e.Labels = e.Labels.With(labels.CIDRLabel(p))
			e.Prefix = c.numbers.Of(e.Labels)
		}
	} else if p := c.longest(a, true); p.IsValid() {
		e.Prefix = c.inside[p]
	}
	if e.Identity == 0 {
		e.Identity = c.numbers.Of(e.Labels)
	}
	return e
}

// longest returns the longest of the prefixes that holds the address; podsOnly
// looks only at those of blocks that match pods.
func (c *Cluster) longest(a netip.Addr, podsOnly bool) netip.Prefix {
	for bits := a.BitLen(); bits >= 0; bits-- {
		if !c.lengths[bits] {
			continue
		}
		p, err := a.Prefix(bits)
		if pods, named := c.Prefixes[p]; err == nil && named && (pods || !podsOnly) {
			return p
		}
	}
	return netip.Prefix{}
}

// Names returns the pods, then the hosts, in the order of the world.
func (c *Cluster) Names() []string {
	out := slices.Grow([]string(nil), len(c.byName))
	for _, p := range c.world.Pods {
		out = append(out, p.Name)
	}
	for _, h := range c.world.Hosts {
		out = append(out, h.Name)
	}
	return out
}

// Ends returns an end per address of a pod or host; false if there is none of
// that name.
func (c *Cluster) Ends(name string) ([]End, bool) {
	ends, ok := c.byName[name]
	return ends, ok
}

// End returns the end of an address, which may be nobody's.
func (c *Cluster) End(a netip.Addr) End {
	a = a.Unmap().WithZone("")
	if e, ok := c.ends[a]; ok {
		return *e
	}
	e := c.locate(a, End{})
	e.Name = a.String()
	return e
}

// OutsideIdentity is the number of what is outside and in a prefix of Prefixes.
func (c *Cluster) OutsideIdentity(p netip.Prefix) identity.NumericIdentity {
	return c.numbers.Of(labels.NewLabelArray(labels.CIDRLabel(p), labels.WorldLabel(p.Addr())))
}

// judges reports whether an end has a policy: a pod, or a node in a world with host policies.
func (c *Cluster) judges(e End) bool { return e.Pod || c.judgesNodes && e.Subject != nil }

// Policy returns what the policies say about an end; nil if it is not judged.
func (c *Cluster) Policy(e End) *policy.SelectorPolicy {
	if !c.judges(e) {
		return nil
	}
	sp := c.policies[e.Name]
	if sp == nil {
		subject := policy.Subject{Identity: e.Identity, Labels: e.Labels, NamedPorts: e.NamedPorts, Engine: c.world.Engine}
		if !e.Pod {
			subject = policy.Subject{Identity: identity.ReservedHost, Labels: e.Subject}
		}
		sp = policy.Resolve(subject, c.subjects.Candidates(subject.Labels), c.world.Mode, c.number).WithLists(c.lists).WithRuleIndex()
		c.policies[e.Name] = sp
	}
	return sp
}

// number gives each rule a number.
func (c *Cluster) number(ref types.RuleRef) types.RuleID {
	key := ref.Key()
	id, ok := c.rules[key]
	if !ok {
		c.refs = append(c.refs, new(ref))
		id = types.RuleID(len(c.refs))
		c.rules[key] = id
	}
	return id
}

// Side is what one end says of a connection.
type Side struct {
	Judged  bool // false: the end is no pod, and allows
	Verdict types.Verdict
	Rule    types.RuleRef
}

// Decide judges a connection with the map states that the kernel would hold.
// The port of ICMP is the type.
func (c *Cluster) Decide(from, to End, proto wtypes.Proto, port uint16) (egress, ingress Side, err error) {
	if egress, err = c.side(from, c.seenBy(to, from), types.Egress, proto, port); err != nil {
		return egress, ingress, err
	}
	ingress, err = c.side(to, c.seenBy(from, to), types.Ingress, proto, port)
	return egress, ingress, err
}

func (c *Cluster) side(subject, peer End, dir types.Direction, proto wtypes.Proto, port uint16) (Side, error) {
	if !c.judges(subject) {
		return Side{Verdict: types.Allow}, nil
	}
	m, err := c.MapState(subject)
	if err != nil {
		return Side{}, err
	}
	d := m.Decide(dir, peer.Identity, peer.Prefix, proto, port)
	if !d.Found || d.Rule == 0 {
		return Side{}, fmt.Errorf("%s of %s: no entry was found", dir, subject.Name)
	}
	return Side{Judged: true, Verdict: d.Verdict, Rule: *c.refs[d.Rule-1]}, nil
}

// Explain judges a connection by the rules that match, and says why.
func (c *Cluster) Explain(from, to End, proto wtypes.Proto, port uint16) explain.Explanation {
	q := c.Question(from, to)
	q.Proto, q.Port = proto, port
	return explain.Explain(c.Index, q)
}

// Question returns the two ends as they see each other, without protocol and port. It may
// replace Index.
func (c *Cluster) Question(from, to End) explain.Question {
	c.indexAllPods() // an explanation tries other labels for single pods
	policies := c.world.Policies
	if from.Pod && to.Pod && (c.world.isStranger(from, to.Cluster) || c.world.isStranger(to, from.Cluster)) {
		policies = nil // other labels would not help
	}
	egress, ingress := c.Policy(from), c.Policy(to)
	from, to = c.seenBy(from, to), c.seenBy(to, from)
	c.Index = c.indexOn(from.isServingHost() || to.isServingHost())
	return explain.Question{From: from.peer(egress), To: to.peer(ingress), Policies: policies}
}

func (e End) peer(own *policy.SelectorPolicy) explain.Peer {
	p := explain.Peer{Name: e.Name, Identity: e.Identity, PrefixIdentity: e.Prefix, Policy: own, Addr: e.Addr}
	if e.HostPod != "" {
		p.Name, p.Reason = e.HostPod, explain.HostNetwork(e.Identity)
		p.IsHostPod = true
	}
	return p
}
