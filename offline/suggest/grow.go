package suggest

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

// growWorkload adds the rules that the earlier suggestions for a workload lack.
func (m *maker) growWorkload(s subject) error {
	selecting := m.growth.selecting[s.workload]
	recordedEgress := slices.Clone(s.egress)

	// What the replay has found allowed needs no rule. A scraper's rule is wider than its calls, so it is always compared.
	mayLack := func(flows []flow, dir types.Direction) []flow {
		return slices.DeleteFunc(flows, func(f flow) bool {
			_, isScrape := m.scrapes[scrapeOf(f)]
			return !isScrape && !m.growth.lacking[leg{f.key(), dir}]
		})
	}
	s.ingress, s.egress = mayLack(s.ingress, types.Ingress), mayLack(s.egress, types.Egress)
	m.withoutScrapes(&s)

	lookups := m.missingLookups(s, recordedEgress, selecting)
	if lookups != nil {
		s.egress = slices.DeleteFunc(s.egress, func(f flow) bool { return f.port.isDNS() && f.requests[string(types.AnyName)] })
	}
	if m.opts.Kind != k8s.KindNetworkPolicy {
		s.ingress = append(s.ingress, s.declared...)
		s.declared = nil
	}

	if err := m.dropCovered(&s, selecting); err != nil {
		return err
	}
	if slices.ContainsFunc(s.egress, func(f flow) bool { return m.coveredByDNS(f) && f.requests == nil }) {
		m.warnOfLimitedLookups(s.workload)
	}

	s.ingress, s.egress = m.withEphemeralRanges(s.ingress), m.withEphemeralRanges(s.egress)
	s.egress = append(s.egress, lookups...)
	pods, err := m.subjectOf(s)
	if err != nil {
		return err
	}

	// A policy with a wider selector would give the new rules to other pods too.
	own := slices.DeleteFunc(slices.Clone(selecting), func(k *keptPolicy) bool {
		return k.isForNamespace() || !clauses.Implies(k.before.Subject, pods)
	})
	if m.denyOutside(s) != nil { // only a new policy gets deny rules
		own = nil
	}
	return m.addRules(s, own)
}

// growShared adds the scrapes that the earlier shared policies of a namespace lack.
func (m *maker) growShared(s subject, shared []*keptPolicy) error {
	if err := m.dropCovered(&s, shared); err != nil {
		return err
	}
	if len(s.ingress) > 0 {
		m.warnOfWidening(s, types.Ingress, "scrapes")
	}

	taken := names{}
	for _, k := range shared {
		taken[k.Name] = true
	}
	s.name = taken.take(sharedStem)
	return m.addRules(s, shared)
}

// growDNS adds the name servers of the record to the kept policies that have a rule for the usual ones.
// A limit on its names holds for them too, and a rule that the user has removed stays away.
func (m *maker) growDNS(namespace string) error {
	for _, k := range m.growth.find(namespace, func(*keptPolicy) bool { return m.otherDNS != nil }) {
		i := slices.IndexFunc(k.before.Rules, m.isRuleForKubeDNS)
		if i < 0 {
			continue
		}

		query := flow{from: &end{}, port: dnsPorts[0], seen: &evidence{notes: []string{dnsComment}}}
		if l7 := k.before.Rules[i].L7; l7 != nil {
			query.requests = requests{}
			for _, name := range l7.DNS {
				query.requests[string(name)] = true
			}
		}

		for _, server := range m.otherDNS {
			if err := m.addNameServer(k, server, query); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *maker) isRuleForKubeDNS(r types.Rule) bool {
	pod := m.identityIn(dnsNamespace, m.kubeDNS().labels)
	selects := func(p types.Peer) bool { return p.Labels != nil && p.Labels.Matches(pod) }
	isDNSPort := func(p types.Port) bool { return port{p.Proto, p.Port, p.End}.isDNS() }

	allows := r.Direction == types.Egress && r.Verdict == types.Allow && (r.L7 == nil || r.L7.DNS != nil)
	return allows && slices.ContainsFunc(r.Peers, selects) && slices.ContainsFunc(r.Ports, isDNSPort)
}

// addNameServer lets a kept policy allow a query to a server, unless it does so already.
func (m *maker) addNameServer(k *keptPolicy, server nameServer, query flow) error {
	query.to = &server.end
	s := wholeNamespace(k.Namespace, k.Name).with(types.Egress, query)

	policy, err := m.translate(m.quiet().policyOfRules(s, k.Kind == k8s.KindNetworkPolicy))
	if err != nil {
		return err
	}
	allowed := clauses.Set{Clauses: clausesOf([]*keptPolicy{k}), Pods: m.growth.pods}
	if len(allowed.Uncovered(clauses.Of(&types.Policy{Rules: policy.Rules}))) == 0 {
		return nil
	}

	m.noteNameServer(server)
	m.appendTo(k, s, types.Egress)
	k.before.Rules = append(k.before.Rules, policy.Rules...) // so the recorded queries need no rules of their own
	return nil
}

// missingLookups returns the DNS flows without which the subject's new toFQDNs rules would open no address.
func (m *maker) missingLookups(s subject, recorded []flow, selecting []*keptPolicy) (lookups []flow) {
	policies := m.policiesOf(s.workload)
	for _, k := range selecting {
		policies = append(policies, k.before)
	}

	var names []string
	for _, f := range s.egress {
		if f.to.name != "" {
			names = append(names, f.to.name)
		}
	}
	missing := requests{}
	for _, name := range proposal.Lookups(dnsPatternsOf(policies), names...) {
		missing[name] = true
	}
	if len(missing) == 0 {
		return nil
	}

	add := func(server *end, p port) {
		why := &evidence{notes: []string{proposal.LookupComment}}
		lookups = append(lookups, flow{from: &end{}, to: server, port: p, requests: missing, seen: why})
	}
	if m.opts.DNS {
		for _, server := range m.nameServers() {
			add(&server, dnsPorts[0])
		}
	}
	for _, f := range recorded {
		if f.port.isDNS() && !m.coveredByDNS(f) {
			add(f.to, f.port)
		}
	}
	return lookups
}

func dnsPatternsOf(policies []*types.Policy) (patterns []types.NameMatch) {
	for _, p := range policies {
		for _, r := range p.Rules {
			if r.L7 != nil {
				patterns = append(patterns, r.L7.DNS...)
			}
		}
	}
	return patterns
}

// dropCovered removes the flows for which a kept policy has a rule. The replay cannot tell that of a flow that was
// not recorded, of an event, or of a row that it cannot judge.
func (m *maker) dropCovered(s *subject, kept []*keptPolicy) (err error) {
	allowed := clauses.Set{Clauses: clausesOf(kept), Pods: m.growth.pods}

	isCovered := func(alone subject) bool {
		alone.group, alone.workload = s.group, s.workload
		alone.name = s.name
		policy, failed := m.translate(m.quiet().policyOfRules(alone, m.opts.Kind == k8s.KindNetworkPolicy))
		if failed != nil {
			err = failed
			return false
		}
		return len(allowed.Uncovered(clauses.Of(&types.Policy{Rules: policy.Rules}))) == 0
	}

	s.ingress = slices.DeleteFunc(s.ingress, func(f flow) bool { return isCovered(subject{ingress: []flow{f}}) })
	s.egress = slices.DeleteFunc(s.egress, func(f flow) bool { return isCovered(subject{egress: []flow{f}}) })
	s.declared = slices.DeleteFunc(s.declared, func(f flow) bool { return isCovered(subject{declared: []flow{f}}) })
	return err
}

// quiet returns a copy for rules that are only written to be looked at. What it says about them is dropped.
func (m *maker) quiet() *maker {
	c := *m
	c.result = Result{}
	c.noted = map[string]bool{}
	c.comments = [2][]string{}
	c.portNotes = nil
	return &c
}

// policyOfRules returns a policy with just the flows of a subject, and leaves its comments in m.comments.
// As a CiliumNetworkPolicy, it isolates nothing.
func (m *maker) policyOfRules(s subject, plain bool) any {
	in, out := m.rules(s, types.Ingress), m.rules(s, types.Egress)
	if len(s.declared) > 0 {
		in = append(in, forEverybody(s.declared))
	}

	s.judged = map[types.Direction]bool{types.Ingress: len(in) > 0, types.Egress: len(out) > 0}
	if plain {
		return m.networkPolicy(s, in, out)
	}
	p := m.ciliumPolicy(s, in, out)
	p.Spec.EnableDefaultDeny = api.DefaultDeny{Ingress: new(false), Egress: new(false)}
	return p
}

// subjectOf returns the selector of a subject as its policy has it after translation.
func (m *maker) subjectOf(s subject) (labels.Selector, error) {
	s.judged = map[types.Direction]bool{types.Ingress: true} // a policy without a direction is not valid
	policy, err := m.translate(m.quiet().ciliumPolicy(s, nil, nil))
	if err != nil {
		return labels.Selector{}, err
	}
	return policy.Subject, nil
}

func (m *maker) translate(policy any) (*types.Policy, error) {
	object, err := k8s.NewObject(policy)
	if err != nil {
		return nil, err
	}
	translated, err := k8s.Translate(object, k8s.Options{ClusterName: m.clusterName()})
	if err != nil {
		return nil, fmt.Errorf("the policy made from the flows is not valid: %w", err)
	}
	return translated.Policies[0], nil
}
