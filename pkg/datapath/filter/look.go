package filter

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables/expr"

	"github.com/weirnet/weir/internal/linux/xtables"
)

// maxDepth bounds the jumps that are followed.
const maxDepth = 8

// accepts lists the packets that a chain accepts without further conditions.
type accepts struct {
	from, to   []netip.Prefix
	fromPods   bool // by their links
	toPods     bool
	everything bool
	nodePorts  bool   // by their mark
	replies    bool   // by the state of their connection
	devices    []Rule // without their chain
}

func (a *accepts) add(b accepts) {
	a.from, a.to = append(a.from, b.from...), append(a.to, b.to...)
	a.devices = append(a.devices, b.devices...)
	a.nodePorts = a.nodePorts || b.nodePorts
	a.replies = a.replies || b.replies
	a.fromPods, a.toPods, a.everything = a.fromPods || b.fromPods, a.toPods || b.toPods, a.everything || b.everything
}

func (a accepts) holds(pool netip.Prefix, to bool) bool {
	prefixes, links := a.from, a.fromPods
	if to {
		prefixes, links = a.to, a.toPods
	}
	for _, p := range prefixes {
		if p.Bits() <= pool.Bits() && p.Contains(pool.Addr()) {
			return true
		}
	}
	return links || a.everything
}

// seen is a chain as it was read.
type seen struct {
	chain   Chain
	accepts accepts // not by rules of ours
	ours    []Rule
}

// Look reads the node's packet filter. podLinks is how the names of the pods'
// links begin.
func Look(ctx context.Context, pools []netip.Prefix, podLinks string) (State, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	chains, err := nftChains(ctx, podLinks)
	if err != nil {
		return State{}, err
	}
	var s State
	for _, family := range xtables.Families {
		c, err := legacyChain(family, podLinks)
		if err != nil {
			s.Unseen = err.Error()
		}
		chains = append(chains, c)
	}
	for _, c := range chains {
		s.Ours = append(s.Ours, c.ours...)
		if c.chain.Drops == "" {
			continue
		}
		if slices.ContainsFunc(pools, c.chain.sees) {
			s.dropping = append(s.dropping, c)
		}
		for _, p := range pools {
			for _, to := range []bool{false, true} {
				if c.chain.sees(p) && !c.accepts.holds(p, to) {
					s.Missing = append(s.Missing, Rule{Chain: c.chain, Prefix: p, To: to})
				}
			}
		}
	}
	return s, nil
}

// entry is a rule of either back end.
type entry struct {
	matches accepts   // the packets that meet its conditions; none if these are unknown
	needs   []accepts // its known conditions, each of which a packet must meet
	verdict expr.Verdict
	mayDrop bool // it leaves the verdict to a map or to a program
	comment string
	handle  uint64 // of nft
}

// table returns the rules of a chain.
type table func(chain string) ([]entry, error)

// read judges a base chain.
func (t table) read(chain Chain) (seen, error) {
	s := seen{chain: chain}
	rules, err := t(chain.Name)
	if err != nil {
		return seen{}, err
	}

	isOurs := func(e entry) bool { return e.comment == comment && chain.Writable() }
	ended := false
	for i, e := range rules {
		at := position{i + 1, e.handle}
		switch {
		case isOurs(e):
			for _, r := range e.matches.rules() {
				r.at = at
				r.unreached = ended
				s.ours = append(s.ours, r)
			}
		case !ended:
			if ended, err = t.follow(e, &s.accepts, 0); err != nil {
				return seen{}, err
			}
			if !ended && strings.HasPrefix(e.verdict.Chain, "KUBE-") {
				s.chain.kubeProxy = at
			}
		}
	}

	if ended {
		s.chain.Drops = cmp.Or(s.chain.Drops, "last rule")
	}
	for i := range s.ours {
		s.ours[i].Chain = s.chain
	}
	return s, nil
}

// follow adds what a rule accepts, also in the chains to which it leads. It reports whether the rule drops all other packets.
func (t table) follow(e entry, accepted *accepts, depth int) (dropsRest bool, err error) {
	a := e.matches
	leadsOn := e.verdict.Chain != "" && depth < maxDepth
	switch {
	case e.verdict.Kind == expr.VerdictAccept:
		accepted.add(a)
	case a.everything && e.verdict.Kind == expr.VerdictDrop:
		return true, nil
	case a.everything && leadsOn:
		return t.walk(e.verdict.Chain, accepted, depth+1)
	case len(a.rules()) > 0 && leadsOn: // as to a zone of firewalld
		var zone accepts
		_, err = t.walk(e.verdict.Chain, &zone, depth+1)
		if zone.everything {
			accepted.add(a)
		}
	}
	return false, err
}

// walk follows the rules of a chain that is no base chain.
func (t table) walk(chain string, accepted *accepts, depth int) (dropsRest bool, err error) {
	rules, err := t(chain)
	someReturn := false
	for _, e := range rules {
		dropsRest, err := t.follow(e, accepted, depth)
		if dropsRest || err != nil {
			return !someReturn, err
		}

		if e.verdict.Kind == expr.VerdictReturn || e.verdict.Kind == expr.VerdictGoto {
			if e.matches.everything {
				break
			}
			someReturn = true
		}
	}
	return false, err
}

// rules returns the prefixes, devices and mark in the form of Weir's rules, without their chain.
func (a accepts) rules() []Rule {
	out := slices.Clone(a.devices)
	for _, p := range a.from {
		out = append(out, Rule{Prefix: p})
	}
	for _, p := range a.to {
		out = append(out, Rule{Prefix: p, To: true})
	}
	if a.nodePorts {
		out = append(out, Rule{NodePorts: true})
	}
	return out
}
