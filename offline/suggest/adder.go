package suggest

import (
	"errors"
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Adder is Allow for the connections of a history. Its selectors are those of FromHistory, so they keep a pod's
// neighbours out.
type Adder struct {
	// MayOpenToWorld lets a client of a public port stand for all outside clients.
	MayOpenToWorld bool

	m    *maker
	pods map[*history.End]*pod
}

// NewAdder chooses the selectors for the pods of some connections. cluster may be nil. Its policies and those of
// o.Layout.Existing tell which labels the user has ignored, and which ephemeral ports are allowed already.
func NewAdder(all []*traffic.Connection, cluster *inventory.Inventory, o Options) (*Adder, error) {
	m, err := newMaker(o, cluster)
	if err != nil {
		return nil, err
	}
	sightings, err := m.readRows(all)
	if err != nil {
		return nil, err
	}

	m.opts.Layout.Grow = true // the existing policies stay
	m.cluster = clusterOf(sightings)
	m.readExisting()
	if err := m.groupNamespaces(sightings); err != nil {
		return nil, err
	}
	m.findWorkloads(sightings)
	m.findBackends()
	m.findEphemeralPorts(sightings, func(*sighting) bool { return true }) // a repair is about denied calls

	a := &Adder{m: m, pods: map[*history.End]*pod{}}
	for i := range sightings {
		s := &sightings[i]
		a.pods[s.row.From], a.pods[s.row.To] = s.from.pod, s.to.pod
	}
	return a, nil
}

// Allow returns the name of the workload that judges a connection in a direction, and the policy that allows the
// connection there: as a CiliumNetworkPolicy, and then as a NetworkPolicy if that kind can say it. Both isolate the pods.
// A workload in a group of namespaces has only one form, which is clusterwide.
func (a *Adder) Allow(c *traffic.Connection, dir types.Direction) (workload string, forms []k8s.Object, err error) {
	m := a.m
	flows, err := a.flowsOf(c, dir)
	if err != nil {
		return "", nil, err
	}
	flows = m.withEphemeralRanges(flows)

	s := subject{name: "addition", judged: map[types.Direction]bool{dir: true}}
	if dir == types.Ingress {
		s.ingress = flows
		s.workload = flows[0].to.pod.workload
	} else {
		s.egress = flows
		s.workload = flows[0].from.pod.workload
	}
	s.group = s.workload.group

	in, out := m.rules(s, types.Ingress), m.rules(s, types.Egress)
	values := []any{m.ciliumPolicy(s, in, out)}
	if !m.needsCilium(in) && !m.needsCilium(out) && !m.nsGroups.isGroup(s.namespace) {
		values = append(values, m.networkPolicy(s, in, out))
	}

	for _, v := range values {
		object, err := k8s.NewObject(v)
		if err != nil {
			return "", nil, err
		}
		forms = append(forms, m.asWritten(object))
	}
	return s.workload.name, forms, nil
}

// AllowNamespace returns a CiliumNetworkPolicy that lets the whole namespace of a connection's client call its port in the
// namespace of its server. pods limits the servers. The policy of a group is clusterwide.
func (a *Adder) AllowNamespace(c *traffic.Connection, pods labels.Selector) (k8s.Object, error) {
	m := a.m
	one, err := m.readRows([]*traffic.Connection{c})
	if err != nil {
		return k8s.Object{}, err
	}

	f := one[0].flow
	m.moveToGroup(f.from)
	m.moveToGroup(f.to)
	f.from.pod, f.to.pod = a.pods[c.From], a.pods[c.To]

	all := wholeNamespace(f.to.namespace, "addition")
	all.ingress = []flow{fromNamespace(m.withEphemeralRanges([]flow{f})[0])}
	object, err := k8s.NewObject(m.policyOfNamespace(all, pods, m.rules(all, types.Ingress)))
	if err != nil {
		return k8s.Object{}, err
	}
	return m.asWritten(object), nil
}

// WorkloadOf returns the same pointer for all releases and runs of a workload, and nil for an end that has none.
func (a *Adder) WorkloadOf(e *history.End) *inventory.Workload {
	if p := a.pods[e]; p != nil {
		return p.chosen
	}
	return nil
}

// IgnoredLabels returns the keys that the user has left out of the selector for an end.
func (a *Adder) IgnoredLabels(e *history.End) []string {
	if w := a.pods[e].workloadOrNil(); w != nil {
		return w.ignored
	}
	return nil
}

// WorkloadNamed is WorkloadOf for a workload of the cluster, which may have no connection or no pod.
func (a *Adder) WorkloadNamed(name history.Workload) *inventory.Workload {
	for _, id := range slices.Sorted(maps.Keys(a.m.groups)) {
		for _, p := range a.m.groups[id].pods {
			if slices.Contains(p.names, name) {
				return p.chosen
			}
		}
	}
	return nil
}

// Warnings returns those about the selectors for both ends of a connection, and about its port.
func (a *Adder) Warnings(c *traffic.Connection) (warnings []string) {
	for _, w := range []*workload{a.pods[c.From].workloadOrNil(), a.pods[c.To].workloadOrNil()} {
		if w != nil {
			warnings = append(warnings, w.doubts...)
		}
	}

	// An addition has no deny rule; see denyOutside.
	if flows, _ := a.flowsOf(c, types.Ingress); slices.ContainsFunc(flows, isFromBridge) {
		warnings = append(warnings, openHostPort(flows[0].to.workload(), flows[0].port))
	}
	return append(warnings, a.PortWarnings(c)...)
}

// PortWarnings is Warnings for a rule that selects no workload.
func (a *Adder) PortWarnings(c *traffic.Connection) (warnings []string) {
	client, server := a.pods[c.From].workloadOrNil(), a.pods[c.To].workloadOrNil()
	if _, w := a.m.portFor(client, server, port{c.Protocol, c.Port, c.LastPort}); w != nil && c.Request.Protocol == "" {
		warnings = append(warnings, w.Text)
	}
	return warnings
}

// flowsOf returns at least one flow.
func (a *Adder) flowsOf(c *traffic.Connection, dir types.Direction) ([]flow, error) {
	m := a.m
	one, err := m.readRows([]*traffic.Connection{c})
	if err != nil {
		return nil, err
	}

	s := &one[0]
	s.outcomes[dir] = history.Allowed
	m.moveToGroup(s.from)
	m.moveToGroup(s.to)
	s.to = new(*s.to) // both ends may be the same
	s.from.pod, s.to.pod = a.pods[c.From], a.pods[c.To]
	s.from, s.to = s.from.selected(), s.to.selected()
	if s.from.unselectable || s.to.unselectable || s.ends()[dir].pod == nil {
		return nil, errors.New("a pod has no known label that stays; give its template one, and let it run again")
	}
	if s.to.outside() && len(s.names) > 0 && !s.port.isDNS() {
		s.to.name = s.names[0]
	}

	if s.isRequest {
		clear(m.requests)
		m.request(s, s.flow, dir)
		s.requests = m.requests[leg{s.key(), dir}]
		if len(s.requests) == 0 {
			return nil, errors.New("no rule can name this request")
		}
	}

	flows := m.onAnyNode(s)
	if !a.MayOpenToWorld && slices.ContainsFunc(flows, func(f flow) bool { return f.from.isWorld() }) {
		own := s.flow
		switch {
		case own.from.node:
			own.from = new(*own.from)
			own.from.entity = labels.NameRemoteNode
		case own.from.masqueraded || own.from.isWorld():
			return nil, errors.New("a node forwards its client, so only a rule for all outside clients matches; --from world adds that")
		}
		flows = []flow{own}
	}

	if dir == types.Egress {
		flows = append(flows, m.toOtherBackends(s.flow, s.service)...)
	}
	return flows, nil
}
