package suggest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// keptPolicy is an earlier suggestion, which this run may only add rules to.
type keptPolicy struct {
	proposal.Policy               // its Value is a copy
	before          *types.Policy // without the added rules, except those of growDNS
	isInDirectory   bool
	isNarrow        bool // it selects its pods by an ignored label; see discountNarrow
}

// isShared also holds for the policies that later runs have put beside the first.
func (k *keptPolicy) isShared() bool { return strings.HasPrefix(k.Name, sharedName) }

func (k *keptPolicy) isForNamespace() bool {
	return k.isShared() || k.Name == defaultDenyName || pernamespace.IsPolicy(k.before)
}

// growth is what a run knows if there are earlier suggestions to keep.
type growth struct {
	kept      map[string][]*keptPolicy // by namespace
	selecting map[*workload][]*keptPolicy
	lacking   map[leg]bool // the flows of which they may not allow a recorded connection
	blocked   map[leg]bool // those of which the NetworkPolicies alone deny one, although it has passed
	audited   map[leg]bool // those of which the user's policies deny one, which has passed only in audit
	pods      []labels.LabelArray
}

// keepEarlier sets m.growth, unless this is a first run or one that replaces. The workloads of a coarse namespace only
// ever get further rules, so they need it in each run.
func (m *maker) keepEarlier(sightings []sighting) error {
	if !m.opts.Layout.Grow && !m.coarse.isUsed {
		return nil
	}

	g := &growth{
		kept:      map[string][]*keptPolicy{},
		selecting: map[*workload][]*keptPolicy{},
		lacking:   map[leg]bool{},
		blocked:   map[leg]bool{},
		audited:   map[leg]bool{},
	}
	var covered []*keptPolicy
	for namespace, objects := range m.suggestedBefore {
		if !m.opts.Layout.Grow && !m.isCoarse(namespace) {
			continue
		}
		for _, o := range objects {
			k := m.keep(o)
			g.kept[namespace] = append(g.kept[namespace], k)
			if m.covers(namespace) {
				covered = append(covered, k)
				m.warnOfRulesOnlyInCluster(k)
			}
		}
	}
	if len(g.kept) == 0 && !m.coarse.isUsed {
		return nil
	}

	m.discountNarrow(slices.Concat(slices.Collect(maps.Values(g.kept))...))
	for _, w := range m.groups {
		g.selecting[w] = slices.DeleteFunc(slices.Clone(g.kept[w.namespace]), func(k *keptPolicy) bool { return k.isNarrow || !k.selects(w) })
		for _, p := range w.pods {
			g.pods = append(g.pods, p.identity)
		}
	}

	m.growth = g
	if covered == nil && !m.coarse.isUsed { // only other namespaces have some, whose rules may name pods of this one
		return nil
	}

	var policies []*types.Policy
	for _, k := range covered {
		if !k.isNarrow {
			policies = append(policies, k.before)
		}
	}

	m.result.Proposal.HasGrown = covered != nil && m.opts.Layout.Grow
	if err := m.judgeByEarlier(sightings, policies); err != nil {
		return err
	}
	if err := m.judgeAudited(sightings); err != nil {
		return err
	}
	return m.judgeByNetworkPolicies(sightings, policies)
}

// keep takes an invalid policy for one without rules, and leaves it as it is.
func (m *maker) keep(o k8s.Object) *keptPolicy {
	k := &keptPolicy{Policy: proposal.Policy{Object: o, IsKept: true}, isInDirectory: m.isInDirectory(o)}

	translated, err := k8s.Translate(o, k8s.Options{ClusterName: m.clusterName()})
	if err == nil {
		k.before = translated.Policies[0]
	} else {
		nobody := labels.NewSelector(labels.Requirement{Key: labels.KeyPodNamespace, Operator: labels.In})
		k.before = &types.Policy{Resource: o.Resource, Subject: nobody}
		m.warn(warnings.InvalidPolicy, fmt.Sprintf("%s (%s)", o.Resource, lintCommand(o)),
			"%s is not valid, and stays as it is; %s explains it", o.Resource, lintCommand(o))
	}

	// An object of the cluster has fields that only the API server may set.
	given, _ := inventory.Subject(o)
	meta := metav1.ObjectMeta{Name: o.Name, Namespace: o.Namespace, Labels: given.Labels, Annotations: given.Annotations}
	var rules [2]int
	switch value := o.Value.(type) {
	case *networkingv1.NetworkPolicy:
		k.Value = &networkingv1.NetworkPolicy{TypeMeta: value.TypeMeta, ObjectMeta: meta, Spec: *value.Spec.DeepCopy()}
		rules[types.Ingress], rules[types.Egress] = len(value.Spec.Ingress), len(value.Spec.Egress)
	case *api.CiliumNetworkPolicy:
		k.Value = &api.CiliumNetworkPolicy{TypeMeta: value.TypeMeta, ObjectMeta: meta, Spec: value.Spec.DeepCopy(), Specs: value.Specs}
		rules[types.Ingress], rules[types.Egress] = len(value.Spec.Ingress), len(value.Spec.Egress)
	}

	for dir, count := range rules {
		k.Comments[dir] = slices.Repeat([]string{"kept from an earlier suggestion"}, count)
	}
	return k
}

// isInDirectory takes an earlier suggestion.
func (m *maker) isInDirectory(o k8s.Object) bool {
	return m.inDirectory[m.asWritten(o).Resource]
}

// lintCommand returns the command that reads a policy of a file or of the cluster.
func lintCommand(o k8s.Object) string { return "weir policy lint " + cmp.Or(o.File, "--live") }

// warnOfRulesOnlyInCluster does not copy them, because the user may have removed them from the file on purpose.
func (m *maker) warnOfRulesOnlyInCluster(k *keptPolicy) {
	applied, isApplied := m.inCluster[k.ID()]
	if !isApplied || !k.isInDirectory {
		return
	}

	options := k8s.Options{ClusterName: m.clusterName()}
	inCluster, _ := k8s.Translate(applied, options) // an invalid policy allows nothing
	inDirectory, _ := k8s.Translate(k.Object, options)
	for _, c := range (clauses.Set{Clauses: clauses.Of(inDirectory.Policies...)}).Uncovered(clauses.Of(inCluster.Policies...)) {
		if c.Allows() {
			m.warn(warnings.OnlyInCluster, fmt.Sprintf("%s/%s (%s)", k.Namespace, k.Name, c),
				"only the cluster's version of %s/%s has %s; if you need that, copy it into the directory before you apply", k.Namespace, k.Name, c)
		}
	}
}

func (m *maker) clusterName() string { return cmp.Or(m.cluster, "default") }

// selects reports whether the policy applies to all pods of a workload.
func (k *keptPolicy) selects(w *workload) bool {
	return !slices.ContainsFunc(w.pods, func(p *pod) bool { return !k.before.Subject.Matches(p.identity) })
}

// find returns the kept policies of a namespace that meet a condition. Like the other methods, it takes a nil receiver.
func (g *growth) find(namespace string, meets func(*keptPolicy) bool) (found []*keptPolicy) {
	if g == nil {
		return nil
	}
	for _, k := range g.kept[namespace] {
		if meets(k) {
			found = append(found, k)
		}
	}
	return found
}

// hasOwnPolicy reports whether an earlier run has given a workload its policy. Rules that were only added after
// denials do not count, if they isolate nothing or are a supplement.
func (g *growth) hasOwnPolicy(w *workload) bool {
	return g != nil && slices.ContainsFunc(g.selecting[w], func(k *keptPolicy) bool {
		return !k.isForNamespace() && !k.before.IsSupplement() && (k.before.Isolates(types.Ingress) || k.before.Isolates(types.Egress))
	})
}

// narrowPolicies returns those that isolate some pods of a workload by an ignored label.
func (g *growth) narrowPolicies(w *workload) []*keptPolicy {
	return g.find(w.namespace, func(k *keptPolicy) bool {
		isolates := k.before.Isolates(types.Ingress) || k.before.Isolates(types.Egress)
		return k.isNarrow && isolates && w.hasPodIn(k.before.Subject)
	})
}

// judgeByEarlier marks what the earlier suggestions allow. The user's own policies do not count, as in a first run:
// one that allows everything for the time of a migration would hide all missing rules.
func (m *maker) judgeByEarlier(sightings []sighting, policies []*types.Policy) error {
	var passed []*traffic.Connection
	byRow := map[*traffic.Connection]*sighting{}
	for i := range sightings {
		switch s := &sightings[i]; {
		case s.row == nil || !s.passed:
		case m.opts.Layout.Closed.Has(s.row):
			s.deny()
		case m.nsGroups.isGroup(s.from.namespace) || m.nsGroups.isGroup(s.to.namespace): // a rule for one member is not enough
		default:
			passed = append(passed, s.row)
			byRow[s.row] = s
		}
	}

	sketch := simulate.Sketch{Cluster: m.clusterName(), Policies: policies}
	_, err := replay.Judge(passed, sketch, func(c *traffic.Connection, v replay.Verdict) {
		if v.Unjudged != nil {
			return
		}

		s := byRow[c]
		allows := func(j *explain.Judgement, own *end) bool {
			hasRule := j != nil && j.Verdict == types.Allow && j.Decider().Kind == types.KindPolicy
			return hasRule && own.pod != nil && m.growth.hasOwnPolicy(own.pod.workload)
		}
		s.allowedBefore[types.Ingress] = allows(v.Ingress, s.to)
		s.allowedBefore[types.Egress] = allows(v.Egress, s.from) && (!v.NeedsName || staged.MayLookUp(v, c.To.Names))
	})
	return err
}

func (s *sighting) deny() {
	s.passed = false
	for dir, outcome := range s.outcomes {
		if outcome != "" {
			s.outcomes[dir] = history.Denied
		}
	}
}

// noteLacking takes a flow of a sighting. One to another backend of its Service was not judged.
func (g *growth) noteLacking(s *sighting, f flow) {
	if g == nil {
		return
	}
	for _, dir := range directions {
		if !s.allowedBefore[dir] || f.to.pod != s.to.pod {
			g.lacking[leg{f.key(), dir}] = true
		}
		if s.blocked[dir] {
			g.blocked[leg{f.key(), dir}] = true
		}
		if s.deniedByUser[dir] && f.to.pod == s.to.pod {
			g.audited[leg{f.key(), dir}] = true
		}
	}
}

// keepIsolation lets a workload with a policy keep the directions of that policy, whatever this record has.
// The user may have opened one on purpose.
func (m *maker) keepIsolation() {
	if m.growth == nil {
		return
	}

	for w := range m.growth.selecting {
		if !m.growth.hasOwnPolicy(w) && m.growth.narrowPolicies(w) == nil {
			continue
		}

		// A policy for only some of its pods counts too, because those need the rules.
		selecting := m.growth.find(w.namespace, func(k *keptPolicy) bool { return w.hasPodIn(k.before.Subject) })
		m.judged[w.id] = map[types.Direction]bool{}
		for _, dir := range directions {
			m.judged[w.id][dir] = slices.ContainsFunc(selecting, func(k *keptPolicy) bool { return k.before.Isolates(dir) })
		}
	}
}

// allowsPort reports whether an earlier suggestion lets any client reach a port of a workload.
func (g *growth) allowsPort(w *workload, p port) bool {
	return g != nil && slices.ContainsFunc(clausesOf(g.selecting[w]), func(c clauses.Clause) bool {
		return c.Allows() && c.Direction == types.Ingress && c.HasPort(types.Port{Proto: p.proto, Port: p.number})
	})
}

// admitsOutside reports whether an earlier suggestion lets some outside address reach a port of a workload.
func (g *growth) admitsOutside(w *workload, p port) bool {
	worlds := []labels.LabelArray{{labels.Reserved(labels.NameWorldIPv4)}, {labels.Reserved(labels.NameWorldIPv6)}}
	isOutside := func(peer *types.Peer) bool {
		return peer == nil || peer.CIDR != nil || (peer.Labels != nil && slices.ContainsFunc(worlds, peer.Labels.Matches))
	}
	return g != nil && slices.ContainsFunc(clausesOf(g.selecting[w]), func(c clauses.Clause) bool {
		return c.Allows() && c.Direction == types.Ingress && c.HasPort(types.Port{Proto: p.proto, Port: p.number}) && isOutside(c.Peer)
	})
}

// clausesOf leaves out the subjects, because the caller has chosen the policies for one.
func clausesOf(kept []*keptPolicy) (all []clauses.Clause) {
	for _, k := range kept {
		all = append(all, clauses.Of(&types.Policy{Rules: k.before.Rules})...)
	}
	return all
}

// addKept enters the earlier suggestions into the result. One that only the cluster has is left out if it selects no
// known pod, so that a workload that is gone does not get its file back.
func (m *maker) addKept() {
	if m.growth == nil {
		return
	}

	p := &m.result.Proposal
	for _, namespace := range slices.Sorted(maps.Keys(m.growth.kept)) {
		if !m.covers(namespace) {
			continue
		}
		for _, k := range m.growth.kept[namespace] {
			if k.isInDirectory || !m.opts.Layout.Files || slices.ContainsFunc(m.growth.pods, k.before.Subject.Matches) {
				p.Policies = append(p.Policies, k.Policy)
			} else {
				m.note("%s is only in the cluster, and selects no known pod; it stays as it is", k.Resource)
			}
		}
	}

	slices.SortStableFunc(p.Policies, func(a, b proposal.Policy) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	m.result.Objects = nil
	for _, policy := range p.Policies {
		m.result.Objects = append(m.result.Objects, policy.Object)
	}
}
