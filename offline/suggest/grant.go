package suggest

import (
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Pods are those that a selector matches in one namespace.
type Pods struct {
	Cluster, Namespace string
	Selector           inventory.Selector
}

// Peers are the other ends of a Grant.
type Peers struct {
	Pods     []Pods
	Entities []string
	Names    []types.NameMatch
	Blocks   []target.Region
	// BlocksHoldPods says that a NetworkPolicy would allow too much, because its blocks match pods and nodes too.
	BlocksHoldPods bool
}

// Grant is one rule whose ends the caller has chosen.
type Grant struct {
	Name      string // of its policy
	Subject   Pods
	Direction types.Direction
	Peers     Peers
	Ports     []types.Port    // by number; nil: all
	Isolating []*types.Policy // the NetworkPolicies that isolate the subject, and lack such a rule
}

// Policy returns one policy that has just this rule, and isolates no further pod.
func (g Grant) Policy() (Result, error) {
	m, err := newMaker(Options{}, nil)
	if err != nil {
		return Result{}, err
	}
	m.cluster = g.Subject.Cluster

	own := g.Subject.end()
	s := subject{group: own.group(), workload: own.workload(), name: clean(g.Name), judged: map[types.Direction]bool{g.Direction: true}}
	var rules [2][]rule
	rules[g.Direction] = []rule{g.rule()}

	placed := proposal.RuleToPlace{Direction: g.Direction, IsPlain: !g.Peers.BlocksHoldPods && !m.needsCilium(rules[g.Direction])}
	if placed.Subject, err = m.subjectOf(s); err != nil {
		return Result{}, err
	}

	if place := placed.TargetUnder(g.Isolating); place.IsNetworkPolicy {
		policy := m.networkPolicy(s, rules[types.Ingress], rules[types.Egress])
		m.supplement(policy, place)
		err = m.add(s, policy)
		return m.result, err
	}

	m.noteIfInTheWay(g.Direction, g.Isolating)
	policy := m.ciliumPolicy(s, rules[types.Ingress], rules[types.Egress])
	policy.Spec.EnableDefaultDeny = api.DefaultDeny{Ingress: new(false), Egress: new(false)}
	err = m.add(s, policy)
	return m.result, err
}

func (g Grant) rule() (r rule) {
	for _, pods := range g.Peers.Pods {
		r.peers = append(r.peers, pods.end())
	}
	for _, entity := range g.Peers.Entities {
		r.peers = append(r.peers, end{entity: entity})
	}
	for _, name := range g.Peers.Names {
		r.peers = append(r.peers, end{name: string(name)})
	}
	for _, block := range g.Peers.Blocks {
		peer := end{prefix: block.Prefix}
		for _, hole := range block.Except {
			peer.except = append(peer.except, hole.String())
		}
		r.peers = append(r.peers, peer)
	}

	for _, p := range g.Ports {
		one := port{proto: p.Proto, number: p.Port}
		if p.End > p.Port {
			one.last = p.End
		}
		r.ports = append(r.ports, one)
	}
	return r
}

func (p Pods) end() end {
	w := &workload{group: group{p.Namespace, p.Selector.Labels}, selector: p.Selector}
	return end{namespace: p.Namespace, cluster: p.Cluster, labels: w.labels, pod: &pod{workload: w}}
}

// noteIfInTheWay is for a rule that no NetworkPolicy can hold.
func (m *maker) noteIfInTheWay(dir types.Direction, isolating []*types.Policy) {
	if len(isolating) > 0 {
		m.note("%s", otherengine.Engine{}.InTheWay("the call", dir, proposal.PolicyNames(isolating)))
	}
}
