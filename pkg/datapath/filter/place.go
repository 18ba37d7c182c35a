package filter

import (
	"math"
	"slices"
	"strings"

	"github.com/google/nftables/expr"
)

// reader judges one base chain. Its first error stays, and it sees no rules afterwards.
type reader struct {
	table   table
	callers func(chain string) (int, error) // the number of rules and map elements that lead to a chain

	// The chains that were read, by their names.
	foreign map[string][]entry
	ours    map[string][]entry
	err     error
}

func newReader(t table, callers func(chain string) (int, error)) *reader {
	return &reader{table: t, callers: callers, foreign: map[string][]entry{}, ours: map[string][]entry{}}
}

// read returns the places at which a base chain drops by default, and Weir's rules in all chains to which it leads.
func (r *reader) read(base Chain) (places []seen, ours []Rule, err error) {
	base.base = base.Name
	r.load(base.Name, base.Writable())

	var accepted accepts
	if r.walk(base.Name, &accepted, 0) && base.Drops == "" {
		base.Drops = "last rule"
	}
	if base.Drops != "" {
		places = r.places(base, accepted)
	}

	for name, entries := range r.ours {
		chain := base
		chain.Name = name
		if i := slices.IndexFunc(places, func(s seen) bool { return s.chain.Name == name }); i >= 0 {
			chain = places[i].chain
		}

		for _, e := range entries {
			for _, rule := range e.matches.rules() {
				rule.Chain = chain
				rule.at = e.at
				ours = append(ours, rule)
			}
		}
	}
	return places, ours, r.err
}

// load reads a chain and all to which it leads. Rules that Weir cannot change count as foreign.
func (r *reader) load(chain string, writable bool) {
	if _, known := r.foreign[chain]; known || r.err != nil {
		return
	}
	r.foreign[chain] = nil

	var entries []entry
	entries, r.err = r.table(chain)
	for i, e := range entries {
		e.at.number = i + 1
		if e.comment == comment && writable {
			r.ours[chain] = append(r.ours[chain], e)
			continue
		}

		r.foreign[chain] = append(r.foreign[chain], e)
		if e.verdict.Chain != "" {
			r.load(e.verdict.Chain, writable)
		}
	}
}

// places returns where Weir's rules belong for a base chain that drops by default.
func (r *reader) places(base Chain, accepted accepts) (places []seen) {
	if base.Table == firewalldTable && base.Writable() {
		for _, zone := range r.zones(base.Name, 0) {
			chain := base
			chain.Name = zone

			var inZone accepts
			inZone.add(accepted)
			r.walk(zone, &inZone, 0)
			places = append(places, seen{r.placeIn(chain), inZone})
		}
	}
	if len(places) > 0 {
		return places
	}
	return []seen{{r.placeIn(r.lastChain(base)), accepted}}
}

// zones returns the chains of the zones to which firewalld leads packets by their links or by default, sorted.
// A zone's default follows its chain, or ends it. A zone that is chosen by an address is the administrator's rule.
func (r *reader) zones(chain string, depth int) (names []string) {
	const forwardPrefix, policyPrefix = "filter_FWD_", "filter_FWD_policy_"
	if strings.HasPrefix(chain, policyPrefix) || depth > maxDepth {
		return nil
	}
	if _, hasRules := r.foreign[chain+"_allow"]; hasRules && strings.HasPrefix(chain, forwardPrefix) {
		return []string{chain}
	}

	for _, e := range r.foreign[chain] {
		isByLinks := len(e.needs) > 0 && !slices.ContainsFunc(e.needs, func(a accepts) bool { return !a.namesLink() })
		if e.verdict.Chain != "" && (e.matches.everything || isByLinks) {
			names = append(names, r.zones(e.verdict.Chain, depth+1)...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// lastChain returns the chain that has the administrator's last rule before the default.
func (r *reader) lastChain(chain Chain) Chain {
	for range maxDepth {
		rules := r.foreign[chain.Name]
		end := r.end(chain.Name)
		if end == len(rules) || !chain.Writable() {
			break
		}
		next := rules[end].verdict.Chain
		if next == "" || r.isOnlyDefault(next, 0) {
			break
		}

		// A rule in a chain that input also uses would open the node's own ports.
		callers, err := r.callers(next)
		if err != nil {
			r.err = err
		}
		chain.Name = next
		chain.shared = callers > 1
	}
	return chain
}

// placeIn sets the place in a chain. It precedes the rules that log what the default is about to drop.
func (r *reader) placeIn(chain Chain) Chain {
	rules := r.foreign[chain.Name]
	place := r.end(chain.Name)
	for i := place - 1; i >= 0; i-- {
		passive, logs := r.onlyLogs(rules[i], 0)
		if !passive {
			break
		}
		if logs {
			place = i
		}
	}

	chain.before = math.MaxInt
	if place < len(rules) {
		chain.before = rules[place].at.number
	}
	if place > 0 {
		chain.after = rules[place-1].at
	}
	return chain
}

// end returns the index of the first rule from which no packet goes on to the next one, or else the number of rules.
func (r *reader) end(chain string) int {
	rules := r.foreign[chain]
	for i, e := range rules {
		leaves := e.verdict.Kind == expr.VerdictReturn || e.verdict.Kind == expr.VerdictGoto
		if (leaves && e.matches.everything) || r.follow(e, &accepts{}, 0) {
			return i
		}
	}
	return len(rules)
}

// isOnlyDefault reports whether a chain does nothing but log and drop, as ufw-reject-forward does.
func (r *reader) isOnlyDefault(chain string, depth int) bool {
	rules := r.foreign[chain]
	end := r.end(chain)
	for _, e := range rules[:end] {
		if passive, _ := r.onlyLogs(e, 0); !passive {
			return false
		}
	}

	if end == len(rules) || rules[end].verdict.Chain == "" {
		return true
	}
	return depth < maxDepth && r.isOnlyDefault(rules[end].verdict.Chain, depth+1)
}

// onlyLogs reports whether a rule at most logs, without regard to addresses and links, and whether it does log.
func (r *reader) onlyLogs(e entry, depth int) (passive, logs bool) {
	if e.verdict.Kind == expr.VerdictJump && e.matches.everything && depth < maxDepth {
		for _, inner := range r.foreign[e.verdict.Chain] {
			innerPassive, innerLogs := r.onlyLogs(inner, depth+1)
			if !innerPassive {
				return false, false
			}
			logs = logs || innerLogs
		}
		return true, logs
	}

	isSelective := slices.ContainsFunc(e.needs, func(a accepts) bool { return a.namesLink() || len(a.from)+len(a.to) > 0 })
	passive = e.logs && !isSelective && !e.mayDrop && e.verdict.Kind == expr.VerdictContinue
	return passive, passive
}
