package simulate

import (
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// limit holds the requests that one end lets pass. They are compared as text, so two
// expressions with the same meaning count as different.
type limit struct {
	number   int      // equal for equal requests, from 1
	requests []string // sorted
	rules    []int
}

// requestsOf prints each element with its parser: "HTTP GET /a".
func requestsOf(l *types.L7) []string {
	out := l.Requests()
	for i := range out {
		out[i] = l.Parser.String() + " " + out[i]
	}
	return out
}

// limit returns nil unless the proxy refuses some requests of a connection.
func (s *ruleSet) limit(matches []policy.Match, outside bool) *limit {
	d := s.policy.Direction(s.dir)
	rules := d.Proxied(matches)
	if rules == nil || d.AllowsByDefault() {
		return nil
	}
	l := &limit{}
	for _, r := range rules {
		if r.L7 == nil {
			return nil
		}
		l.requests, l.rules = append(l.requests, requestsOf(r.L7)...), append(l.rules, int(r.ID))
		if !outside || !d.NeedsLookup(r) { // so the loss of the last DNS rule counts as an opening
			for _, name := range r.L7.ServerNames {
				l.requests = append(l.requests, string(name)+" without a lookup")
			}
		}
	}
	l.requests = slices.Compact(slices.Sorted(slices.Values(l.requests)))
	l.number = s.c.words.of(strings.Join(l.requests, "\n"))
	return l
}

// exceeds reports whether l may allow a request that o refuses.
func (l *limit) exceeds(o *limit) bool {
	if l == nil || o == nil {
		return o != nil
	}
	return slices.ContainsFunc(l.requests, func(r string) bool { return !slices.Contains(o.requests, r) })
}

func (s step) appendRules(rules []int) []int {
	if s.limit != nil {
		return append(rules, s.limit.rules...)
	}
	return append(rules, int(s.rule))
}

// namesHost reports whether a peer other than a wildcard selects the local node, which then
// cannot bypass the proxy.
func namesHost(r *types.Rule) bool {
	host := labels.LabelArray{labels.Reserved(labels.NameHost)}
	return slices.ContainsFunc(r.Peers, func(p types.Peer) bool { return p.Labels != nil && !policy.IsWildcard(p) && p.Labels.Matches(host) })
}

// shift is a kind of change of a verdict.
type shift struct {
	was, is  access
	opens    bool
	old, now string
}

// shifts lists all kinds. Policies without L7 rules have only the first plainShifts.
var shifts = [...]shift{
	{full, none, false, "allow", "deny"}, {none, full, true, "deny", "allow"},
	{some, none, false, "limited", "deny"}, {none, some, true, "deny", "limited"},
	{full, some, false, "allow", "limited"}, {some, full, true, "limited", "allow"},
	{some, some, false, "limited", "more limited"}, {some, some, true, "limited", "differently limited"},
}

const plainShifts = 2

// shiftOf returns the index in shifts of the change on a port; -1 if there is none.
func shiftOf(old, now link, f family, k portKey) int {
	was, is := old.access(f, k), now.access(f, k)
	opens := is > was
	if was == some && is == some {
		exceeds := func(a, b link) bool {
			return a.egress.at(k).limit.exceeds(b.egress.at(k).limit) || a.ingress.at(k).limit.exceeds(b.ingress.at(k).limit)
		}
		if opens = exceeds(now, old); !opens && !exceeds(old, now) {
			return -1
		}
	}
	return slices.IndexFunc(shifts[:], func(s shift) bool { return s.was == was && s.is == is && s.opens == opens })
}

// RuleEdit lists the HTTP requests, DNS queries and names that a policy gains or loses, for
// some peer and port. Verdicts cannot show all their effects, such as changed headers or the
// names that the proxy learns.
type RuleEdit struct {
	Policy  string   `json:"policy"` // with its place
	Removed []string `json:"removed,omitempty"`
	Added   []string `json:"added,omitempty"`
	// MayOpen is set for an addition if the query has a destination whose verdicts do not show it.
	MayOpen bool `json:"mayOpen,omitempty"`
}

// edits lists the clauses with a request or a name that only one cluster has.
func (d *differ) edits() {
	each := func(c *classifier, visit func(p *types.Policy, cl clause, text string)) {
		if !c.hasL7 && !c.SelectsNames() {
			return
		}
		for _, p := range c.world.Policies {
			eachClause(p, func(cl clause, peer types.Peer) {
				if peer.Name != "" {
					visit(p, cl, strings.TrimSpace(namePrefix+string(peer.Name)+" "+cl.request))
				} else if cl.request != "" {
					visit(p, cl, cl.request)
				}
			})
		}
	}
	in := map[clause]uint8{} // a bit per cluster
	for i, c := range d.clusters {
		each(c, func(_ *types.Policy, cl clause, _ string) { in[cl] |= 1 << i })
	}
	listed := map[string]int{}
	for i, c := range slices.Backward(d.clusters) { // the new place of a policy is shown
		each(c, func(p *types.Policy, cl clause, text string) {
			if in[cl] != 1<<i {
				return
			}
			n, ok := listed[p.Resource.ID()]
			if !ok {
				n = len(d.Edits)
				listed[p.Resource.ID()], d.Edits = n, append(d.Edits, RuleEdit{Policy: p.Resource.Placed(), MayOpen: i == 1 && (target.HasBackends(d.To) || d.within.IsValid())})
			}
			if cl.port != (types.Port{}) {
				text += " on " + cl.port.String()
			}
			if list := [...]*[]string{&d.Edits[n].Removed, &d.Edits[n].Added}[i]; !slices.Contains(*list, text) {
				*list = append(*list, text)
			}
		})
	}
}
