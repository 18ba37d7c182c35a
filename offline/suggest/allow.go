package suggest

import (
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	k8slabels "k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// ErrNoPod says that the end which denies a connection can get no policy of a pod.
var ErrNoPod = errors.New("this end is not a pod; if it is a node, add a rule to its host policy")

// Surroundings is what is known about the pods of an event besides their labels.
type Surroundings struct {
	// Pods are further pods, which the selectors should keep out. Those of other namespaces do not matter.
	Pods []gen.EventPeer
	// SelectorKeys has the keys in the spec.selector of the event's source and destination, by the direction that they judge.
	SelectorKeys [2][]string
}

// AllowBeside returns one policy that allows the connection or request of an event in a direction, whatever the event's
// verdict was. isolating are the NetworkPolicies that isolate the pod and lack a rule for the event. AllowBeside does not
// know whether a deny rule would win.
func AllowBeside(e gen.Event, dir types.Direction, isolating []*types.Policy, around Surroundings) (Result, error) {
	return allow(e, dir, around, func(m *maker, s subject) (any, error) {
		r, err := m.placementOf(s, dir)
		if err != nil {
			return nil, err
		}

		if !r.IsPlain {
			m.noteIfInTheWay(dir, isolating)
		}
		return m.policyFor(s, r.TargetUnder(isolating)), nil
	})
}

// AllowNamespace returns a policy that lets all pods of the client's namespace call the port of an event. It is for those
// pods of the server's namespace that a selector matches, and isolates none.
func AllowNamespace(e gen.Event, servers labels.Selector) (Result, error) {
	f, err := flowOf(e)
	if err != nil {
		return Result{}, err
	}
	if !f.from.isPod() || !f.to.isPod() {
		return Result{}, errors.New("the labels of a pod are not known yet; choose a newer flow")
	}

	m, err := newMaker(Options{}, nil)
	if err != nil {
		return Result{}, err
	}
	m.cluster = f.to.cluster
	m.note("all pods of %s may then call all pods of %s on %s", f.from.namespace, f.to.namespace, f.port)

	// The checksum keeps the policy of one denial from replacing that of another.
	sum := crc32.ChecksumIEEE(fmt.Append(nil, f.from.namespace, " ", f.from.cluster, " ", f.port))
	all := wholeNamespace(f.to.namespace, fmt.Sprintf("allow-%s-%06x", pernamespace.Stem, sum>>8))
	all.ingress = []flow{fromNamespace(f)}
	policy := m.policyOfNamespace(all, servers, m.rules(all, types.Ingress))
	policy.Spec.EnableDefaultDeny = api.DefaultDeny{Ingress: new(false), Egress: new(false)}

	err = m.add(all, policy)
	return m.result, err
}

// allow lets write make the policy.
func allow(e gen.Event, dir types.Direction, around Surroundings, write func(m *maker, s subject) (any, error)) (Result, error) {
	f, err := flowOf(e)
	if err != nil {
		return Result{}, err
	}
	if f.port.number == 0 && f.port.proto.HasPorts() {
		return Result{}, errors.New("no policy can name the port 0")
	}

	m, err := newMaker(Options{MaxAddresses: 1}, nil)
	if err != nil {
		return Result{}, err
	}
	one := []sighting{{flow: f, passed: true}}
	m.cluster = one[0].ends()[dir].cluster
	m.chooseNarrowSelectors(&one[0], around)
	f.from, f.to = one[0].from.selected(), one[0].to.selected()
	if f.from.unselectable || f.to.unselectable {
		return Result{}, errors.New("a pod has no known label that stays; give its template one, and let it run again")
	}

	plain := slices.IndexFunc(e.Destination.Names, func(name string) bool { return !types.NameMatch(name).IsPattern() })
	if f.to.outside() && plain >= 0 && f.port.number != 53 {
		f.to.name = e.Destination.Names[plain]
		if e.Type != gen.EventL7 {
			m.note("toFQDNs opens an address only after the pod has looked the name up through a DNS rule")
		}
	}

	if path, _, _ := strings.Cut(e.L7.Path, "?"); path != "" {
		request := l7.Receive(e.L7.Method, path, "", nil)
		if _, err := request.Readings(); err != nil {
			return Result{}, fmt.Errorf("only a rule for any path would allow the request, because %w", err)
		}
	}
	if e.Type == gen.EventL7 {
		m.request(&sighting{series: &traffic.Series{Event: e}}, f, dir)
		f.requests = m.requests[leg{f.key(), dir}]
		if len(f.requests) == 0 {
			return Result{}, errors.New("no rule can name this request")
		}
	}

	s := subject{judged: map[types.Direction]bool{dir: true}}
	flows := m.onAnyNode(&sighting{flow: f, service: e.Destination.Service, asksDNSCache: history.AsksDNSCache(&e)})
	own, peer := f.from, f.to
	word := "to"
	if dir == types.Ingress {
		own, peer = f.to, f.from
		word = "from"
		s.ingress = flows
	} else {
		s.egress = flows
	}

	if !own.isPod() {
		return Result{}, ErrNoPod
	}
	for _, p := range []*end{own, peer} {
		if p.isPod() && len(p.labels) == 0 {
			m.note("a pod has no labels, so the selector matches all pods of %s", p.namespace)
		}
	}

	// The checksum keeps the policy of one denial from replacing that of another.
	sum := crc32.ChecksumIEEE(fmt.Append(nil, own.key(), m.peerKey(peer), fmt.Sprintf("{%d %d} ", f.port.proto, f.port.number), f.requests))
	s.group, s.workload = own.group(), own.pod.workload
	s.name = fmt.Sprintf("allow-%s-%s-%s-%06x", shortName(own), word, shortName(peer), sum>>8)

	m.oneSubject = true
	policy, err := write(m, s)
	if err != nil {
		return Result{}, err
	}

	hasAllLabels := func(p *end) bool { return maps.Equal(p.labels, m.allStableLabels(p.pod)) }
	for _, p := range []*end{own, peer} {
		switch {
		case !p.isPod():
		case p.pod.chosen != nil && p.pod.chosen.DoubtKind == warnings.Inseparable:
			m.note("%s: %s", p.pod.workload, p.pod.chosen.Doubt)
		case !hasAllLabels(p) && p.pod.OwnerSelector == nil:
			m.note("the selector %s has only labels that last, so it may match other pods of %s too", p.pod.workload.selector, p.namespace)
		}
	}

	obj, err := k8s.NewObject(policy)
	if err == nil {
		_, err = k8s.Translate(obj, k8s.Options{ClusterName: m.cluster})
	}
	m.result.Objects = []k8s.Object{obj}
	return m.result, err
}

// chooseNarrowSelectors is findWorkloads for the pods of one event.
func (m *maker) chooseNarrowSelectors(one *sighting, around Surroundings) {
	m.narrowSelectors = true
	for dir, e := range one.ends() {
		for _, key := range around.SelectorKeys[dir] {
			if value, has := e.labels[key]; has && !history.IsReleaseKey(key) {
				e.ownerSelector = k8slabels.Merge(e.ownerSelector, k8slabels.Set{key: value})
			}
		}
	}

	all := []sighting{*one}
	ends := []*end{one.from, one.to}
	for _, p := range around.Pods {
		neighbour, err := endOf(p)
		isNear := func(e *end) bool {
			return e.isPod() && e.namespace == neighbour.namespace && e.cluster == neighbour.cluster
		}
		isReplica := func(e *end) bool { return isNear(e) && e.ownerSelector != nil && e.owner == neighbour.owner }
		if err == nil && slices.ContainsFunc(ends, isNear) && !slices.ContainsFunc(ends, isReplica) {
			all = append(all, sighting{flow: flow{from: &neighbour, to: &neighbour}})
		}
	}
	m.findWorkloads(all)
}

// shortName names an end within the name of a policy.
func shortName(e *end) string {
	name := e.name
	if e.isPod() {
		name = nameByLabels(e.labels)
	} else if name == "" {
		name = describe(e)
	}
	return clean(name[:min(len(name), 24)])
}
