package suggest

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// end is one end of a flow, as far as a policy can speak of it.
type end struct {
	namespace string            // empty: no pod
	cluster   string            // of a pod; empty: none
	labels    map[string]string // of a pod, those that its author gave
	entity    string            // of what is neither a pod nor outside
	addr      netip.Addr        // of what is no pod
	name      string            // by which an outside address was looked up
	prefix    netip.Prefix      // of outside addresses that the history has summed up
	except    []string          // the holes of prefix

	id              string            // of its group; see withLabels
	owner           string            // of a pod, as Kind/name
	ownerSelector   map[string]string // if the caller knows it, and has no inventory
	podName         string
	identity        labels.LabelArray
	pod             *pod      // see findWorkloads
	seen            *evidence // of a rule's peer
	changing        bool      // the history has left labels of it out
	unselectable    bool      // no policy can name it for long
	node, apiServer bool
	masqueraded     bool // outside clients behind the address of the pod's node
}

// group is a set of pods that policies cannot tell apart.
type group struct {
	namespace string
	labels    map[string]string
}

// key names the group.
func (g group) key() string {
	parts := []string{g.namespace}
	for _, k := range slices.Sorted(maps.Keys(g.labels)) {
		parts = append(parts, k+"="+g.labels[k])
	}
	return strings.Join(parts, "\x00")
}

func (e end) withLabels(ls map[string]string) end {
	e.labels = ls
	e.id = e.group().key()
	return e
}

// block returns the addresses of what is no pod.
func (e end) block() string {
	return cmp.Or(e.prefix, netip.PrefixFrom(e.addr, e.addr.BitLen())).String()
}

func (e *end) isPod() bool  { return e.namespace != "" }
func (e *end) group() group { return group{e.namespace, e.labels} }

// key names everything that a policy can tell of the end.
func (e end) key() string {
	if e.isPod() {
		return fmt.Sprintf("pod %q %q", e.id, e.cluster)
	}
	if e.prefix.IsValid() {
		return fmt.Sprintf("addresses %s %s", e.prefix, e.entity)
	}
	return fmt.Sprintf("address %s %s", e.addr, e.entity)
}

// outside reports whether the end is an address of nobody in the cluster.
func (e *end) outside() bool { return !e.isPod() && e.entity == "" && e.name == "" }

// isWorld reports whether the end stands for all outside addresses, at least of one family.
func (e end) isWorld() bool {
	return e.entity == labels.NameWorld || e.entity == labels.NameWorldIPv4 || e.entity == labels.NameWorldIPv6
}

// flow is what a rule would have to allow.
type flow struct {
	from, to *end // many flows share them, so only findWorkloads and take change one
	port     port
	requests requests // in one direction; see proxied
	seen     *evidence
	// onlyEgress marks a flow that was not recorded, to pods that a policy of the user isolates.
	onlyEgress bool
}

// port is a destination port of a protocol, of ICMP a type; of other protocols
// there is no number.
type port struct {
	proto  wtypes.Proto
	number uint16
	last   uint16 // of a range, or 0
}

// tuple is a flow as the packets show it, without its source port.
type tuple struct {
	src, dst string
	dport    uint16
	proto    string
	kind     uint8 // of ICMP
}

// flowKey has everything that a policy can tell of a flow.
type flowKey struct {
	from, to   endKey
	port       port
	onlyEgress bool // set by take alone, so that such a copy does not stand for the recorded flow
}

type endKey struct {
	id, cluster, entity string
	addr                netip.Addr
	prefix              netip.Prefix
}

func (f flow) key() flowKey {
	of := func(e *end) endKey { return endKey{e.id, e.cluster, e.entity, e.addr, e.prefix} }
	return flowKey{from: of(f.from), to: of(f.to), port: f.port}
}

// sighting is a series of events, or a connection of the history.
type sighting struct {
	flow
	outcomes     [2]string // by direction, as in the history; empty: not judged there
	passed       bool      // no end has denied it
	viaService   bool
	asksDNSCache bool
	service      string              // namespace/name, if known
	repeats      int                 // the number of its events after the first
	note         string              // for its rule
	names        []string            // of the destination
	isRequest    bool                // to the proxy; see l7
	row          *traffic.Connection // nil for an event

	allowedBefore [2]bool         // by direction: a policy that is kept has a rule for it
	blocked       [2]bool         // by direction: the NetworkPolicies alone deny it
	deniedByUser  [2]bool         // by direction: the user's policies lack a rule, and it has passed only in audit
	series        *traffic.Series // nil for a row
}

// side is one direction of a group.
type side struct {
	group string
	dir   types.Direction
}

// recorded is what events say.
type recorded struct {
	flows    map[side][]flow                     // that passed, each once
	judged   map[string]map[types.Direction]bool // by group, where an event judged it
	groups   map[string]*workload                // all that are recorded or present
	cluster  string                              // of the pods judged
	requests map[leg]requests
	answers  map[string]map[netip.Addr]map[string]bool // by group, the names that it got an address for
	upgraded int                                       // requests after which their connection changed its protocol
	skipped  int                                       // events that are no verdicts, or of port 0
	audited  int                                       // events of what passed because its endpoint only audits
}

// readEvents joins the verdicts of both ends by addresses and ports. A series has passed if one of its connections has.
func (r *recorded) readEvents(events []*traffic.Series) (all []sighting, err error) {
	var tuples []tuple
	denied := map[tuple]map[uint16]bool{} // source ports
	deny := func(t tuple, ports []uint16) {
		if denied[t] == nil {
			denied[t] = map[uint16]bool{}
		}
		for _, port := range ports {
			denied[t][port] = true
		}
	}

	for _, series := range events {
		e := series.Event
		if !tells(e) {
			r.skipped += series.Count
			continue
		}
		f, err := flowOf(e)
		if err != nil {
			return nil, fmt.Errorf("event %d: %w", series.Number, err)
		}
		if f.port.number == 0 && f.port.proto.HasPorts() {
			r.skipped += series.Count
			continue
		}
		t := tuple{e.Source.IP, e.Destination.IP, e.Destination.Port, e.Proto, e.IcmpType}
		anyBackend := t
		if anyBackend.dst = f.to.key(); e.Presumed { // the other end's event may have the address of another replica
			t = anyBackend
		}
		s := sighting{flow: f, names: e.Destination.Names, viaService: e.ViaService || e.Destination.Service != ""}
		s.series, s.repeats = series, series.Count-1
		s.service = e.Destination.Service
		s.asksDNSCache = history.AsksDNSCache(&e)
		if outcome := history.OutcomeOf(&e); e.Type == gen.EventL7 || byPolicy(e) {
			s.outcomes[directionOf(e)], s.passed = outcome, outcome != history.Denied
			if e.Type == gen.EventL7 { // a refused request does not deny its connection
				s.isRequest = true
			} else if !s.passed {
				deny(t, series.SourcePorts)
				deny(anyBackend, series.SourcePorts)
			}
		}
		all, tuples = append(all, s), append(tuples, t)
	}

	for i, t := range tuples {
		isUndenied := func(port uint16) bool { return !denied[t][port] }
		all[i].passed = all[i].passed && slices.ContainsFunc(all[i].series.SourcePorts, isUndenied)
	}
	return all, nil
}

func directionOf(e gen.Event) types.Direction {
	if e.Direction == gen.DirectionIngress {
		return types.Ingress
	}
	return types.Egress
}

// deniedPorts has the recorded denials, by client and server.
type deniedPorts map[[2]endKey][]port

func (d deniedPorts) add(f flow) {
	key := f.key()
	ends := [2]endKey{key.from, key.to}
	d[ends] = append(d[ends], f.port)
}

func (d deniedPorts) has(f flow) bool {
	key := f.key()
	return slices.ContainsFunc(d[[2]endKey{key.from, key.to}], func(p port) bool { return p.covers(f.port) })
}

// take sorts the sightings by the workloads of their pods.
func (m *maker) take(all []sighting) {
	denied := deniedPorts{}
	for i := range all {
		s := &all[i]
		s.from.takeSelector()
		s.to.takeSelector()
		if !s.passed && s.outcomes != [2]string{} {
			denied.add(s.flow)
		}
	}

	seen := map[flowKey]*evidence{}
	for i := range all {
		s := &all[i]
		if s.to.outside() {
			m.noteNames(s.from, s.to.addr, s.row != nil && s.row.To.HasPattern(), s.names...)
		}
		flows := []flow{s.flow}
		if s.passed {
			m.warnIfGlobal(s)
			m.warnIfExposed(s)
			flows = m.onAnyNode(s)
			wasDenied := func(other flow) bool { return denied.has(flow{from: s.from, to: other.to, port: other.port}) }
			for _, f := range flows {
				flows = append(flows, slices.DeleteFunc(m.toOtherBackends(f, s.service), wasDenied)...)
			}
		}
		for dir, subject := range s.ends() {
			outcome := s.outcomes[dir]
			if outcome == "" || !subject.isPod() || subject.unselectable {
				continue
			}
			if m.judge(subject, types.Direction(dir)); outcome == history.Audited {
				m.audited += 1 + s.repeats
			}
			for i := 0; s.isRequest && i < len(flows); i++ {
				m.request(s, flows[i], types.Direction(dir))
			}
		}
		for _, f := range flows {
			if !s.passed {
				continue
			}
			if f.from.unselectable || f.to.unselectable {
				m.coarse.addUnselectable(f, s.evidence())
				continue
			}
			m.growth.noteLacking(s, f)
			key := f.key()
			key.onlyEgress = f.onlyEgress
			f.seen = seen[key]
			if f.seen != nil { // no rule has it yet, so it may still change
				*f.seen = *f.seen.with(s.evidence())
				continue
			}

			f.seen = s.evidence()
			seen[key] = f.seen
			m.addFlow(f.from.id, types.Egress, f)
			if f.from.entity != labels.NameHost && !f.onlyEgress { // the local node may always reach its pods
				m.addFlow(f.to.id, types.Ingress, f)
			}
		}
	}
}

// clusterOf returns the cluster of the first pod that was judged.
func clusterOf(all []sighting) string {
	for i := range all {
		for dir, e := range all[i].ends() {
			if all[i].outcomes[dir] != "" && e.cluster != "" {
				return e.cluster
			}
		}
	}
	return ""
}

func (r *recorded) addFlow(group string, dir types.Direction, f flow) {
	if group != "" {
		r.flows[side{group, dir}] = append(r.flows[side{group, dir}], f)
	}
}

// tells reports whether an event says what became of a packet, and where.
func tells(e gen.Event) bool {
	return slices.Contains([]gen.EventType{gen.EventVerdict, gen.EventDrop, gen.EventAudit, gen.EventL7}, e.Type) && e.Proto != "" &&
		slices.Contains([]gen.Direction{gen.DirectionIngress, gen.DirectionEgress}, e.Direction) &&
		slices.Contains([]gen.Verdict{gen.VerdictAllow, gen.VerdictDeny}, e.Verdict)
}

// byPolicy reports whether an event is the verdict of a policy: not every drop is.
func byPolicy(e gen.Event) bool {
	return e.Type == gen.EventVerdict || e.Type == gen.EventAudit && e.Reason != drop.NoServiceBackend.String() || e.Reason == drop.Policy.String() || e.Reason == drop.PolicyDeny.String()
}

func (r *recorded) judge(e *end, d types.Direction) {
	key := e.id
	if r.judged[key] == nil {
		r.judged[key] = map[types.Direction]bool{}
	}
	r.judged[key][d] = true
}

func flowOf(e gen.Event) (flow, error) {
	from, err := endOf(e.Source)
	if err != nil {
		return flow{}, fmt.Errorf("source: %w", err)
	}
	to, err := endOf(e.Destination)
	if err != nil {
		return flow{}, fmt.Errorf("destination: %w", err)
	}
	from.owner, to.owner = history.Owner(from.owner, e.Time), history.Owner(to.owner, e.Time)
	proto, err := wtypes.ParseProto(e.Proto)
	if err != nil {
		return flow{}, fmt.Errorf("proto: %w", err)
	}
	// An older agent does not say that the source is the gateway on the pod's bridge.
	if pod, err := netip.ParseAddr(e.Destination.IP); err == nil && to.isPod() && from.outside() && pod.Is4() {
		from.masqueraded = from.masqueraded || netip.PrefixFrom(pod, 24).Masked().Addr().Next() == from.addr
	}
	f := flow{from: &from, to: &to, port: port{proto: proto}}
	switch {
	case proto.HasPorts():
		f.port.number = e.Destination.Port
	case proto.IsICMP():
		f.port.number = uint16(e.IcmpType)
	}
	return f, nil
}

// endOf reads an end's labels. Labels that Weir derives are left out of what a
// selector asks for; the namespace is asked for by itself.
func endOf(p gen.EventPeer) (end, error) {
	a, err := labels.ParseArray(p.Labels...)
	if err != nil {
		return end{}, err
	}
	if ns, _ := a.Get(labels.SourceK8s, labels.KeyPodNamespace); ns != "" {
		e := end{namespace: ns, labels: map[string]string{}, owner: p.Workload, identity: a}
		_, e.podName, _ = strings.Cut(p.Pod, "/")
		e.cluster, _ = a.Get(labels.SourceK8s, labels.KeyCluster)
		for _, l := range a {
			if l.Source == labels.SourceK8s && l.Key != labels.KeyPodNamespace && !strings.HasPrefix(l.Key, "io.cilium.k8s") {
				e.labels[l.Key] = l.Value
			}
		}
		return e.withLabels(e.labels), nil
	}
	addr, err := netip.ParseAddr(p.IP)
	if err != nil {
		return end{}, fmt.Errorf("%q is not an address, and the labels %v do not belong to a pod", p.IP, p.Labels)
	}
	e := end{addr: addr.Unmap(), masqueraded: p.Forwarded, unselectable: a.HasReserved(history.UnknownPod) || a.HasReserved(history.UnknownPeerPod),
		node: a.HasReserved(labels.NameHost) || a.HasReserved(labels.NameRemoteNode), apiServer: a.HasReserved(labels.NameKubeAPIServer)}
	if identity.NumericIdentity(p.PrefixIdentity).IsForwarded() { // no block matches its address
		e.entity = labels.NameWorld
	}
	for _, name := range entities {
		if a.HasReserved(name) {
			e.entity = name
			break
		}
	}
	return e, nil
}

// entities are the labels of what is no pod and not outside, the narrower first.
var entities = []string{
	labels.NameHost, labels.NameKubeAPIServer, labels.NameRemoteNode, labels.NameHealth, labels.NameIngress,
	labels.NameInit, labels.NameUnmanaged,
}
