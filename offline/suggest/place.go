package suggest

import (
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
)

// judgeByNetworkPolicies marks the ends that have let a connection pass although the NetworkPolicies alone deny it.
// An end without a verdict stays unmarked: another engine may have stopped the call on purpose before it arrived.
func (m *maker) judgeByNetworkPolicies(sightings []sighting, earlier []*types.Policy) error {
	sketch := simulate.Sketch{Cluster: m.clusterName(), Policies: slices.Clone(earlier)}
	for _, own := range m.usersPolicies {
		sketch.Policies = append(sketch.Policies, own...)
	}
	sketch.Policies = slices.DeleteFunc(sketch.Policies, func(p *types.Policy) bool { return !otherengine.IsNetworkPolicy(p.Resource) })
	if len(sketch.Policies) == 0 {
		return nil
	}

	var passed []*traffic.Connection
	byConnection := map[*traffic.Connection]*sighting{}
	for i := range sightings {
		if c := sightings[i].connection(); c != nil && sightings[i].passed {
			passed = append(passed, c)
			byConnection[c] = &sightings[i]
		}
	}

	return staged.EngineJudge(passed, sketch, func(c *traffic.Connection, v replay.Verdict) {
		s := byConnection[c]
		for _, j := range staged.BlockingEnds(v) {
			s.blocked[j.Direction] = s.outcomes[j.Direction] != ""
		}
	})
}

// connection returns the row of a sighting, or makes one of its event. It returns nil if the event has none.
func (s *sighting) connection() *traffic.Connection {
	if s.row != nil {
		return s.row
	}
	if row, ok := history.RowOf(&s.series.Event, func(string) bool { return true }); ok {
		row.First, row.Last = s.series.First, s.series.Last
		return &traffic.Connection{Row: row}
	}
	return nil
}

// newPolicy collects the flows for which no kept policy has room.
type newPolicy struct {
	subject
	target proposal.Target
}

// addRules puts the flows of a subject into its own kept policies, and the rest into new ones.
func (m *maker) addRules(s subject, own []*keptPolicy) error {
	var fresh []newPolicy
	for _, dir := range directions {
		for _, part := range m.partsOf(s, dir) {
			targets, err := m.targetsOf(part, dir)
			if err != nil {
				return err
			}

			for _, target := range targets {
				if i := target.Holder(m.candidates(own, dir)); i >= 0 {
					m.appendTo(own[i], part, dir)
				} else {
					fresh = withPart(fresh, part, target)
				}
			}
		}
	}

	for i, p := range fresh {
		if i > 0 {
			p.name = m.taken.takeFor(s.workload)
		}
		if err := m.add(p.subject, m.policyFor(p.subject, p.target)); err != nil {
			return err
		}
	}
	return nil
}

// partsOf returns the flows of one direction. Those that a NetworkPolicy must get, and can, are a part of their own.
func (m *maker) partsOf(s subject, dir types.Direction) []subject {
	var forEngine, others []flow
	for _, f := range s.flowsAt(dir) {
		if m.growth.blocked[leg{f.key(), dir}] && m.isPlain(s.with(dir, f), dir) {
			forEngine = append(forEngine, f)
		} else {
			others = append(others, f)
		}
	}

	rest := s.with(dir, others...)
	if dir == types.Ingress {
		rest.declared = s.declared
	}
	return slices.DeleteFunc([]subject{s.with(dir, forEngine...), rest}, subject.isEmpty)
}

// targetsOf returns the kinds of policy that must get a part, and warns if a NetworkPolicy is in its way.
func (m *maker) targetsOf(part subject, dir types.Direction) ([]proposal.Target, error) {
	r, err := m.placementOf(part, dir)
	if err != nil {
		return nil, err
	}

	policies := m.policiesOf(part.workload)
	for _, k := range m.growth.kept[part.namespace] {
		policies = append(policies, k.before)
	}

	isBlocked := slices.ContainsFunc(part.flowsAt(dir), func(f flow) bool { return m.growth.blocked[leg{f.key(), dir}] })
	r.IsAdmitted = !isBlocked && m.opts.Kind != k8s.KindNetworkPolicy

	// An engine that is known has let these calls pass.
	if engine := m.opts.Layout.Engine; isBlocked && !r.IsPlain && engine.Name == "" && !engine.IsAbsent {
		text := engine.InTheWay("a new call of "+part.workload.String(), dir, proposal.PolicyNames(r.Isolating(policies)))
		m.warnOf(part.workload, warnings.Blocked, "", "%s", text)
	}
	return r.Targets(policies), nil
}

// placementOf describes the rules for the flows of a subject in one direction.
func (m *maker) placementOf(s subject, dir types.Direction) (r proposal.RuleToPlace, err error) {
	r = proposal.RuleToPlace{Direction: dir, IsPlain: m.isPlain(s, dir)}
	for _, p := range s.workload.pods {
		r.Pods = append(r.Pods, p.identity)
	}
	r.Subject, err = m.subjectOf(s)
	return r, err
}

// isPlain reports whether a NetworkPolicy can hold the rules for the flows of a direction.
func (m *maker) isPlain(s subject, dir types.Direction) bool {
	if m.nsGroups.isGroup(s.namespace) {
		return false
	}
	return m.opts.Kind == k8s.KindNetworkPolicy || !m.needsCilium(m.quiet().rules(s, dir))
}

func (m *maker) candidates(own []*keptPolicy, dir types.Direction) (all []proposal.Candidate) {
	for _, k := range own {
		keepsIsolation := m.deniesByDefault(k.Namespace)
		if cilium, isCilium := k.Value.(*api.CiliumNetworkPolicy); isCilium {
			setting := cilium.Spec.EnableDefaultDeny.Ingress
			if dir == types.Egress {
				setting = cilium.Spec.EnableDefaultDeny.Egress
			}
			keepsIsolation = keepsIsolation || (setting != nil && !*setting)
		}
		all = append(all, proposal.Candidate{Policy: k.before, KeepsIsolation: keepsIsolation})
	}
	return all
}

// withPart adds flows to the new policy of their target.
func withPart(all []newPolicy, part subject, target proposal.Target) []newPolicy {
	i := slices.IndexFunc(all, func(p newPolicy) bool { return p.target.Key() == target.Key() })
	if i < 0 {
		return append(all, newPolicy{part, target})
	}

	p := &all[i]
	p.ingress = slices.Concat(p.ingress, part.ingress)
	p.egress = slices.Concat(p.egress, part.egress)
	p.declared = slices.Concat(p.declared, part.declared)
	return all
}

// policyFor returns a new policy with just the flows of a subject, which isolates no further pod.
func (m *maker) policyFor(s subject, target proposal.Target) any {
	policy := m.policyOfRules(s, target.IsNetworkPolicy)
	switch p := policy.(type) {
	case *networkingv1.NetworkPolicy:
		m.supplement(p, target)
	case *api.CiliumNetworkPolicy:
		p.Spec.IngressDeny = m.denyOutside(s)
	}
	return policy
}

// supplement limits a new NetworkPolicy to the pods that another one isolates already.
func (m *maker) supplement(p *networkingv1.NetworkPolicy, target proposal.Target) {
	p.Spec.PodSelector = target.Selector(p.Spec.PodSelector)
	metav1.SetMetaDataAnnotation(&p.ObjectMeta, otherengine.Supplements, target.Supplements)
	m.note("%s", target.Note(types.Resource{Kind: k8s.KindNetworkPolicy, Namespace: p.Namespace, Name: p.Name}))
}

// isNeededByEngine reports whether an earlier NetworkPolicy must stay beside the policy of another kind that replaces it.
// Without it, another engine would judge the workload by the user's own NetworkPolicies alone.
func (m *maker) isNeededByEngine(earlier, next types.Resource, w *workload) bool {
	if !otherengine.IsNetworkPolicy(earlier) || otherengine.IsNetworkPolicy(next) || m.opts.Layout.Engine.IsAbsent {
		return false
	}
	return slices.ContainsFunc(m.policiesOf(w), func(p *types.Policy) bool { return otherengine.IsNetworkPolicy(p.Resource) })
}

func (s subject) flowsAt(dir types.Direction) []flow {
	if dir == types.Ingress {
		return s.ingress
	}
	return s.egress
}

// with returns the subject with only the given flows.
func (s subject) with(dir types.Direction, flows ...flow) subject {
	s.ingress, s.egress = nil, nil
	s.declared = nil
	if dir == types.Ingress {
		s.ingress = flows
	} else {
		s.egress = flows
	}
	return s
}

func (s subject) isEmpty() bool { return len(s.ingress)+len(s.egress)+len(s.declared) == 0 }

func (m *maker) appendTo(k *keptPolicy, s subject, dir types.Direction) {
	switch kept := k.Value.(type) {
	case *networkingv1.NetworkPolicy:
		more := m.policyOfRules(s, true).(*networkingv1.NetworkPolicy).Spec
		kept.Spec.Ingress = append(kept.Spec.Ingress, more.Ingress...)
		kept.Spec.Egress = append(kept.Spec.Egress, more.Egress...)
	case *api.CiliumNetworkPolicy:
		more := m.policyOfRules(s, false).(*api.CiliumNetworkPolicy).Spec
		kept.Spec.Ingress = append(kept.Spec.Ingress, more.Ingress...)
		kept.Spec.Egress = append(kept.Spec.Egress, more.Egress...)
	}

	k.Comments[dir] = append(k.Comments[dir], m.comments[dir]...)
	k.Added[dir] += len(m.comments[dir])
	m.comments = [2][]string{}
}
