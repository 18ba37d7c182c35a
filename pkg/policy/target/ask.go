package target

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// Address families of a question.
const (
	IPv4 = "IPv4"
	IPv6 = "IPv6"
)

// maxConnections limits the memory and the time of one question.
const maxConnections = 100_000

// End is one address of a pod, a node or an outside host.
type End struct {
	explain.Peer
	Endpoint uint16                 // its id in an agent; 0: none
	Labels   labels.LabelArray      // of the identity
	Ports    policytypes.NamedPorts // nil: the end is not a known pod
	Network  string                 // the node whose network a hostNetwork pod uses; empty for other ends
	LookedUp string                 // the name by which the end was asked for, which may be a DNS name
	Replicas bool                   // it stands for all pods of a workload, so a connection to itself is judged
	JudgedOn string                 // the other node whose agent enforces the end's policy; empty: none
}

// Cluster is a folder or a running agent, as Ask needs it.
type Cluster interface {
	// Catalog returns the Services and Ingresses.
	Catalog() Catalog
	// Named returns an end for each address of a pod, a host or an address: at least one.
	Named(name string) ([]End, error)
	// Pod does the same for a pod of the Catalog. A pod that does not run yet has no ends.
	Pod(name string) ([]End, error)
	// Host does the same for an outside host. An unknown host has no ends.
	Host(name string) ([]End, error)
	// Split returns the regions of the prefixes, and the known addresses of pods and nodes.
	Split(within []netip.Prefix) (outside []Region, inside []netip.Addr)
	// Question returns the arguments of explain.Explain, without protocol and port.
	Question(from, to End) (*policy.Index, explain.Question)
}

// translator is a Cluster that goes on from the answers about frontends to their backends.
type translator interface{ Translates(Answer) bool }

// Question is a connection as people write it.
type Question struct {
	From     string           // a name for Cluster.Named, a CIDR, or World
	To       string           // the same, or a name for Catalog.Resolve
	Port     string           // as ParsePort reads it; may be empty for a Service, must be for an Ingress
	Family   string           // IPv4, IPv6, or empty: all that both ends have
	ICMPType *uint16          // for the port ICMP, together with Family; nil: a ping
	Request  *explain.Request // nil: the question is about the connection
}

// member is one of the ends for which a name stands.
type member struct {
	End
	label  string // for people: the name, or the region for which the address stands
	port   Port   // of a destination
	inCIDR bool   // a pod or node that only its address made a member
}

func (m member) has(family string) bool { return !m.Addr.IsValid() || m.Addr.Is4() == (family == IPv4) }

// owner is the pod or host that has the address.
func (m member) owner() string { return cmp.Or(m.Network, m.Name) }

// asker holds the state of one call of Ask.
type asker struct {
	Cluster
	Result
	many     bool // a name stands for more than one address of each family
	balanced bool // the destination is a Service or an Ingress
	seen     map[string]bool
}

// Ask judges all connections of a question. World stands for every address outside the
// cluster. A CIDR stands for every address in it, also the known ones of pods and nodes.
//
// It fails if a name or a port is unknown, if the ends have no family in common, or if no
// policy judges any of the connections. The errors are written for people.
func Ask(c Cluster, q Question) (Result, error) {
	switch {
	case q.Family != "" && q.Family != IPv4 && q.Family != IPv6:
		return Result{}, fmt.Errorf("family %q is not known; give IPv4 or IPv6", q.Family)
	case HasBackends(q.From):
		return Result{}, fmt.Errorf("%s can only be a destination; give one of its pods as the source", q.From)
	}
	a := &asker{Cluster: c, seen: map[string]bool{}}
	from, sources, err := a.members(q.From)
	if err != nil {
		return Result{}, err
	}
	to, destinations, err := a.destinations(q)
	if err != nil {
		return Result{}, err
	}
	if len(sources)*len(destinations) > maxConnections {
		return Result{}, fmt.Errorf("%s and %s stand for more than %d connections; give a pod or a smaller CIDR", from, to, maxConnections)
	}
	for _, family := range []string{IPv4, IPv6} {
		for _, src := range sources {
			for _, dst := range destinations {
				if cmp.Or(q.Family, family) != family || !src.has(family) || !dst.has(family) {
					continue
				}
				if err := a.judge(src, dst, family, q); err != nil {
					return Result{}, err
				}
			}
		}
	}
	if len(a.Answers) == 0 {
		return Result{}, fmt.Errorf("%s and %s have no addresses of the same family", q.From, q.To)
	}
	t, translates := c.(translator)
	translates = translates && slices.ContainsFunc(a.Answers, t.Translates)
	if !translates && !slices.ContainsFunc(a.Answers, Answer.Judged) && !slices.ContainsFunc(a.Answers, Answer.partial) {
		return Result{}, unjudged(q, sources[0], destinations[0], c.Catalog())
	}
	if a.many {
		a.From, a.To = from, to
	}
	return a.Result, nil
}

// unjudged explains why no policy judges a question.
func unjudged(q Question, from, to member, catalog Catalog) error {
	why := ""
	for _, m := range []member{from, to} {
		if m.Network != "" {
			why += fmt.Sprintf("; pod %s uses the network of its node (%s), so no policy selects it", m.Name, m.Network)
		}
	}
	switch {
	case from.owner() == to.owner():
		return fmt.Errorf("no policy judges a connection of %s to itself%s", from.owner(), why)
	case why == "" && from.Reason+to.Reason != "":
		return fmt.Errorf("no policy of this node judges a connection of %s to %s: %s; ask the agent there", q.From, q.To, cmp.Or(from.Reason, to.Reason))
	}
	if service := catalog.exposedAt(to.Addr, to.port); service != "" {
		return fmt.Errorf("%s leads to a Service, whose backends decide; give %s%s:%s as the destination", to.Addr, ServicePrefix, service, to.port)
	}
	return fmt.Errorf("neither %s nor %s is a pod, so no policy judges the connection%s", q.From, q.To, why)
}

// members returns the full form of a name, and at least one end.
func (a *asker) members(name string) (full string, out []member, err error) {
	if name == World {
		host, err := a.Host(World) // a user may have given this name to a host
		if err != nil || len(host) > 0 {
			return name, a.each(host), err
		}
		out, err = a.block(Everywhere(), false)
		return name, out, err
	}
	if address, _, isCIDR := strings.Cut(name, "/"); isCIDR {
		if addr, err := netip.ParseAddr(address); err == nil {
			p, err := netip.ParsePrefix(name)
			if p = labels.CanonicalPrefix(p); err != nil || !p.IsValid() {
				return "", nil, fmt.Errorf("%q is not a CIDR; give a length from 0 to %d after the slash", name, addr.BitLen())
			}
			if !p.IsSingleIP() {
				out, err = a.block([]netip.Prefix{p}, true)
				return p.String(), out, err
			}
			name = address
		}
	}
	ends, err := a.Named(name)
	if err != nil {
		return "", nil, err
	}
	return ends[0].Name, a.each(ends), nil
}

// each makes members of the ends of one pod or host. Several addresses of one family may
// get different answers, so their labels tell them apart.
func (a *asker) each(ends []End) []member {
	several := len(ends) > 2 || len(ends) == 2 && ends[0].Addr.Is4() == ends[1].Addr.Is4()
	out := make([]member, len(ends))
	for i, e := range ends {
		if out[i] = (member{End: e, label: e.Name}); several {
			a.many = true
			out[i].label += " (" + e.Addr.String() + ")"
		}
	}
	return out
}

// block returns a member for each region of the prefixes and, with cluster, for each
// address of a pod or node in the first prefix.
func (a *asker) block(within []netip.Prefix, cluster bool) ([]member, error) {
	a.many = true
	var out []member
	regions, inside := a.Split(within)
	for _, r := range regions {
		ends, err := a.Named(r.Addr.String())
		if err != nil {
			return nil, err
		}
		out = append(out, member{End: ends[0], label: r.String()})
	}
	for _, addr := range inside {
		if !cluster || !within[0].Contains(addr) {
			continue
		}
		ends, err := a.Named(addr.String())
		if err != nil {
			return nil, err
		}
		out = append(out, member{End: ends[0], label: ends[0].Name, inCIDR: true})
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%s holds only addresses that were made up for pods; give the pods by name", within[0])
	}
	return out, nil
}

// destinations returns the full name of the destination with its port, and its members.
func (a *asker) destinations(q Question) (string, []member, error) {
	if HasBackends(q.To) {
		return a.backends(q)
	}
	if q.Port == "" {
		return "", nil, fmt.Errorf("the port of %s is missing; give a number, a name or ICMP (only svc:NAME and ing:NAME need none)", q.To)
	}
	port, err := ParsePort(q.Port)
	if err != nil {
		return "", nil, err
	}
	name, out, err := a.members(q.To)
	for i := range out {
		out[i].port = port
	}
	return name + " " + port.String(), out, err
}

func (a *asker) backends(q Question) (string, []member, error) {
	name := q.To
	if q.Port != "" {
		if strings.Count(name, ":") > 1 {
			return "", nil, fmt.Errorf("%s has a port already; leave out that one or %s", name, q.Port)
		}
		name += ":" + q.Port
	}
	r, err := a.Catalog().Resolve(name)
	if err != nil {
		return "", nil, err
	}
	a.many, a.balanced, a.Notes = true, true, r.Notes
	var out []member
	for _, b := range r.Backends {
		members, err := a.backend(b)
		if err != nil {
			return "", nil, err
		}
		for _, m := range members {
			m.port = Port{Number: b.Port, Proto: b.Proto}
			out = append(out, m)
		}
	}
	if len(out) == 0 {
		return "", nil, fmt.Errorf("%s %w: none of its pods runs yet; ask again when one does", r.Name, ErrNoBackends)
	}
	return r.Name, out, nil
}

func (a *asker) backend(b Backend) ([]member, error) {
	var ends []End
	var err error
	switch {
	case b.Pod != "":
		if ends, err = a.Pod(b.Pod); len(ends) == 0 {
			a.Notes.add("pod %s is left out, because it does not run yet", b.Pod)
		}
	case b.Host != "":
		if ends, err = a.Host(b.Host); err == nil && len(ends) == 0 {
			a.Notes.add("the addresses of %s are not known, so the answer is that for the world; to narrow it, declare an outside host with this name", b.Host)
			regions, err := a.block(Everywhere(), false)
			for i := range regions {
				regions[i].LookedUp = b.Host
			}
			return regions, err
		}
	default:
		ends, err = a.Named(b.Addr.String())
	}
	return a.each(ends), err
}

// orNames offers the names of ports at the end of an error; it is empty if there are none.
func orNames(ports policytypes.NamedPorts) string {
	if len(ports) == 0 {
		return ""
	}
	var names []string
	for p := range ports {
		names = append(names, Port{Name: p.Name, Proto: p.Proto}.String())
	}
	slices.Sort(names)
	return ", or one of its names: " + Some(names)
}

// judge adds the answer for one connection.
func (a *asker) judge(from, to member, family string, asked Question) error {
	index, q := a.Question(from.End, to.End)
	q.Proto, q.Port, q.Request = to.port.Proto, to.port.Number, asked.Request
	switch {
	case q.Proto.IsICMP():
		if q.Port = 8; family == IPv6 { // echo request, RFC 792 and RFC 4443
			q.Proto, q.Port = types.ProtoICMPv6, 128
		}
		if asked.ICMPType != nil {
			q.Port = *asked.ICMPType
		}
	case to.port.Name != "":
		if q.Port = to.Ports[policytypes.NamedPort{Name: to.port.Name, Proto: q.Proto}]; q.Port == 0 {
			return fmt.Errorf("%s has no %s port named %q; give a port number%s", to.label, q.Proto, to.port.Name, orNames(to.Ports))
		}
	}
	if from.owner() == to.owner() && !from.Replicas {
		if from.inCIDR || to.inCIDR { // nobody means the pod itself by the CIDR around it
			return nil
		}
		var e explain.Explanation
		if a.balanced {
			e = explain.Explain(index, q)
		}
		Hairpin(e, &q.From, &q.To)
	}
	answer := Answer{Family: family, From: from.seen(index, q.From), To: to.seen(index, q.To),
		Connection: fmt.Sprintf("%s -> %s %s", from.label, to.label, explain.PortText(q.Proto, q.Port))}
	if a.many { // the search for changes is slow, and only the first answer of a part shows them
		quick := q
		quick.Policies = nil
		answer.Explanation = explain.Explain(index, quick)
	}
	if key := answer.deciders(); !a.many || !a.seen[key] {
		a.seen[key] = true
		answer.Explanation = explain.Explain(index, q)
	}
	a.Answers = append(a.Answers, answer)
	return nil
}

// Hairpin takes the policy from each end whose judgement in e does not count for a pod's connection to itself.
func Hairpin(e explain.Explanation, from, to *explain.Peer) {
	const reason = "no policy stops this connection to itself"
	if !stopsHairpin(e.Egress) {
		from.Policy, from.Reason = nil, reason
	}
	if !stopsHairpin(e.Ingress) {
		to.Policy, to.Reason = nil, reason
	}
}

// stopsHairpin reports whether a judgement counts for a pod that reaches itself through a
// Service: only a deny of the tier Admin or Baseline does.
func stopsHairpin(j *explain.Judgement) bool {
	return j != nil && j.Verdict == policytypes.Deny && j.Rule.Ref.Kind == policytypes.KindPolicy && j.Rule.Tier != policytypes.TierNormal
}

// seen returns the end with the identity that the other end sees.
func (e End) seen(index *policy.Index, p explain.Peer) End {
	e.Peer = p
	e.Labels, _ = index.Labels(p.Identity)
	return e
}
