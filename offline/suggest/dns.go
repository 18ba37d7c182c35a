package suggest

import (
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// The usual name servers of a cluster, CoreDNS too, are the pods with this label.
const (
	dnsNamespace = "kube-system"
	dnsKey       = "k8s-app"
	dnsValue     = "kube-dns"
)

var dnsPorts = []port{{wtypes.ProtoTCP, 53, 0}, {wtypes.ProtoUDP, 53, 0}}

// nameServer is a peer of the rule for the cluster's DNS that the record has shown.
type nameServer struct {
	end
	name string
}

// findNameServers sets m.otherDNS. The sightings must have their selectors.
func (m *maker) findNameServers(sightings []sighting) {
	var queries []*history.Row
	asked := map[*history.Row]*end{}
	for i := range sightings {
		s := &sightings[i]
		if !s.passed || !s.port.isDNS() || s.to.unselectable {
			continue
		}
		if c := s.connection(); c != nil && inventory.IsQuery(&c.Row) {
			queries = append(queries, &c.Row)
			asked[&c.Row] = s.to
		}
	}

	for _, server := range inventory.FindNameServers(queries, m.inventory) {
		for _, e := range peersFor(server, asked[server.Query]) {
			if !m.isOtherDNS(&e) {
				m.otherDNS = append(m.otherDNS, nameServer{e, server.Name})
			}
		}
	}

	isUsual := func(q *history.Row) bool { return inventory.IsUsualNameServer(q, m.inventory) }
	if m.otherDNS == nil && !slices.ContainsFunc(queries, isUsual) {
		m.warnOfUnsharedServers(queries)
	}
}

// peersFor returns the peers of a rule for a server. asked is the end that its query went to.
func peersFor(server inventory.NameServer, asked *end) (peers []end) {
	switch {
	case server.Addr.IsValid():
		return []end{{addr: server.Addr}}
	case server.Entities == nil:
		return []end{*asked}
	}

	for _, entity := range server.Entities {
		peers = append(peers, end{entity: entity, addr: asked.addr}) // a NetworkPolicy needs the address
	}
	return peers
}

// warnOfUnsharedServers is for a record in which no pod asks a server that the rule for the cluster's DNS allows.
func (m *maker) warnOfUnsharedServers(queries []*history.Row) {
	servers := map[string]bool{}
	for _, q := range queries {
		_, server := q.Names()
		servers[server] = true
	}

	if len(servers) > 0 {
		m.warn(warnings.UnsharedDNS, "", "no recorded query went to the cluster's DNS, and only the workloads that asked %s may do so; "+
			"if that is the name server of all pods, allow its port 53 for the others too", some(slices.Sorted(maps.Keys(servers)), 3))
	}
}

func (m *maker) isOtherDNS(e *end) bool {
	return slices.ContainsFunc(m.otherDNS, func(s nameServer) bool { return m.peerKey(&s.end) == m.peerKey(e) })
}

func (g group) isKubeDNS() bool { return g.namespace == dnsNamespace && g.labels[dnsKey] == dnsValue }

func (m *maker) servesDNS(s subject) bool {
	return s.isKubeDNS() || slices.ContainsFunc(m.otherDNS, func(server nameServer) bool { return server.workload() == s.workload })
}

// isUsualDNS reports whether the rule for kubeDNS allows all backends of a Service.
func (m *maker) isUsualDNS(service string) bool {
	selector := m.inventory.ServiceSelector(service)
	return selector[dnsKey] == dnsValue || (selector == nil && service == dnsNamespace+"/kube-dns")
}

// coveredByDNS reports whether the rules of withDNS allow a flow.
func (m *maker) coveredByDNS(f flow) bool {
	if !m.opts.DNS || !f.port.isDNS() || !f.from.isPod() || f.from.cluster != m.cluster {
		return false
	}
	return (f.to.cluster == m.cluster && f.to.group().isKubeDNS()) || m.isOtherDNS(f.to)
}

// withDNS adds the rules that let every pod ask the cluster's name servers. A recording
// rarely has all of these flows: answers are cached, and TCP is used only for large ones.
func (m *maker) withDNS(s subject, in, out []rule) ([]rule, []rule) {
	if !m.opts.DNS {
		return in, out
	}
	if s.judged[types.Ingress] && m.servesDNS(s) {
		m.ruleNote(dnsNote)
		in = append(in, rule{everyPod: true, ports: dnsPorts, comment: "DNS for all pods, recorded or not"})
	}
	if s.judged[types.Egress] && (!s.sharesDNS || s.usesNames()) {
		out = append(out, m.dnsRule(s))
		m.warnOfLimitedLookups(s.workload)
	}
	return in, out
}

// warnOfLimitedLookups names a policy of the user whose list of names has no effect beside the suggested DNS rule.
func (m *maker) warnOfLimitedLookups(w *workload) {
	var limiting *types.Policy
	for _, p := range m.policiesOf(w) {
		for _, r := range p.Rules {
			if r.L7 == nil || len(r.L7.DNS) == 0 {
				continue
			}
			if slices.Contains(r.L7.DNS, types.AnyName) {
				return
			}
			limiting = p
		}
	}

	if limiting != nil {
		m.warnOf(w, warnings.AnyLookup, limiting.Resource.String(),
			"%s gets a rule for all DNS names, although %s allows only some; remove that rule to keep the limit", w, limiting.Resource)
	}
}

const dnsNote = "DNS with the pods " + dnsKey + "=" + dnsValue + " of " + dnsNamespace + " is allowed, whether it was recorded or not"

func (s subject) usesNames() bool {
	return slices.ContainsFunc(s.egress, func(f flow) bool { return f.to.name != "" })
}

func (m *maker) kubeDNS() end {
	return end{namespace: dnsNamespace, cluster: m.cluster}.withLabels(map[string]string{dnsKey: dnsValue})
}

// nameServers returns the peers of a rule for the cluster's DNS, and names those that the record has shown.
func (m *maker) nameServers() []end {
	peers := []end{m.kubeDNS()}
	for _, server := range m.otherDNS {
		m.noteNameServer(server)
		peers = append(peers, server.end)
	}
	return peers
}

func (m *maker) noteNameServer(server nameServer) {
	m.note("recorded pods ask %s for names, so the rules for the cluster's DNS allow its port 53 too", server.name)
}

const dnsComment = "the cluster's DNS, recorded or not"

// dnsRule lets a subject ask the cluster's name servers.
func (m *maker) dnsRule(s subject) rule {
	m.ruleNote(dnsNote)
	r := rule{peers: m.nameServers(), ports: dnsPorts, comment: dnsComment}
	if s.usesNames() {
		all := requests{string(types.AnyName): true}
		r.requests = map[port]requests{dnsPorts[0]: all, dnsPorts[1]: all}
		r.comment = "the cluster's DNS, through the proxy, because toFQDNs needs the answers"
	}
	return r
}
