package filter

import (
	"context"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"

	"github.com/weirnet/weir/pkg/datapath/xtables"
)

// maxDepth bounds the jumps that are followed.
const maxDepth = 8

// accepts lists the packets that a chain accepts without further conditions.
type accepts struct {
	from, to   []netip.Prefix
	fromPods   bool // by their links
	toPods     bool
	everything bool
	clients    Clients
	replies    bool   // by the state of their connection
	devices    []Rule // without their chain
}

func (a *accepts) add(b accepts) {
	a.from, a.to = append(a.from, b.from...), append(a.to, b.to...)
	a.devices = append(a.devices, b.devices...)
	a.clients |= b.clients
	a.replies = a.replies || b.replies
	a.fromPods, a.toPods, a.everything = a.fromPods || b.fromPods, a.toPods || b.toPods, a.everything || b.everything
}

func (a accepts) namesLink() bool { return a.fromPods || a.toPods || len(a.devices) > 0 }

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

// seen is a chain that drops by default.
type seen struct {
	chain   Chain
	accepts accepts // not by rules of ours
}

// Look reads the node's packet filter. podLinks is how the names of the pods'
// links begin.
func Look(ctx context.Context, pools []netip.Prefix, podLinks string) (State, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	chains, ours, err := nftChains(ctx, podLinks)
	if err != nil {
		return State{}, err
	}
	s := State{Ours: ours}
	for _, family := range xtables.Families {
		more, ours, err := legacyChains(family, podLinks)
		if err != nil {
			s.Unseen = err.Error()
		}
		chains = append(chains, more...)
		s.Ours = append(s.Ours, ours...)
	}
	for _, c := range chains {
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
	logs    bool
	at      position
}

// table returns the rules of a chain.
type table func(chain string) ([]entry, error)

// follow adds what a rule accepts, also in the chains to which it leads. It reports whether the rule drops all other packets.
func (r *reader) follow(e entry, accepted *accepts, depth int) (dropsRest bool) {
	a := e.matches
	leadsOn := e.verdict.Chain != "" && depth < maxDepth
	switch {
	case e.verdict.Kind == expr.VerdictAccept:
		accepted.add(a)
	case a.everything && e.verdict.Kind == expr.VerdictDrop:
		return true
	case a.everything && e.verdict.Chain == "KUBE-FORWARD":
		accepted.clients |= TranslatedByKubeProxy
	case a.everything && leadsOn:
		return r.walk(e.verdict.Chain, accepted, depth+1)
	case len(a.rules()) > 0 && leadsOn: // as to a zone of firewalld
		var zone accepts
		r.walk(e.verdict.Chain, &zone, depth+1)
		if zone.everything {
			accepted.add(a)
		}
	}
	return false
}

// walk follows the rules of a chain. Its final drop is a default unless some packets return before it, to the calling chain.
func (r *reader) walk(chain string, accepted *accepts, depth int) (dropsRest bool) {
	someReturn := false
	for _, e := range r.foreign[chain] {
		if r.follow(e, accepted, depth) {
			return !someReturn || depth == 0
		}

		if e.verdict.Kind == expr.VerdictReturn || e.verdict.Kind == expr.VerdictGoto {
			if e.matches.everything {
				break
			}
			someReturn = someReturn || e.verdict.Kind == expr.VerdictReturn || !r.neverReturns(e.verdict.Chain, depth+1)
		}
	}
	return false
}

// neverReturns reports whether a chain gives all packets their verdict.
func (r *reader) neverReturns(chain string, depth int) bool {
	var accepted accepts
	return depth < maxDepth && (r.walk(chain, &accepted, depth) || accepted.everything)
}

// rules returns the prefixes, devices and clients in the form of Weir's rules, without their chain.
func (a accepts) rules() []Rule {
	out := slices.Clone(a.devices)
	for _, p := range a.from {
		out = append(out, Rule{Prefix: p})
	}
	for _, p := range a.to {
		out = append(out, Rule{Prefix: p, To: true})
	}
	if a.clients != 0 {
		out = append(out, Rule{Clients: a.clients})
	}
	return out
}
