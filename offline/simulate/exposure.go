package simulate

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Exposure is what the policies leave open for some pods of one namespace. The arrays are indexed by direction.
type Exposure struct {
	Pods     []string
	Isolated [2]bool // what no rule allows is denied
	// Anywhere holds the ports that are open for the outside addresses that no rule singles out,
	// and Somewhere the further ports that are open for some public addresses or names.
	Anywhere, Somewhere [2]PortSet
}

// Exposures covers all pods but those of peers. Unlike a table, its cost does not grow with the number of pairs of pods.
func (c *Cluster) Exposures() (out []Exposure) {
	all := newGrouping(Query{}, false, c)
	world := all.those((*group).isWorld)
	public := all.those(func(g *group) bool { return g.kin == namePrefix || slices.ContainsFunc(g.regions, isPublic) })

	for _, g := range all.groups {
		pod := cmp.Or(g.classes[0][:]...)
		if pod == nil || !pod.Pod || pod.Cluster != "" {
			continue
		}

		e := Exposure{Pods: g.names}
		for _, dir := range []types.Direction{types.Ingress, types.Egress} {
			e.Anywhere[dir] = openPorts(g, dir, world, PortSet{})
			e.Somewhere[dir] = openPorts(g, dir, public, e.Anywhere[dir])
			e.Isolated[dir] = !pod.rules[dir].policy.Direction(dir).AllowsByDefault()
		}
		out = append(out, e)
	}
	return out
}

// unrouted holds the blocks for carriers' NAT and for benchmarks, and class E, which net/netip calls global.
var unrouted = []netip.Prefix{
	netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("198.18.0.0/15"), netip.MustParsePrefix("240.0.0.0/4"),
}

func isPublic(r target.Region) bool {
	if r.Prefix.Bits() < 3 {
		return true
	}
	holdsAddr := func(p netip.Prefix) bool { return p.Contains(r.Addr) }
	return r.Addr.IsGlobalUnicast() && !r.Addr.IsPrivate() && !slices.ContainsFunc(unrouted, holdsAddr)
}

// openPorts returns the ports on which pods allow any of the peers, without those in except.
func openPorts(pods *group, dir types.Direction, peers []*group, except PortSet) (out PortSet) {
	var open PortSet // not sorted
	for _, peer := range peers {
		for f, pod := range pods.classes[0] {
			if pod == nil || peer.classes[0][f] == nil {
				continue
			}
			for _, s := range pod.profile(dir, peer.classes[0][f]).steps {
				if s.verdict == types.Allow && !slices.Contains(open.ranges, s.portRange) {
					open.ranges = append(open.ranges, s.portRange)
				}
			}
		}
	}

	var cuts []portKey
	for _, r := range slices.Concat(open.ranges, except.ranges) {
		cuts = append(cuts, r.first, r.end)
	}
	for r := range cutAt(cuts) {
		if open.overlaps(r) && !except.overlaps(r) {
			out.add(r)
		}
	}
	return out
}
