package simulate

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// dns holds the names of a Cluster. An address has its names only in a question by name:
// a pod that uses the bare address has made no lookup.
type dns struct {
	nameSelectors []types.NameMatch
	answers       map[string][]netip.Addr // by canonical name
}

// DNSName returns the canonical form of a name; false unless it has several labels and is no address.
func DNSName(text string) (string, bool) {
	m, err := types.ParseNameMatch(text)
	return string(m), err == nil && !m.IsPattern() && strings.Contains(string(m), ".") && strings.Trim(text, "0123456789.") != ""
}

// SelectsNames reports whether a policy has DNS names as peers.
func (c *Cluster) SelectsNames() bool { return c.nameSelectors != nil }

// AddName sets the addresses of a canonical DNS name.
func (c *Cluster) AddName(name string, addrs []netip.Addr) {
	if c.answers == nil {
		c.answers = map[string][]netip.Addr{}
	}
	c.answers[name] = addrs
}

// AssumeName gives ordinary outside addresses to a DNS name that is not that of a pod or
// host, if the policies select names. It ignores any other text.
func (c *Cluster) AssumeName(text string) {
	name, ok := DNSName(text)
	if ok && c.SelectsNames() && !slices.ContainsFunc(append(c.Names(), c.HostPods()...), func(n string) bool { return strings.HasSuffix("/"+n, "/"+text) }) {
		c.AddName(name, OrdinaryAddrs(c))
	}
}

// OrdinaryAddrs returns an address from the widest region of each family, IPv4 first.
func OrdinaryAddrs(clusters ...*Cluster) (out []netip.Addr) {
	for _, all := range Everywhere() {
		regions := Regions([]netip.Prefix{all}, clusters...)
		out = append(out, slices.MinFunc(regions, func(a, b target.Region) int { return a.Prefix.Bits() - b.Prefix.Bits() }).Addr)
	}
	return out
}

// Resolve returns an end for each address that AddName gave to a name; nil for another name.
func (c *Cluster) Resolve(name string) (out []End) {
	for _, a := range c.answers[types.CanonicalName(name)] {
		e := c.End(a)
		if e.Labels.HasWorld() {
			e.Name = name
		}
		out = append(out, e)
	}
	return out
}

// NamesOf returns all names of an outside end that was asked for by a DNS name, sorted. It
// returns nil for other ends and texts, and if no policy selects names.
func (c *Cluster) NamesOf(e End, asked string) []string {
	if !c.SelectsNames() || !e.Labels.HasWorld() {
		return nil
	}
	name, ok := DNSName(asked)
	if !ok {
		return nil
	}
	out := []string{name}
	for other, addrs := range c.answers {
		if other != name && slices.Contains(addrs, e.Addr) {
			out = append(out, other)
		}
	}
	slices.Sort(out)
	return out
}

// WithNames returns an outside end with the identity that it has after a lookup of the names.
// It adds that identity to Index. Pods and nodes keep their own.
func (c *Cluster) WithNames(e End, names ...string) End {
	selectors := types.Selecting(c.nameSelectors, names...)
	if selectors == nil || !e.Labels.HasWorld() {
		return e
	}
	e.Labels = types.NameLabels(e.Addr, selectors)
	e.Identity = c.numbers.Of(e.Labels)
	if _, known := c.Index.Labels(e.Identity); !known {
		c.Index, _ = c.Index.Apply(policy.Events{Added: identity.IdentityMap{e.Identity: e.Labels}})
		clear(c.states)
		clear(c.shared)
	}
	return e
}

// namedClass returns the class of an end after a lookup of a name; its own class if the name
// is not a DNS name.
func (c *classifier) namedClass(e End, name string) *class {
	if c.NamesOf(e, name) == nil {
		return c.classOf(e)
	}
	return c.lookedUp(e, name)
}

func (c *classifier) lookedUp(e End, name string) *class {
	named := c.WithNames(e, name)
	if named.Identity != e.Identity && c.matching[named.Identity] == nil {
		selectors := slices.Clone(c.matching[c.numbers.Of(types.NameLabels(e.Addr, nil))]) // those of the world
		for _, s := range types.Selecting(c.nameSelectors, name) {
			selectors = append(selectors, c.selector(s.Peer()))
		}
		c.matching[named.Identity] = selectors
	}
	return c.classOf(named)
}

// namePrefix begins the name of a destination that stands for a name or pattern of toFQDNs.
const namePrefix = "fqdn:"

// addNames adds a destination for each name selector.
func (g *grouping) addNames(clusters []*Cluster) {
	var selectors []types.NameMatch
	for _, c := range clusters {
		selectors = append(selectors, c.nameSelectors...)
	}
	if selectors == nil || g.To != "" && g.To != target.World {
		return
	}
	slices.Sort(selectors)
	addrs := OrdinaryAddrs(clusters...)
	for _, s := range slices.Compact(selectors) {
		key := groupKey{kin: namePrefix, outside: true, destination: [families]bool{true, true}}
		for i, c := range g.clusters {
			for f, a := range addrs {
				key.classes[i][f] = c.lookedUp(c.End(a), s.Example())
			}
		}
		to := g.group(key)
		to.names = append(to.names, namePrefix+string(s))
	}
}
