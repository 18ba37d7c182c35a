package suggest

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Options say how policies are written.
type Options struct {
	// Kind is the kind of all policies: NetworkPolicy or CiliumNetworkPolicy.
	// Empty: NetworkPolicy, unless it cannot say what the other can.
	Kind string
	// MaxAddresses is the most addresses outside that pods are allowed one by
	// one on the same ports; where there are more, all outside is. 0: 32.
	MaxAddresses int
	// Selectors leave out labels.ReleaseKeys and their like, the names of Jobs and the keys IgnoreLabels,
	// except the keys KeepLabels.
	IgnoreLabels, KeepLabels []string
	// DNS allows all pods to ask the name servers of the cluster, recorded or not.
	DNS bool
	// Namespace is the only one that gets policies; empty: all do.
	Namespace string
	// Layout says how rules are divided into policies.
	Layout proposal.Layout

	isTrial bool // the record is only a part, so it may lack what the Layout names
}

// Result is a suggestion.
type Result struct {
	Objects  []k8s.Object
	Notes    []string // what is allowed more widely than it was recorded, and what was left out
	Warnings []string // what the policies may cut, and what they allow far too widely
	// Proposal has the Objects with their workloads and comments.
	Proposal proposal.Proposal
}

// FromEvents suggests policies for the pods that the events judge.
// cluster has what the cluster declares, and may be nil.
func FromEvents(events []*traffic.Series, cluster *inventory.Inventory, o Options) (Result, error) {
	m, err := newMaker(o, cluster)
	if err != nil {
		return Result{}, err
	}
	sightings, err := m.readEvents(events)
	if err != nil {
		return Result{}, fmt.Errorf("reading flows: %w", err)
	}
	return m.suggest(sightings)
}

func newMaker(o Options, cluster *inventory.Inventory) (*maker, error) {
	if !slices.Contains([]string{"", k8s.KindNetworkPolicy, api.KindNamespaced}, o.Kind) {
		return nil, fmt.Errorf("kind %q cannot be suggested; give %s or %s", o.Kind, k8s.KindNetworkPolicy, api.KindNamespaced)
	}
	if o.Layout.Shared && o.Kind == k8s.KindNetworkPolicy {
		return nil, fmt.Errorf("shared rules need a policy that isolates no pod, which no %s is; leave out --kind or --shared", o.Kind)
	}
	o.MaxAddresses = cmp.Or(o.MaxAddresses, 32)
	r := &recorded{flows: map[side][]flow{}, judged: map[string]map[types.Direction]bool{}, groups: map[string]*workload{},
		requests: map[leg]requests{}, answers: map[string]map[netip.Addr]map[string]bool{}}
	return &maker{
		recorded:        r,
		opts:            o,
		noted:           map[string]bool{},
		inventory:       cluster,
		byNamespace:     map[string][]*workload{},
		backends:        map[string][]backend{},
		scrapes:         map[scrape]flow{},
		inDirectory:     map[types.Resource]bool{},
		inCluster:       map[string]k8s.Object{},
		suggestedBefore: map[string][]k8s.Object{},
		usersPolicies:   map[string][]*types.Policy{},
		usersIndex:      map[string]*types.SubjectIndex{},
		ignoredBefore:   map[string][]string{},
		ephemeral:       map[portUse][]port{},
		routed:          map[*workload][]string{},
		coarse:          newCoarseRun(),
		trust:           trustChoice{inNamespace: map[string]trustedClients{}},
		invalidIn:       map[string]bool{},
		nsGroups: namespaceGroups{
			byName:   map[string]pernamespace.Group{},
			ofMember: map[string]string{},
			labels:   map[string]map[string]string{},
			pods:     map[string][]map[string]string{},
		},
	}, nil
}

func (m *maker) suggest(sightings []sighting) (Result, error) {
	m.cluster = clusterOf(sightings)
	m.readExisting()
	if err := m.groupNamespaces(sightings); err != nil {
		return Result{}, err
	}
	if err := m.findLevels(); err != nil {
		return Result{}, err
	}
	if err := m.readPlatformChoices(); err != nil {
		return Result{}, err
	}
	m.findWorkloads(sightings)
	m.findBackends()
	if err := cmp.Or(m.chooseTrusted(), m.chooseOpenings(sightings)); err != nil {
		return Result{}, err
	}
	if err := m.keepEarlier(sightings); err != nil {
		return Result{}, err
	}
	m.findEphemeralPorts(sightings, func(s *sighting) bool { return s.passed })
	m.take(sightings)
	if m.opts.DNS {
		m.findNameServers(sightings)
	}
	m.addRoutes(sightings)
	m.keepIsolation()
	if m.opts.Layout.Shared {
		m.findScrapes()
	}

	r := m.recorded
	for _, id := range slices.Sorted(maps.Keys(r.groups)) {
		if w := r.groups[id]; m.covers(w.namespace) {
			m.byNamespace[w.namespace] = append(m.byNamespace[w.namespace], w)
		}
	}
	for namespace := range m.coarse.unselectable {
		if m.byNamespace[namespace] == nil && m.covers(namespace) && m.isCoarse(namespace) {
			m.byNamespace[namespace] = []*workload{}
		}
	}
	m.updateKeptTrust()
	for _, namespace := range slices.Sorted(maps.Keys(m.byNamespace)) {
		if m.isDeleted(namespace) {
			m.note("the record has namespaces that no longer exist, and they get no policies")
		} else if err := m.policiesOfNamespace(namespace); err != nil {
			return Result{}, err
		}
	}
	if err := m.checkOpenings(); err != nil {
		return Result{}, err
	}

	m.addKept()
	m.warnOfUsedSelectors()
	m.noteUnremembered()
	m.result.Proposal.Closes = m.listClosed()
	m.result.Proposal.Open = slices.Concat(m.listOpenInCoarse(), m.listOpen())
	m.proposeFlags(sightings)
	if err := m.finishGroups(); err != nil {
		return Result{}, err
	}

	slices.Sort(m.result.Notes) // the order of the input changes nothing
	slices.Sort(m.result.Proposal.Notes)
	slices.Sort(m.result.Warnings)
	if r.audited > 0 {
		m.note("connections that passed only because of audit mode are allowed, unless the other end denied them (%s)", spell.Count(r.audited, "event"))
	}
	if r.upgraded > 0 {
		m.note("requests after an upgrade, such as Java's to h2c, have no flows; unless these were WebSockets, record again under the rule {path: /.*} (%s)", spell.Count(r.upgraded, "upgrade"))
	}
	if r.skipped > 0 {
		m.note("events without a verdict, or with port 0, which no policy can name, are ignored (%s)", spell.Count(r.skipped, "event"))
	}
	return m.result, nil
}

// maker makes the policies.
type maker struct {
	*recorded
	opts   Options
	result Result
	noted  map[string]bool // notes and warnings

	inventory   *inventory.Inventory
	nsGroups    namespaceGroups
	byNamespace map[string][]*workload // those that may get policies
	backends    map[string][]backend   // by Service
	scrapes     map[scrape]flow        // that the shared policies allow
	otherDNS    []nameServer           // besides the pods kube-dns
	coarse      *coarseRun
	trust       trustChoice
	openings    []*opening

	inDirectory map[types.Resource]bool
	inCluster   map[string]k8s.Object // by ID

	// The policies that exist, by namespace.
	suggestedBefore map[string][]k8s.Object
	usersPolicies   map[string][]*types.Policy
	usersIndex      map[string]*types.SubjectIndex // of usersPolicies with the cluster-wide ones, made by policiesOf
	invalidIn       map[string]bool                // one of the user's cannot be translated
	growth          *growth                        // nil unless earlier suggestions are kept, or a namespace is coarse
	ignoredBefore   map[string][]string            // label keys; see ignoredLabels

	ephemeral        map[portUse][]port     // of the record
	ephemeralClauses []clauses.Clause       // of the existing policies, unless this run replaces
	routed           map[*workload][]string // the Services that addRoutes has opened, by controller

	taken names // in the namespace whose policies are being written

	// Of the policy that is being written.
	comments  [2][]string
	portNotes []string // for its next rule

	oneSubject      bool // the result has one policy, so its notes need not name it
	narrowSelectors bool // see inventory.SelectorOptions
}

var directions = []types.Direction{types.Ingress, types.Egress}

// once adds a text to a list, unless it was said before.
func (m *maker) once(list *[]string, text string) (added bool) {
	if m.noted[text] {
		return false
	}
	m.noted[text] = true
	*list = append(*list, text)
	return true
}

// note adds a note that belongs to no rule.
func (m *maker) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); m.once(&m.result.Notes, text) {
		m.result.Proposal.Notes = append(m.result.Proposal.Notes, text)
	}
}

// ruleNote adds a note that the caller puts beside its rule, and returns it.
func (m *maker) ruleNote(format string, args ...any) string {
	text := fmt.Sprintf(format, args...)
	m.once(&m.result.Notes, text)
	return text
}

// portNote adds a note for the rule that is being written.
func (m *maker) portNote(format string, args ...any) {
	m.noteBesideRule(m.ruleNote(format, args...))
}

// subjectNote is like portNote, but names the policy first.
func (m *maker) subjectNote(s subject, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	named := s.namespace + "/" + s.name + ": " + text
	if !m.oneSubject {
		text = named
	}
	m.once(&m.result.Notes, text)
	m.noteBesideRule(named)
}

func (m *maker) noteBesideRule(text string) {
	if !slices.Contains(m.portNotes, text) {
		m.portNotes = append(m.portNotes, text)
	}
}

// rule is peers with the ports that all of them may use; no ports is every port.
type rule struct {
	peers    []end
	everyPod bool     // all pods of the cluster are peers
	world    []string // families of addresses outside that are allowed as a whole
	widened  []end    // the peers for which those stand
	ports    []port
	requests map[port]requests // of those ports that the proxy saw
	comment  string            // if the peers do not tell it
}

func (m *maker) policiesOfNamespace(namespace string) error {
	if m.isCoarse(namespace) {
		return m.coarsePolicies(namespace)
	}
	if m.isBesideGrouping(namespace) {
		return m.allowCallsOfGroups(namespace)
	}

	if err := m.growDNS(namespace); err != nil {
		return err
	}
	tightened := m.tightenedPolicy(namespace)

	var subjects []*subject
	for _, w := range m.byNamespace[namespace] {
		s := &subject{group: w.group, workload: w, judged: m.judged[w.id]}
		if tightened != nil && w.hasPodIn(tightened.pods) {
			s.judged = map[types.Direction]bool{types.Ingress: true, types.Egress: s.judged[types.Egress]}
		}
		if m.deniesByDefault(namespace) {
			s.judged = map[types.Direction]bool{types.Ingress: true, types.Egress: true}
		}
		if s.judged[types.Ingress] {
			s.ingress = m.proxied(m.flows[side{w.id, types.Ingress}], types.Ingress)
			s.ingress = m.withKeptCalls(s.ingress, w, types.Ingress)
		}
		if s.judged[types.Egress] {
			s.egress = m.withoutCoveredNames(*s, m.proxied(m.flows[side{w.id, types.Egress}], types.Egress))
			s.egress = m.withKeptCalls(s.egress, w, types.Egress)
		}
		s.declared = m.declaredFlows(*s)
		m.leaveNodesTo(tightened, s)

		if m.judged[w.id] != nil || len(s.ingress)+len(s.egress)+len(s.declared) > 0 {
			subjects = append(subjects, s)
		}
	}

	m.nameSubjects(namespace, subjects)
	for _, s := range subjects {
		write := m.policy
		if m.growth.hasOwnPolicy(s.workload) {
			write = m.growWorkload
		}
		if err := write(*s); err != nil {
			return err
		}
	}

	if err := m.addTightened(tightened); err != nil {
		return err
	}
	if m.opts.Layout.Shared && (len(subjects) > 0 || m.deniesByDefault(namespace)) {
		if err := m.sharedPolicy(namespace); err != nil {
			return err
		}
	}
	if m.deniesByDefault(namespace) {
		m.warnOfUnrecorded(namespace)
	}
	if m.opts.Layout.DefaultDeny {
		return m.defaultDenyPolicy(namespace)
	}
	return nil
}

// policy makes the policy of one workload.
func (m *maker) policy(s subject) error {
	m.warnIfGone(s.workload)
	if len(s.ingress)+len(s.egress) == 0 && m.judged[s.workload.id] != nil {
		m.warnOf(s.workload, warnings.NothingAllowed, "", "the policy %s/%s allows nothing that was recorded, because the connections of its pods "+
			"were denied or came from their node; if they need more, record again in audit mode, "+
			"or run weir policy learn --live WORKLOAD --into DIR", s.namespace, s.name)
	}
	s.ingress, s.egress = slices.DeleteFunc(s.ingress, m.coveredByDNS), slices.DeleteFunc(s.egress, m.coveredByDNS)
	s.ingress, s.egress = m.withEphemeralRanges(s.ingress), m.withEphemeralRanges(s.egress)

	kind := cmp.Or(m.opts.Kind, s.kindBefore())
	if kind == "" && (m.opts.Layout.Files || m.opts.Layout.Shared || m.nsGroups.isGroup(s.namespace)) {
		kind = api.KindNamespaced
	}

	// A NetworkPolicy keeps all its rules, because another plugin may enforce it.
	var in, out []rule
	if kind != api.KindNamespaced {
		in, out = m.withDNS(s, m.rules(s, types.Ingress), m.rules(s, types.Egress))
		if m.opts.Kind != "" || (!m.needsCilium(in) && !m.needsCilium(out)) {
			if s.declared != nil {
				in = append(in, forEverybody(s.declared))
			}
			return m.add(s, m.networkPolicy(s, in, out))
		}
	}

	if kind == api.KindNamespaced || s.declared != nil || m.opts.Layout.Shared {
		s.ingress = append(s.ingress, s.declared...)
		s.sharesDNS = m.opts.Layout.Shared
		m.withoutScrapes(&s)
		in, out = m.withDNS(s, m.rules(s, types.Ingress), m.rules(s, types.Egress))
	}
	p := m.ciliumPolicy(s, in, out)
	p.Spec.IngressDeny = m.denyOutside(s)
	return m.add(s, p)
}

// add takes the policy that was just written into the result.
func (m *maker) add(s subject, policy any) error {
	obj, err := k8s.NewObject(policy)
	if err != nil {
		return fmt.Errorf("suggesting a policy for %s: %w", s.name, err)
	}
	if _, err := k8s.Translate(obj, k8s.Options{ClusterName: m.cluster}); err != nil {
		return fmt.Errorf("the policy made from the flows is not valid: %w", err)
	}

	p := &m.result.Proposal
	m.result.Objects = append(m.result.Objects, obj)
	p.Policies = append(p.Policies, proposal.Policy{Object: obj, Owners: s.workload.owners(), Comments: m.comments})
	m.comments = [2][]string{}

	// The new policy supersedes the earlier ones of its pods, also one whose kind cannot express the new rules.
	for _, earlier := range s.before {
		switch {
		case earlier.ID() == obj.ID():
		case m.isNeededByEngine(earlier, obj.Resource, s.workload):
			m.note("%s stays, because a plugin that enforces NetworkPolicies needs its rules beside your own NetworkPolicy", earlier)
		default:
			p.Superseded = append(p.Superseded, earlier)
		}
	}
	return nil
}

// subject is the pods that a policy is for.
type subject struct {
	group
	workload        *workload
	name            string
	before          []types.Resource // earlier suggestions for its pods
	judged          map[types.Direction]bool
	ingress, egress []flow
	declared        []flow // at ingress
	sharesDNS       bool   // the shared policy allows its queries
}

// rules joins the flows of a direction: peers with the same ports are one rule.
func (m *maker) rules(s subject, dir types.Direction) []rule {
	flows := s.egress
	if dir == types.Ingress {
		flows = s.ingress
	}
	peers := map[string]*peerPorts{}
	for _, f := range flows {
		peer := f.to
		if dir == types.Ingress {
			peer = f.from
		}
		key := m.peerKey(peer)
		if peers[key] == nil {
			peers[key] = &peerPorts{peer: *peer, requests: map[port]requests{}}
			m.noteIfGroup(s, dir, peer)
			m.coarse.selected[s.workload], m.coarse.selected[peer.workload()] = true, true
		}
		if m.unsayable(f.port) {
			f.seen = f.seen.withNote(m.ruleNote("%s of %s/%s with %s: %s has no ports, so every port is allowed", dir, s.namespace, s.name, describe(peer), f.port.proto))
		}
		peers[key].add(f)
	}
	byPorts := map[string]*rule{}
	for _, key := range slices.Sorted(maps.Keys(peers)) {
		p := peers[key]
		p.completeDNS()
		m.spanRandomPorts(s, dir, p)
		list := p.merged()
		if slices.ContainsFunc(list, func(p port) bool { return m.unsayable(p) }) {
			list = nil
		}
		maps.DeleteFunc(p.requests, func(_ port, seen requests) bool { return seen == nil })
		id := ruleKey(list, p.requests)
		if byPorts[id] == nil {
			byPorts[id] = &rule{ports: list, requests: p.requests}
		}
		byPorts[id].peers = append(byPorts[id].peers, p.peer)
	}
	var out []rule
	for _, id := range slices.Sorted(maps.Keys(byPorts)) {
		out = append(out, m.widen(*byPorts[id], s, dir))
	}
	return out
}

// ruleKey is equal for peers that share a rule, and orders the rules.
func ruleKey(ports []port, seen map[port]requests) string {
	key := []byte("[")
	for _, p := range ports {
		key = fmt.Appendf(key, "{%d %d %d} ", p.proto, p.number, p.last)
	}
	key = append(bytes.TrimSpace(key), ']')
	if len(seen) > 0 {
		key = fmt.Append(key, seen)
	}
	return string(key)
}

// widen allows the whole outside where single addresses are too many.
func (m *maker) widen(r rule, s subject, dir types.Direction) rule {
	for _, is4 := range []bool{true, false} {
		this := func(e end) bool { return e.outside() && e.addr.Is4() == is4 }
		n := 0
		for _, p := range r.peers {
			if this(p) {
				n++
			}
			if this(p) && p.prefix.Bits() == 0 {
				n += m.opts.MaxAddresses
			}
		}
		if n <= m.opts.MaxAddresses {
			continue
		}
		family := labels.NameWorldIPv4
		if !is4 {
			family = labels.NameWorldIPv6
		}
		r.world = append(r.world, family)
		m.ruleNote("%s of %s/%s: %d addresses outside the cluster are too many to list, so all of %s is allowed", dir, s.namespace, s.name, n, family)
		all := end{entity: family}
		for _, p := range r.peers {
			if this(p) {
				all.seen = all.seen.with(p.seen)
			}
		}
		all.seen = all.seen.withNote("the addresses are too many to list")
		r.widened = append(r.widened, all)
		r.peers = slices.DeleteFunc(r.peers, this)
	}
	return r
}

// peerKey is equal for ends that one peer of a policy stands for.
func (m *maker) peerKey(e *end) string {
	switch {
	case e.isPod():
		return "pod " + e.id + " " + e.cluster
	case e.name != "":
		return "name " + e.name
	case e.entity != "" && m.opts.Kind != k8s.KindNetworkPolicy:
		return "entity " + e.entity
	case e.prefix.IsValid():
		return "addresses " + e.block()
	}
	return "address " + e.addr.String()
}

// unsayable reports whether no policy of the kind can allow such packets alone.
func (m *maker) unsayable(p port) bool {
	return !p.proto.HasPorts() && (!p.proto.IsICMP() || m.opts.Kind == k8s.KindNetworkPolicy)
}

// needsCilium reports whether a NetworkPolicy could only say a rule more widely.
func (m *maker) needsCilium(rules []rule) bool {
	for _, r := range rules {
		if len(r.world)+len(r.requests) > 0 || slices.ContainsFunc(r.ports, func(p port) bool { return p.proto.IsICMP() }) {
			return true
		}
		for _, p := range r.peers {
			if p.entity != "" || p.name != "" || p.isPod() && p.cluster != m.cluster {
				return true
			}
		}
	}
	return false
}

func describe(e *end) string {
	switch {
	case e.isPod():
		parts := []string{}
		for _, k := range slices.Sorted(maps.Keys(e.labels)) {
			parts = append(parts, k+"="+e.labels[k])
		}
		return "pods " + strings.Join(parts, ",") + " of " + e.namespace
	case e.entity != "":
		return e.entity
	}
	return e.addr.String()
}
