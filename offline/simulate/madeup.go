package simulate

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// isMadeUp reports whether a name is that of a pod which has only the labels of one selector.
func isMadeUp(name string) bool {
	name, _ = target.CutCluster(name)
	return strings.HasSuffix(name, "~")
}

// mayMatch reports whether a selector matches an end, or would if a made-up pod had further labels.
func mayMatch(s labels.Selector, e End) bool {
	if !isMadeUp(e.Name) {
		return s.Matches(e.Labels)
	}

	for r := range s.All() {
		value, has := e.Labels.Get(labels.SourceK8s, r.Key)
		ofPod := slices.Contains([]string{"", labels.SourceAny, labels.SourceK8s}, r.Source) &&
			!strings.HasPrefix(r.Key, labels.KeyNamespaceLabels)
		if !r.Accepts(value, has) && (has || !ofPod) {
			return false
		}
	}
	return true
}

func mayBePeer(p types.Peer, e End) bool {
	if p.CIDR != nil {
		holdsAddr := func(x netip.Prefix) bool { return x.Contains(e.Addr) }
		return !e.Pod && holdsAddr(p.CIDR.Prefix) && !slices.ContainsFunc(p.CIDR.Except, holdsAddr)
	}
	return policy.IsWildcard(p) || (p.Labels != nil && mayMatch(*p.Labels, e))
}

// mayBePort takes a name for any port of its protocol.
func mayBePort(p types.Port, k portKey) bool {
	r := rangeOf(p, nil)
	return p == types.Port{} || (r.first <= k && k < r.end)
}

// possiblePolicies returns those that may select an end.
func (c *Cluster) possiblePolicies(e End) []*types.Policy {
	policies, known := c.possible[e.Name]
	if !known {
		policies = slices.DeleteFunc(slices.Clone(c.world.Policies), func(p *types.Policy) bool { return p.Nodes || !mayMatch(p.Subject, e) })
		c.possible[e.Name] = policies
	}
	return policies
}

// endVerdict is what one end says about a connection. by is nil for an end that is not judged.
type endVerdict struct {
	denies bool
	by     *types.RuleRef
}

// mayTurn reports whether further labels of a made-up end could reverse the verdict of a subject.
func (c *Cluster) mayTurn(subject, peer End, dir types.Direction, k portKey, v endVerdict) bool {
	mayDecide := func(verdict types.Verdict) bool {
		return slices.ContainsFunc(c.possiblePolicies(subject), func(p *types.Policy) bool {
			return slices.ContainsFunc(p.Rules, func(r types.Rule) bool {
				return r.Verdict == verdict && r.Direction == dir && mayApply(r, peer, k)
			})
		})
	}
	isolates := func(p *types.Policy) bool {
		return p.Isolates(dir)
	}

	switch {
	case v.by == nil:
		return false
	case v.denies:
		ordered := v.by.Order != nil // an earlier rule of Calico may decide instead
		return ((ordered || v.by.Kind != types.KindPolicy) && mayDecide(types.Allow)) || (ordered && mayDecide(types.Pass))
	case v.by.Kind == types.KindNotIsolated:
		return slices.ContainsFunc(c.possiblePolicies(subject), isolates) || mayDecide(types.Deny)
	}
	return v.by.Kind == types.KindPolicy && mayDecide(types.Deny)
}

func mayApply(r types.Rule, peer End, k portKey) bool {
	return (r.Ports == nil || slices.ContainsFunc(r.Ports, func(p types.Port) bool { return mayBePort(p, k) })) &&
		(r.Peers == nil || slices.ContainsFunc(r.Peers, func(p types.Peer) bool { return mayBePeer(p, peer) }))
}

// isUncertain reports whether each end that denies may allow; or, if both allow, whether one may deny.
func (c *Cluster) isUncertain(from, to End, k portKey, egress, ingress endVerdict) bool {
	if !isMadeUp(from.Name) && !isMadeUp(to.Name) {
		return false
	}
	if !egress.denies && !ingress.denies {
		return c.mayTurn(from, to, types.Egress, k, egress) || c.mayTurn(to, from, types.Ingress, k, ingress)
	}
	return (!egress.denies || c.mayTurn(from, to, types.Egress, k, egress)) &&
		(!ingress.denies || c.mayTurn(to, from, types.Ingress, k, ingress))
}

// Uncertain reports whether a verdict rests on labels or port names that a made-up pod lacks.
func (c *Cluster) Uncertain(e explain.Explanation) bool {
	of := func(j *explain.Judgement) endVerdict {
		if j == nil {
			return endVerdict{}
		}
		return endVerdict{j.Verdict == types.Deny, &j.Rule.Ref}
	}
	return c.isUncertain(c.End(e.From.Addr), c.End(e.To.Addr), keyOf(e.Proto, e.Port), of(e.Egress), of(e.Ingress))
}

// uncertainColumns returns the columns in which the verdict of a row is uncertain.
func (t *tabulator) uncertainColumns(row int) (out []int) {
	from := t.example(t.rows[row])
	for i, col := range t.columns {
		if t.isUncertainCell(from, row, col) {
			out = append(out, i)
		}
	}
	return out
}

// isUncertainCell takes the example of the row as from.
func (t *tabulator) isUncertainCell(from End, row int, col column) bool {
	c := t.clusters[0]
	f := family(bit(col.cells[row][ipv4] == Nothing))
	if col.group == nil || col.cells[row][f] == Nothing {
		return false
	}

	of := func(p *profile) endVerdict {
		s := p.at(col.keys[f])
		v := endVerdict{denies: s.verdict == types.Deny}
		if s.rule != 0 {
			v.by = c.refs[s.rule-1]
		}
		return v
	}
	l := linkOf(t.rows[row].classes[0][f], col.group.classes[0][f])
	return c.isUncertain(from, t.example(col.group), col.keys[f], of(l.egress), of(l.ingress))
}

// example returns a member of a group, if possible a made-up one.
func (t *tabulator) example(g *group) End {
	if len(g.names) > 0 && !g.outside {
		name := g.names[max(0, slices.IndexFunc(g.names, isMadeUp))]
		if ends := t.clusters[0].byName[name]; len(ends) > 0 {
			return ends[0]
		}
	}
	return cmp.Or(g.classes[0][:]...).End
}
