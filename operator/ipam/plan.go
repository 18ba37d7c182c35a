package ipam

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// Range is the part of a pool that has one family.
type Range struct {
	CIDRs    []netip.Prefix
	MaskSize int // of a node's prefix
}

// Node is a node with or without an agent.
type Node struct {
	Name    string
	Pool    string         // empty: it asks for nothing
	Granted []netip.Prefix // empty: it waits
	Uses    []netip.Prefix // from an earlier grant, or from another allocator
}

// Claim reserves a prefix for a node.
type Claim struct {
	Prefix   netip.Prefix
	Holder   string
	Expiring bool // it may not be granted
}

// Reserved is a prefix that no pool may overlap.
type Reserved struct {
	Prefix netip.Prefix
	What   string // "an address of the Node n1"
}

// State is the input of a plan. Claims must have been read after Nodes.
type State struct {
	Pools    map[string][]Range
	Nodes    []Node
	Claims   []Claim
	Reserved []Reserved
}

// Step is the next step for a node. Only one of Claim, Grant and Problem is set.
type Step struct {
	Node         string
	Claim, Grant []netip.Prefix
	Problem      string
}

// hold is a reason why a prefix is not free.
type hold struct {
	prefix netip.Prefix
	node   string
	kind   int
}

const (
	used = iota // only the node says so
	claimed
	expiring
	granted
)

type planner struct {
	State
	holds []hold // by address
}

// Plan returns a step for each node that waits.
func Plan(s State) (steps []Step) {
	p := planner{State: s}
	for _, n := range s.Nodes {
		p.hold(n.Name, granted, n.Granted...)
		for _, r := range s.Pools[n.Pool] { // a node cannot block more than its share
			p.hold(n.Name, used, slices.DeleteFunc(slices.Clone(n.Uses), func(u netip.Prefix) bool { return !r.has(u) })...)
		}
		if n.Pool == "" {
			p.hold(n.Name, used, n.Uses...)
		}
	}
	for _, c := range s.Claims {
		if c.Expiring {
			p.hold(c.Holder, expiring, c.Prefix)
		} else {
			p.hold(c.Holder, claimed, c.Prefix)
		}
	}
	for _, n := range s.Nodes {
		if n.Pool != "" && len(n.Granted) == 0 {
			steps = append(steps, p.step(n))
		}
	}
	return steps
}

func (p *planner) hold(node string, kind int, prefixes ...netip.Prefix) {
	for _, prefix := range prefixes {
		i, _ := slices.BinarySearchFunc(p.holds, prefix.Addr(), func(h hold, a netip.Addr) int { return h.prefix.Addr().Compare(a) })
		p.holds = slices.Insert(p.holds, i, hold{prefix, node, kind})
	}
}

func (p *planner) step(n Node) Step {
	ranges := p.Pools[n.Pool]
	if len(ranges) == 0 {
		return Step{Node: n.Name, Problem: fmt.Sprintf("there is no WeirPool %s; create it, or correct the agent's ipam-pool", n.Pool)}
	}
	var ready, claim []netip.Prefix
	for _, r := range ranges {
		r, refusal := p.allowed(r)
		prefix, ok := p.choose(n, r)
		switch {
		case !ok:
			return Step{Node: n.Name, Problem: fmt.Sprintf("the WeirPool %s %s", n.Pool, cmp.Or(refusal, fmt.Sprintf("has no free /%d; add a prefix to its cidrs", r.MaskSize)))}
		case slices.Contains(p.holds, hold{prefix, n.Name, claimed}):
			ready = append(ready, prefix)
		default:
			claim = append(claim, prefix)
		}
	}
	if len(claim) == 0 {
		return Step{Node: n.Name, Grant: ready}
	}
	p.hold(n.Name, claimed, claim...)
	return Step{Node: n.Name, Claim: claim}
}

// allowed returns a range without the CIDRs that overlap something reserved, and names one such.
func (p *planner) allowed(r Range) (_ Range, refusal string) {
	r.CIDRs = slices.DeleteFunc(slices.Clone(r.CIDRs), func(cidr netip.Prefix) bool {
		i := slices.IndexFunc(p.Reserved, func(x Reserved) bool { return x.Prefix.Overlaps(cidr) })
		if i >= 0 {
			refusal = fmt.Sprintf("has %s, which overlaps %s, %s; give it other cidrs", cidr, p.Reserved[i].Prefix, p.Reserved[i].What)
		}
		return i >= 0
	})
	return r, refusal
}

// choose prefers the prefix that the node uses, then one that it has claimed, then the first free one.
func (p *planner) choose(n Node, r Range) (netip.Prefix, bool) {
	own := slices.Clone(n.Uses)
	for _, h := range p.holds {
		if h.node == n.Name && h.kind == claimed {
			own = append(own, h.prefix)
		}
	}
	for _, prefix := range own {
		if r.has(prefix) && !slices.ContainsFunc(p.holds, func(h hold) bool { return h.contests(n.Name, prefix) }) {
			return prefix, true
		}
	}
	for _, cidr := range r.CIDRs {
		free := netip.PrefixFrom(cidr.Addr(), r.MaskSize)
		for _, h := range p.holds {
			if h.prefix.Overlaps(free) {
				free = netip.PrefixFrom(after(netip.PrefixFrom(free.Addr(), min(h.prefix.Bits(), r.MaskSize))), r.MaskSize)
			}
		}
		if r.has(free) && cidr.Contains(free.Addr()) {
			return free, true
		}
	}
	return netip.Prefix{}, false
}

// contests reports whether a hold keeps a node from having a prefix.
func (h hold) contests(node string, prefix netip.Prefix) bool {
	return h.kind != used && h.prefix.Overlaps(prefix) && h != hold{prefix, node, claimed}
}

// has reports whether a prefix is one of those that the range gives out.
func (r Range) has(p netip.Prefix) bool {
	return p.IsValid() && p.Bits() == r.MaskSize && slices.ContainsFunc(r.CIDRs, func(c netip.Prefix) bool { return c.Bits() <= p.Bits() && c.Contains(p.Addr()) })
}

// after returns the first address behind a prefix; it is invalid if there is none.
func after(p netip.Prefix) netip.Addr {
	last := p.Addr().AsSlice()
	for bit := p.Bits(); bit < 8*len(last); bit++ {
		last[bit/8] |= 0x80 >> (bit % 8)
	}
	a, _ := netip.AddrFromSlice(last)
	return a.Next()
}
