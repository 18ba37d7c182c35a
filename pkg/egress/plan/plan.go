package plan

import (
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

// Plan holds the egress policies with their gateways. It never changes.
type Plan struct {
	policies []*policy                    // by name
	nodes    map[string]labels.LabelArray // by name
}

type policy struct {
	*egress.Policy
	resource types.Resource
	subjects []labels.Selector
	exits    []*Exit // at least one
}

// Pod is a pod that is not in its node's network.
type Pod struct {
	Key    string            // namespace/name; it chooses among several gateways
	Labels labels.LabelArray // of its identity
	Node   string
}

// Route says how the addresses leave for which Prefix is the longest match among a pod's routes.
type Route struct {
	Prefix netip.Prefix
	Exit   *Exit // nil: they are excluded, and leave as without a policy
}

// New takes the egress policies from among all policies.
func New(all []*types.Policy, nodes []*workload.Node) *Plan {
	p := &Plan{nodes: map[string]labels.LabelArray{}}
	byName := map[string]*policy{}
	for _, one := range all {
		if one.Gateway == nil {
			continue
		}
		name := one.Resource.Name
		if byName[name] == nil {
			byName[name] = &policy{Policy: one.Gateway, resource: one.Resource}
		}
		byName[name].subjects = append(byName[name].subjects, one.Subject)
	}
	if len(byName) == 0 {
		return p
	}

	owners := map[netip.Addr]string{}
	for _, n := range nodes {
		if n.APIServer {
			continue
		}
		p.nodes[n.Name] = types.NodeLabels(n.Labels)
		for _, a := range n.Addresses {
			owners[a] = max(owners[a], n.Name) // all nodes must choose the same
		}
	}

	names := slices.Sorted(maps.Keys(p.nodes))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		one := byName[name]
		one.exits = p.exitsOf(one, names, owners)
		p.policies = append(p.policies, one)
	}
	return p
}

func (p *Plan) exitsOf(of *policy, nodes []string, owners map[netip.Addr]string) (out []*Exit) {
	if of.Refused() {
		return []*Exit{{Resource: of.resource, Policy: of.Policy}}
	}

	for i, g := range of.Gateways {
		e := &Exit{Resource: of.resource, Policy: of.Policy, Index: i, Source: g.Source}
		for _, name := range nodes {
			if g.Nodes.Matches(p.nodes[name]) {
				e.Nodes = append(e.Nodes, name)
			}
		}
		if owner := owners[e.Address]; owner != "" && of.Failover == egress.FailoverAddress {
			e.pinToOwner(owner)
		}
		if of.Failover == egress.FailoverNone && len(e.Nodes) > 1 {
			e.Nodes = e.Nodes[:1]
		}
		out = append(out, e)
	}
	return out
}

// Empty reports whether there is no egress policy.
func (p *Plan) Empty() bool { return len(p.policies) == 0 }

// Exits returns those of all policies, by name and index.
func (p *Plan) Exits() (out []*Exit) {
	for _, one := range p.policies {
		out = append(out, one.exits...)
	}
	return out
}

// ExitsOf returns one exit for each policy that selects a pod, by name. Pods with the same exits
// have the same routes.
func (p *Plan) ExitsOf(pod Pod) (out []*Exit) {
	for _, one := range p.policies {
		if matchesAny(one.subjects, pod.Labels) && p.runsOn(pod, one.Nodes) {
			out = append(out, one.exitOf(pod))
		}
	}
	return out
}

// runsOn reports whether the selectors admit the node of a pod. They admit a node whose labels are not known, because its
// pods must not escape.
func (p *Plan) runsOn(pod Pod, selectors []labels.Selector) bool {
	node, known := p.nodes[pod.Node]
	return len(selectors) == 0 || !known || matchesAny(selectors, node)
}

func matchesAny(selectors []labels.Selector, ls labels.LabelArray) bool {
	return slices.ContainsFunc(selectors, func(s labels.Selector) bool { return s.Matches(ls) })
}

func (p *policy) exitOf(pod Pod) *Exit {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(pod.Key)) // it never fails

	// The low bits of FNV depend only on the low bits of each byte.
	return p.exits[int(hash.Sum32()>>8)%len(p.exits)]
}

// Lookup returns the exit of a pod's packets to an address outside the cluster, or nil.
func (p *Plan) Lookup(pod Pod, destination netip.Addr) *Exit {
	return Choose(p.ExitsOf(pod), netip.PrefixFrom(destination, destination.BitLen()))
}

// linkLocal means another host on each node, such as a cloud's data of that instance. Only a destination within it takes it.
var linkLocal = netip.MustParsePrefix("169.254.0.0/16")

// Prefixes returns the destinations and the excluded prefixes of exits, sorted and each once.
func Prefixes(exits []*Exit) (out []netip.Prefix) {
	for _, e := range exits {
		out = append(out, e.Policy.Destinations...)
		out = append(out, e.Policy.Excluded...)
		if longestMatch(e.Policy.Destinations, linkLocal) >= 0 {
			out = append(out, linkLocal)
		}
	}
	slices.SortFunc(out, netip.Prefix.Compare)
	return slices.Compact(out)
}

// Routes returns the routing table of the pods with a result of ExitsOf, sorted by prefix.
func Routes(exits []*Exit) (out []Route) {
	for _, prefix := range Prefixes(exits) {
		covers := func(e *Exit) bool { return longestMatch(e.Policy.Destinations, prefix) >= 0 }
		if slices.ContainsFunc(exits, covers) {
			out = append(out, Route{prefix, Choose(exits, prefix)})
		}
	}
	return out
}

// Choose returns the one of a pod's exits that takes a prefix, apart from longer prefixes in it, or nil.
func Choose(exits []*Exit, prefix netip.Prefix) (chosen *Exit) {
	longest := -1
	if linkLocal.Contains(prefix.Addr()) && prefix.Bits() >= linkLocal.Bits() {
		longest = linkLocal.Bits() - 1
	}

	for _, e := range exits {
		bits := longestMatch(e.Policy.Destinations, prefix)
		if bits > longest && bits > longestMatch(e.Policy.Excluded, prefix) {
			chosen, longest = e, bits
		}
	}
	return chosen
}

// longestMatch returns the length of the longest member that contains a prefix, or -1.
func longestMatch(sorted []netip.Prefix, prefix netip.Prefix) int {
	for bits := prefix.Bits(); bits >= 0; bits-- {
		outer := netip.PrefixFrom(prefix.Addr(), bits).Masked()
		if _, found := slices.BinarySearchFunc(sorted, outer, netip.Prefix.Compare); found {
			return bits
		}
	}
	return -1
}
