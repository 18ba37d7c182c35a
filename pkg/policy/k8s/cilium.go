package k8s

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// cilium translates spec and specs. The section of a rule from specs begins with
// "specs[i]".
func (t *translator) cilium(spec *api.Rule, specs []api.Rule) []*types.Policy {
	var out []*types.Policy
	if spec != nil {
		out = append(out, t.ciliumRule(spec, "spec", ""))
	}
	for i := range specs {
		path := fmt.Sprintf("specs[%d]", i)
		out = append(out, t.ciliumRule(&specs[i], path, path+"."))
	}
	if len(out) == 0 {
		t.fail("", "has neither spec nor specs; give one of them")
	}
	return out
}

func (t *translator) ciliumRule(r *api.Rule, path, section string) *types.Policy {
	p := &types.Policy{Resource: t.object.Resource, Nodes: r.NodeSelector != nil}
	if p.Nodes {
		p.Subject = t.nodeSubject(r, path)
	} else {
		p.Subject = t.ciliumSubject(r.EndpointSelector, path+".endpointSelector")
	}
	in, out := len(r.Ingress)+len(r.IngressDeny), len(r.Egress)+len(r.EgressDeny)
	if in+out == 0 {
		t.fail(path, "has no rule, so it would do nothing; add a rule to ingress, ingressDeny, egress or egressDeny "+
			"(ingress: [{}] turns on default deny for ingress)")
	}
	p.IsolatesIngress = enabled(r.EnableDefaultDeny.Ingress, in > 0)
	p.IsolatesEgress = enabled(r.EnableDefaultDeny.Egress, out > 0)

	for i, e := range r.Ingress {
		t.element(p, ingressPeers(&e.IngressPeers), ciliumPorts{e.ToPorts, e.ICMPs}, path, section, types.SectionIngress, i)
	}
	for i, e := range r.IngressDeny {
		t.element(p, ingressPeers(&e.IngressPeers), ciliumPorts{e.ToPorts, e.ICMPs}, path, section, types.SectionIngressDeny, i)
	}
	for i, e := range r.Egress {
		t.element(p, egressPeers(&e.EgressPeers), ciliumPorts{e.ToPorts, e.ICMPs}, path, section, types.SectionEgress, i)
	}
	for i, e := range r.EgressDeny {
		t.element(p, egressPeers(&e.EgressPeers), ciliumPorts{e.ToPorts, e.ICMPs}, path, section, types.SectionEgressDeny, i)
	}
	t.logged(p, r.Log.Value, path+".log.value")
	return p
}

// logged sets the text that events of the policy's rules show.
func (t *translator) logged(p *types.Policy, value, path string) {
	unprintable := func(r rune) bool { return !unicode.IsGraphic(r) }
	if utf8.RuneCountInString(value) > api.MaxLogValue || strings.ContainsFunc(value, unprintable) {
		t.fail(path, "%q is not allowed; use at most %d printable characters", clip(value), api.MaxLogValue)
	} else if utf8.RuneCountInString(value) < len(value) {
		t.remark(path, "", "the text is not ASCII")
	}
	for i := range p.Rules {
		p.Rules[i].Ref.Log = value
	}
}

func enabled(given *bool, otherwise bool) bool {
	if given != nil {
		return *given
	}
	return otherwise
}

// ciliumPeers holds the peers of an element of either direction; word is "from" or "to".
type ciliumPeers struct {
	word      string
	endpoints []metav1.LabelSelector
	cidr      []string
	cidrSet   []api.CIDRRule
	entities  []string
	nodes     []metav1.LabelSelector
	services  []api.Service
	names     []api.FQDNSelector
}

func ingressPeers(p *api.IngressPeers) ciliumPeers {
	return ciliumPeers{"from", p.FromEndpoints, p.FromCIDR, p.FromCIDRSet, p.FromEntities, p.FromNodes, nil, nil}
}

func egressPeers(p *api.EgressPeers) ciliumPeers {
	return ciliumPeers{"to", p.ToEndpoints, p.ToCIDR, p.ToCIDRSet, p.ToEntities, p.ToNodes, p.ToServices, p.ToFQDNs}
}

// ciliumPorts holds the ports and ICMP types of an element.
type ciliumPorts struct {
	ports []api.PortRule
	icmps []api.ICMPRule
}

// element translates one member of one of the four lists. Without a peer list it matches
// everybody if it has ports, and nobody if it has none.
func (t *translator) element(p *types.Policy, peers ciliumPeers, ports ciliumPorts, path, prefix, section string, index int) {
	path = fmt.Sprintf("%s.%s[%d]", path, section, index)
	r := types.Rule{Ref: t.ref(prefix+section, index, path), Direction: types.Ingress, Verdict: types.Allow}
	if section == types.SectionEgress || section == types.SectionEgressDeny {
		r.Direction = types.Egress
	}
	if section == types.SectionIngressDeny || section == types.SectionEgressDeny {
		r.Verdict = types.Deny
	}
	r.Peers = t.ciliumPeers(peers, r.Verdict, path)
	if t.gateway != "" && slices.Contains(peers.entities, api.EntityIngress) {
		r.Ref.Name = ingressRuleName
	}
	if r.Verdict == types.Deny && peers.names != nil {
		t.fail(path+".toFQDNs", "cannot deny, because a pod can use an address without asking for its name; allow the wanted names in egress")
	}
	switch {
	case len(ports.icmps) == 0:
		r.Ports = t.ciliumPorts(ports.ports, path+".toPorts")
	case len(ports.ports) > 0:
		t.fail(path+".icmps", "cannot be combined with toPorts; write two elements")
	default:
		r.Ports = t.icmps(ports.icmps, path+".icmps")
	}
	if r.Peers == nil && r.Ports == nil {
		r.Peers = []types.Peer{}
	}
	if r.Ports == nil || len(r.Ports) > 0 {
		p.Rules = append(p.Rules, r)
	}
	p.Rules = append(p.Rules, t.l7Rules(r, peers, ports.ports, path)...)
}

// ciliumPeers translates the peers of an element: nil if it has no peer list.
func (t *translator) ciliumPeers(p ciliumPeers, verdict types.Verdict, path string) []types.Peer {
	given, filled := false, ""
	for _, list := range []struct {
		name    string
		given   bool
		members int
	}{
		{p.word + "Endpoints", p.endpoints != nil, len(p.endpoints)},
		{p.word + "CIDR", p.cidr != nil, len(p.cidr)},
		{p.word + "CIDRSet", p.cidrSet != nil, len(p.cidrSet)},
		{p.word + "Entities", p.entities != nil, len(p.entities)},
		{p.word + "Nodes", p.nodes != nil, len(p.nodes)},
		{p.word + "Services", p.services != nil, len(p.services)},
		{p.word + "FQDNs", p.names != nil, len(p.names)},
	} {
		given = given || list.given
		if list.members == 0 {
			continue
		}
		if filled != "" {
			t.fail(path+"."+list.name, "cannot be combined with %s; write two elements", filled)
		}
		filled = list.name
	}
	if !given {
		return nil
	}
	out := make([]types.Peer, 0, len(p.endpoints)+len(p.cidr)+len(p.cidrSet)+len(p.entities))
	for i := range p.endpoints {
		s := t.ciliumEndpoints(&p.endpoints[i], fmt.Sprintf("%s.%sEndpoints[%d]", path, p.word, i))
		out = append(out, types.Peer{Labels: &s})
	}
	for i, c := range p.cidr {
		if b := t.block(c, nil, fmt.Sprintf("%s.%sCIDR[%d]", path, p.word, i), "", false); b != nil {
			out = append(out, types.Peer{CIDR: b})
		}
	}
	for i, c := range p.cidrSet {
		out = append(out, t.cidrRule(&c, verdict, fmt.Sprintf("%s.%sCIDRSet[%d]", path, p.word, i))...)
	}
	for i, e := range p.entities {
		out = append(out, t.entity(e, fmt.Sprintf("%s.%sEntities[%d]", path, p.word, i))...)
	}
	for i := range p.nodes {
		out = append(out, t.nodePeers(&p.nodes[i], fmt.Sprintf("%s.%sNodes[%d]", path, p.word, i))...)
	}
	for _, m := range t.nameMatches(p.names, path+".toFQDNs") {
		out = append(out, m.Peer())
	}
	for i, s := range p.services {
		out = append(out, t.servicePeers(s, fmt.Sprintf("%s.%sServices[%d]", path, p.word, i))...)
	}
	return out
}

// ciliumSubject selects the pods to which the policy applies: those of its namespace, or
// of any namespace for the clusterwide kind. A pod whose labels are not known yet has no
// namespace label and the label reserved:init. Only a selector that asks for this label
// selects it. Otherwise a selector with NotIn or DoesNotExist could allow traffic of a
// pod before its labels are known.
func (t *translator) ciliumSubject(s *metav1.LabelSelector, path string) labels.Selector {
	if s == nil {
		t.fail(path, "is missing; give {} to select every pod in scope")
		return labels.Selector{}
	}
	rs := t.requirements(s, path, ciliumKey)
	ns := t.object.Namespace
	if ns == "" {
		if !demandsReserved(rs) {
			rs = append(rs, inSomeNamespace())
		}
		return labels.NewSelector(rs...)
	}
	for _, key := range []string{labels.KeyPodNamespace, "k8s:" + labels.KeyPodNamespace, "any:" + labels.KeyPodNamespace} {
		v, ok := s.MatchLabels[key]
		if !ok || v == ns {
			continue
		}
		result := "it selects no pod"
		if strings.HasPrefix(key, "k8s:") { // Cilium overwrites only this spelling
			own := s.DeepCopy()
			delete(own.MatchLabels, key)
			rs, result = t.requirements(own, path, ciliumKey), "this label is ignored"
		}
		t.remark(path+".matchLabels["+key+"]", "remove this label, or move the policy to the other namespace",
			"the policy applies only to pods of its own namespace %q, not of %q, so %s", ns, clip(v), result)
	}
	return labels.NewSelector(append(rs, inNamespace(ns))...)
}

// ciliumEndpoints translates a peer selector. A selector that asks for a reserved label
// stays as it is. Any other matches only pods, and only those of the policy's namespace
// unless it names other namespaces.
func (t *translator) ciliumEndpoints(s *metav1.LabelSelector, path string) labels.Selector {
	rs := t.requirements(s, path, ciliumKey)
	if demandsReserved(rs) {
		return labels.NewSelector(rs...)
	}
	if t.object.Namespace == "" || setsNamespace(rs) {
		rs = append(rs, inSomeNamespace())
	} else {
		rs = append(rs, inNamespace(t.object.Namespace))
	}
	return labels.NewSelector(t.inCluster(rs)...)
}

// clusterNames are the reserved labels of all members of the cluster that are not pods.
var clusterNames = []string{
	labels.NameHost, labels.NameRemoteNode, labels.NameInit, labels.NameIngress,
	labels.NameHealth, labels.NameUnmanaged, labels.NameKubeAPIServer,
}

// entity translates the name of an entity to the peers it stands for.
func (t *translator) entity(name, path string) []types.Peer {
	switch name {
	case api.EntityAll:
		return []types.Peer{{Entity: types.EntityAll}}
	case api.EntityNone:
		return nil
	case api.EntityWorld:
		return reservedPeers(labels.NameWorld, labels.NameWorldIPv4, labels.NameWorldIPv6)
	case api.EntityIngress:
		return t.gatewayPeers(path)
	case api.EntityCluster:
		pods := labels.NewSelector(t.inCluster([]labels.Requirement{inSomeNamespace()})...)
		return append(reservedPeers(clusterNames...), types.Peer{Labels: &pods})
	case api.EntityClusterMesh: // the nodes of peers are outside addresses
		return append(reservedPeers(clusterNames...), types.Peer{Labels: new(labels.NewSelector(inSomeNamespace()))})
	}
	if slices.Contains(api.Entities(), name) {
		return reservedPeers(name)
	}
	if near := nearest(name, api.Entities()); near != "" {
		t.fail(path, "%q is not an entity; did you mean %s?", clip(name), near)
	} else {
		t.fail(path, "%q is not an entity; use one of %s", clip(name), strings.Join(api.Entities(), ", "))
	}
	return nil
}

func reservedPeers(names ...string) []types.Peer {
	out := make([]types.Peer, len(names))
	for i, n := range names {
		s := labels.NewSelector(labels.Requirement{Source: labels.SourceReserved, Key: n, Operator: labels.Exists})
		out[i] = types.Peer{Labels: &s}
	}
	return out
}

// ciliumPorts translates the members of toPorts that have no L7 rules. If toPorts is missing
// or empty, the result is nil, which means every port.
func (t *translator) ciliumPorts(rules []api.PortRule, path string) []types.Port {
	if len(rules) == 0 {
		return nil
	}
	out := []types.Port{}
	for i, r := range rules {
		at := fmt.Sprintf("%s[%d].ports", path, i)
		if !t.listed(len(r.Ports), api.MaxPorts, at, "ports", "toPorts", "port") || hasL7(r) {
			continue
		}
		if r.Rules != nil && (r.Rules.HTTP != nil || r.Rules.DNS != nil) {
			t.remark(element(path, i)+".rules", "list the allowed requests, or remove rules", "an empty list of requests matches all traffic on the ports")
		}
		for j, p := range r.Ports {
			out = append(out, t.ciliumPort(p, fmt.Sprintf("%s[%d]", at, j))...)
		}
	}
	return out
}

// listed checks how many elements a member of toPorts or icmps has. It returns false if
// there are too many to read.
func (t *translator) listed(n, limit int, path, what, field, every string) bool {
	switch {
	case n == 0:
		t.remark(path, fmt.Sprintf("list %s, or leave %s out for every %s", what, field, every), "a member of %s without %s matches nothing", field, what)
	case n > limit:
		t.fail(path, "has %d members, but at most %d are allowed; split it into several members of %s", n, limit, field)
	}
	return n <= limit
}

// portNumber reads a number as Cilium does, where a leading 0 means octal. It also takes the
// decimal forms that Cilium refuses, such as "+80", because stored policies may have them.
func (t *translator) portNumber(text, path string) (int64, error) {
	const fix = "write the port as a plain decimal number"
	if n, err := strconv.ParseUint(text, 0, 16); err == nil && !strings.ContainsFunc(text, unicode.IsLetter) { // 0x10 is a name
		if strconv.FormatUint(n, 10) != text {
			t.remark(path, fix, "%q is port %d, as in Cilium, where a leading 0 means octal", clip(text), n)
		}
		return int64(n), nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err == nil {
		t.remark(path, fix, "%q is port %d, but Cilium refuses this spelling", clip(text), n)
	}
	return n, err
}

// ciliumPort translates a port; protocol ANY is three ports.
func (t *translator) ciliumPort(p api.PortProtocol, path string) []types.Port {
	port := types.Port{}
	n, err := t.portNumber(p.Port, path+".port")
	switch {
	case p.Port == "":
		t.fail(path+".port", `is missing; give a number, a port's name, or "0" for every port`)
	case err != nil:
		if port.Name = t.portName(strings.ToLower(p.Port), path+".port"); port.Name != p.Port {
			t.remark(path+".port", "", "the name counts in lower case")
		}
		if p.EndPort != 0 {
			t.fail(path+".endPort", "is %d, but port is the name %q; give a number as port", p.EndPort, clip(p.Port))
		}
	case n == 0 && p.EndPort == 0:
	case n == 0:
		t.remark(path+".port", "", "the range begins at the lowest port")
		if p.EndPort != math.MaxUint16 {
			port.Port, port.End = t.portRange(1, &p.EndPort, path)
		}
	case p.EndPort > 0 && int64(p.EndPort) < n:
		t.remark(path+".endPort", "give the lower number as port", "endPort %d is below the port, so only port %d matches", p.EndPort, n)
		fallthrough
	case p.EndPort == 0:
		port.Port, _ = t.portRange(n, nil, path)
	default:
		port.Port, port.End = t.portRange(n, &p.EndPort, path)
	}
	var protos []wtypes.Proto
	switch p.Protocol {
	case "", "ANY":
		protos = []wtypes.Proto{wtypes.ProtoTCP, wtypes.ProtoUDP, wtypes.ProtoSCTP}
	case "ICMP", "ICMPv6":
		t.fail(path+".protocol", "%s has types, not ports; list the types in icmps", p.Protocol)
	case "VRRP", "IGMP":
		t.fail(path+".protocol", "%s is not supported yet; leave out toPorts to allow every protocol", p.Protocol)
	default:
		protos = []wtypes.Proto{t.protocol(p.Protocol, path+".protocol")}
	}
	out := make([]types.Port, len(protos))
	for i, proto := range protos {
		out[i] = port
		out[i].Proto = proto
	}
	return out
}
