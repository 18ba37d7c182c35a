package suggest

import (
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

var nodesRule = rule{
	peers:   []end{{entity: labels.NameRemoteNode}, {entity: labels.NameKubeAPIServer}},
	comment: "nodes: webhooks, proxies and hostNetwork",
}

func isFromNode(f flow) bool {
	return f.from.entity == labels.NameRemoteNode || f.from.entity == labels.NameKubeAPIServer
}

// fromNamespace replaces the client of a flow by all pods of its namespace.
func fromNamespace(f flow) flow {
	f.from = &end{namespace: f.from.namespace, cluster: f.from.cluster, id: f.from.namespace}
	return f
}

// coarsePolicies writes the policy of a coarse namespace, and the few rules that must name a workload.
func (m *maker) coarsePolicies(namespace string) error {
	m.result.Proposal.Coarse = append(m.result.Proposal.Coarse, m.nsGroups.membersOf(namespace)...)
	policy := m.coarsePolicy(namespace)

	if err := m.rulesOfWorkloads(namespace); err != nil {
		return err
	}
	if policy == nil || policy.obstacle != nil {
		return nil
	}

	if err := m.openServices(namespace); err != nil {
		return err
	}

	for _, p := range policy.withFurther() {
		if p.name == "" {
			p.name = m.taken.take(pernamespace.Stem)
		}
		if err := m.writeCoarse(p); err != nil {
			return err
		}
	}
	return nil
}

// writeCoarse writes one policy of a coarse namespace, or adds the rules that it lacks.
func (m *maker) writeCoarse(policy *namespacePolicy) error {
	namespace := policy.namespace
	all := wholeNamespace(namespace, policy.name)
	all.ingress = m.callsFromOtherNamespaces(policy)
	if policy.kept != nil {
		return m.growNamespacePolicy(all, policy.kept)
	}

	rules := []rule{{peers: []end{{namespace: namespace, cluster: m.cluster}}, comment: "this namespace"}, nodesRule}
	if m.nsGroups.isGroup(namespace) {
		rules[0].comment = "all namespaces of the group"
	}
	trusted := m.trustedIn(policy)
	for _, c := range trusted {
		rules = append(rules, m.trustRule(c))
		m.trust.isGivenAnew = true
	}

	// A new namespace must find names before anybody can see what else it lacks.
	isLookup := func(f flow) bool { return m.opts.DNS && f.port.isDNS() && f.from.cluster == m.cluster }
	if slices.ContainsFunc(all.ingress, isLookup) {
		all.ingress = slices.DeleteFunc(all.ingress, isLookup)
		rules = append(rules, rule{everyPod: true, ports: dnsPorts, comment: "DNS for all pods, recorded or not"})
	}
	return m.addNamespacePolicy(policy, append(rules, m.rules(all, types.Ingress)...), trusted...)
}

// coarsePolicy decides which pods the policy of a coarse namespace selects. It returns nil if there is to be none.
func (m *maker) coarsePolicy(namespace string) *namespacePolicy {
	if m.earlierNamespacePolicy(namespace) >= 0 {
		return m.continuePolicy(namespace)
	}
	if namespace == metav1.NamespaceSystem || m.isBesideGrouping(namespace) {
		return nil
	}

	policy := m.newNamespacePolicy(namespace, labels.Selector{})
	m.coverLeftOut(policy, labels.Selector{})
	known := m.podsIn(namespace)
	switch {
	case policy.obstacle != nil:
		m.note("%s gets no policy for the whole namespace, because that would open what %s closes for all its pods", namespace, policy.obstacle.Resource)
	case len(known) > 0 && policy.further == nil && !slices.ContainsFunc(known, policy.pods.Matches):
		m.note("%s gets no policy for the whole namespace, because all its pods must be left to your own: %s", namespace, namesOf(policy.closing))
	default:
		m.coarse.policies[namespace] = policy
		return policy
	}
	return nil
}

// callsFromOtherNamespaces returns a flow for each namespace and port that has called the pods of a policy.
func (m *maker) callsFromOtherNamespaces(policy *namespacePolicy) (calls []flow) {
	flows := slices.DeleteFunc(slices.Clone(m.coarse.unselectable[policy.namespace]), func(f flow) bool {
		return !policy.pods.Matches(f.to.pod.identity)
	})
	for _, w := range m.byNamespace[policy.namespace] {
		if m.selects(policy, w) {
			flows = append(flows, m.flows[side{w.id, types.Ingress}]...)
		}
	}

	flows = slices.DeleteFunc(flows, func(f flow) bool {
		isOwn := f.from.namespace == policy.namespace && f.from.cluster == m.cluster
		isDeleted := f.from.cluster == m.cluster && m.isDeleted(f.from.namespace) // a new namespace of that name would get its rights
		return !f.from.isPod() || isOwn || isDeleted || (m.isBesideGrouping(policy.namespace) && !m.isGivenGroup(f.from.namespace))
	})

	positions := map[flowKey]int{}
	for _, f := range m.withEphemeralRanges(m.withoutPlatformCalls(flows, policy)) {
		f = fromNamespace(f)
		f.to = &end{}
		if i, isListed := positions[f.key()]; isListed {
			calls[i].seen = calls[i].seen.with(f.seen)
			continue
		}
		positions[f.key()] = len(calls)
		calls = append(calls, f)
	}
	return calls
}

func (m *maker) growNamespacePolicy(all subject, kept *keptPolicy) error {
	earlier := m.growth.find(all.namespace, func(k *keptPolicy) bool {
		return pernamespace.IsPolicy(k.before) && !k.isOpening() && clauses.Implies(kept.before.Subject, k.before.Subject)
	})
	if err := m.dropCovered(&all, earlier); err != nil || all.isEmpty() {
		return err
	}
	m.appendTo(kept, all, types.Ingress)
	return nil
}

// rulesOfWorkloads allows the outside clients of the pods that the namespace's policies close, and the calls that the
// user's own policies have let pass only in audit. These rules isolate nothing.
func (m *maker) rulesOfWorkloads(namespace string) error {
	var subjects []*subject
	for _, w := range m.byNamespace[namespace] {
		isClosed := m.isClosedByNamespace(w)
		s := &subject{group: w.group, workload: w, judged: map[types.Direction]bool{types.Ingress: isClosed}}
		isAudited := func(f flow, dir types.Direction) bool { return m.growth.audited[leg{f.key(), dir}] }
		isFromOutside := func(f flow) bool { return isClosed && !f.from.isPod() && !isFromNode(f) }

		ingress := slices.DeleteFunc(slices.Clone(m.flows[side{w.id, types.Ingress}]), func(f flow) bool {
			return !isFromOutside(f) && !isAudited(f, types.Ingress)
		})
		egress := slices.DeleteFunc(slices.Clone(m.flows[side{w.id, types.Egress}]), func(f flow) bool { return !isAudited(f, types.Egress) })
		s.ingress = m.proxied(ingress, types.Ingress)
		s.egress = m.withoutCoveredNames(*s, m.proxied(egress, types.Egress))
		s.declared = slices.DeleteFunc(m.declaredFlows(*s), isFromNode)

		for _, f := range slices.Concat(s.ingress, s.declared) {
			if isFromOutside(f) && !isFromBridge(f) {
				m.coarse.public = append(m.coarse.public, fmt.Sprintf("%s %s", w, f.port))
			}
		}
		if !s.isEmpty() {
			subjects = append(subjects, s)
		}
	}

	if m.isBesideGrouping(namespace) {
		m.note(groupingNote)
		return nil
	}

	m.nameSubjects(namespace, subjects)
	for _, s := range subjects {
		if err := m.growWorkload(*s); err != nil {
			return err
		}
	}
	return nil
}

// judgeAudited marks the ends at which the user's policies lack a rule for a call that has passed only in audit.
// A call that was once allowed does not count: the user has closed it since.
func (m *maker) judgeAudited(sightings []sighting) error {
	sketch := simulate.Sketch{Cluster: m.clusterName(), Policies: slices.Concat(slices.Collect(maps.Values(m.usersPolicies))...)}
	sketch.Policies = slices.DeleteFunc(sketch.Policies, func(p *types.Policy) bool { return p.Order != nil })
	if !m.coarse.isUsed || len(sketch.Policies) == 0 {
		return nil
	}

	var audited []*traffic.Connection
	byConnection := map[*traffic.Connection]*sighting{}
	for i := range sightings {
		if s := &sightings[i]; s.passed && slices.Contains(s.outcomes[:], history.Audited) {
			if c := s.connection(); c != nil {
				audited = append(audited, c)
				byConnection[c] = s
			}
		}
	}

	_, err := replay.Judge(audited, sketch, func(c *traffic.Connection, v replay.Verdict) {
		s := byConnection[c]
		for _, j := range []*explain.Judgement{v.Ingress, v.Egress} {
			if j != nil && v.Unjudged == nil && j.Decider().Kind == types.KindDefaultDeny {
				s.deniedByUser[j.Direction] = s.outcomes[j.Direction] == history.Audited
			}
		}
	})
	return err
}
