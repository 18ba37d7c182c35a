package suggest

import (
	"slices"

	"github.com/weirnet/weir/internal/offline/warnings"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// The name servers of a cluster, CoreDNS too, are the pods with this label.
const (
	dnsNamespace = "kube-system"
	dnsKey       = "k8s-app"
	dnsValue     = "kube-dns"
)

var dnsPorts = []port{{wtypes.ProtoTCP, 53, 0}, {wtypes.ProtoUDP, 53, 0}}

func (g group) servesDNS() bool { return g.namespace == dnsNamespace && g.labels[dnsKey] == dnsValue }

// isUsualDNS reports whether the rule for nameServers allows all backends of a Service.
func (m *maker) isUsualDNS(service string) bool {
	selector := m.inventory.ServiceSelector(service)
	return selector[dnsKey] == dnsValue || (selector == nil && service == dnsNamespace+"/kube-dns")
}

// coveredByDNS reports whether the rules of withDNS allow a flow.
func (m *maker) coveredByDNS(f flow) bool {
	return m.opts.DNS && f.from.isPod() && f.from.cluster == m.cluster && f.to.cluster == m.cluster &&
		f.to.group().servesDNS() && slices.Contains(dnsPorts, f.port)
}

// withDNS adds the rules that let every pod ask the cluster's name servers. A recording
// rarely has all of these flows: answers are cached, and TCP is used only for large ones.
func (m *maker) withDNS(s subject, in, out []rule) ([]rule, []rule) {
	if !m.opts.DNS {
		return in, out
	}
	if s.judged[types.Ingress] && s.servesDNS() {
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

func (m *maker) nameServers() end {
	return end{namespace: dnsNamespace, cluster: m.cluster}.withLabels(map[string]string{dnsKey: dnsValue})
}

// dnsRule lets a subject ask the cluster's name servers.
func (m *maker) dnsRule(s subject) rule {
	m.ruleNote(dnsNote)
	r := rule{peers: []end{m.nameServers()}, ports: dnsPorts, comment: "the cluster's DNS, recorded or not"}
	if s.usesNames() {
		all := requests{string(types.AnyName): true}
		r.requests = map[port]requests{dnsPorts[0]: all, dnsPorts[1]: all}
		r.comment = "the cluster's DNS, through the proxy, because toFQDNs needs the answers"
	}
	return r
}
