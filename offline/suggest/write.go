package suggest

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	k8slabels "k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

func (s subject) meta() metav1.ObjectMeta {
	annotations := declaredAnnotation(s.declared)
	if s.workload.ignored != nil {
		annotations = k8slabels.Merge(annotations, k8slabels.Set{proposal.IgnoredLabels: strings.Join(s.workload.ignored, ",")})
	}
	return metav1.ObjectMeta{Name: s.name, Namespace: s.namespace, Annotations: annotations}
}

// peerSelector selects the pods of an end in their namespace.
func peerSelector(e end) metav1.LabelSelector {
	if e.pod == nil {
		return inventory.Selector{Labels: e.labels}.LabelSelector()
	}
	return e.pod.workload.selector.LabelSelector()
}

// comment notes the comment of the rule that was just written. The notes on its ports stand only beside the first that has them.
func (m *maker) comment(r rule, peers []end, dir types.Direction) {
	m.comments[dir] = append(m.comments[dir], strings.Join(append([]string{r.commentOn(peers, dir)}, m.portNotes...), "\n"))
	m.portNotes = nil
}

func (m *maker) networkPolicy(s subject, in, out []rule) *networkingv1.NetworkPolicy {
	p := &networkingv1.NetworkPolicy{
		TypeMeta:   metav1.TypeMeta{APIVersion: "networking.k8s.io/v1", Kind: k8s.KindNetworkPolicy},
		ObjectMeta: s.meta(),
		Spec:       networkingv1.NetworkPolicySpec{PodSelector: s.workload.selector.LabelSelector()},
	}
	if s.judged[types.Ingress] {
		p.Spec.PolicyTypes = append(p.Spec.PolicyTypes, networkingv1.PolicyTypeIngress)
	}
	if s.judged[types.Egress] {
		p.Spec.PolicyTypes = append(p.Spec.PolicyTypes, networkingv1.PolicyTypeEgress)
	}
	for _, r := range in {
		p.Spec.Ingress = append(p.Spec.Ingress, networkingv1.NetworkPolicyIngressRule{From: m.npPeers(s, r), Ports: npPorts(r.ports)})
		m.comment(r, slices.Concat(r.peers, r.widened), types.Ingress)
	}
	for _, r := range out {
		p.Spec.Egress = append(p.Spec.Egress, networkingv1.NetworkPolicyEgressRule{To: m.npPeers(s, r), Ports: npPorts(r.ports)})
		m.comment(r, slices.Concat(r.peers, r.widened), types.Egress)
	}
	return p
}

func (m *maker) npPeers(s subject, r rule) []networkingv1.NetworkPolicyPeer {
	var out []networkingv1.NetworkPolicyPeer
	if r.everyPod {
		out = append(out, networkingv1.NetworkPolicyPeer{NamespaceSelector: &metav1.LabelSelector{}, PodSelector: &metav1.LabelSelector{}})
	}
	for _, e := range r.peers {
		if !e.isPod() {
			out = append(out, networkingv1.NetworkPolicyPeer{IPBlock: &networkingv1.IPBlock{CIDR: e.block(), Except: e.except}})
			continue
		}
		sel := peerSelector(e)
		peer := networkingv1.NetworkPolicyPeer{PodSelector: &sel}
		if group, isGroup := m.nsGroups.byName[e.namespace]; isGroup {
			peer.NamespaceSelector = &metav1.LabelSelector{MatchLabels: map[string]string{group.Key: group.Value}}
		} else if e.namespace != s.namespace {
			peer.NamespaceSelector = &metav1.LabelSelector{MatchLabels: map[string]string{labels.NamespaceName: e.namespace}}
		}
		if e.cluster != m.cluster {
			sel.MatchLabels = k8slabels.Merge(sel.MatchLabels, k8slabels.Set{labels.KeyCluster: e.cluster})
			m.portNote("%s belong to the cluster %s, whose label only Weir and Cilium understand", describe(&e), e.cluster)
		}
		out = append(out, peer)
	}
	for _, family := range r.world {
		cidr := "0.0.0.0/0"
		if family == labels.NameWorldIPv6 {
			cidr = "::/0"
		}
		m.portNote("the block %s of a NetworkPolicy matches pods and nodes too", cidr)
		out = append(out, networkingv1.NetworkPolicyPeer{IPBlock: &networkingv1.IPBlock{CIDR: cidr}})
	}
	return out
}

func npPorts(ports []port) []networkingv1.NetworkPolicyPort {
	var out []networkingv1.NetworkPolicyPort
	for _, p := range ports {
		proto, number := corev1.Protocol(p.proto.String()), intstr.FromInt32(int32(p.number))
		out = append(out, networkingv1.NetworkPolicyPort{Protocol: &proto, Port: &number})
		if p.number == 0 { // all ports of the protocol
			out[len(out)-1].Port = nil
		}
		if p.last != 0 {
			out[len(out)-1].EndPort = new(int32(p.last))
		}
	}
	return out
}

func (m *maker) ciliumPolicy(s subject, in, out []rule) *api.CiliumNetworkPolicy {
	sel := s.workload.selector.LabelSelector()
	spec := &api.Rule{EndpointSelector: &sel}
	for _, r := range in {
		for _, to := range m.ciliumParts(s, r) {
			for _, p := range m.ciliumPeers(s, r) {
				spec.Ingress = append(spec.Ingress, api.IngressRule{ToPorts: to.ports, ICMPs: to.icmps,
					IngressPeers: api.IngressPeers{FromEndpoints: p.endpoints, FromCIDR: p.cidrs, FromCIDRSet: p.cidrSets, FromEntities: p.entities}})
				m.comment(r, p.ends, types.Ingress)
			}
		}
	}
	for _, r := range out {
		for _, to := range m.ciliumParts(s, r) {
			for _, p := range m.ciliumPeers(s, r) {
				spec.Egress = append(spec.Egress, api.EgressRule{ToPorts: to.ports, ICMPs: to.icmps,
					EgressPeers: api.EgressPeers{ToEndpoints: p.endpoints, ToCIDR: p.cidrs, ToCIDRSet: p.cidrSets, ToEntities: p.entities, ToFQDNs: p.names}})
				m.comment(r, p.ends, types.Egress)
			}
		}
	}
	onlyIsolates := rule{comment: "isolates the pods, and allows nothing itself"}
	// A direction that was judged and let nothing pass: {} isolates and matches nobody.
	if s.judged[types.Ingress] && len(spec.Ingress) == 0 {
		spec.Ingress = []api.IngressRule{{}}
		m.comment(onlyIsolates, nil, types.Ingress)
	}
	if s.judged[types.Egress] && len(spec.Egress) == 0 {
		spec.Egress = []api.EgressRule{{}}
		m.comment(onlyIsolates, nil, types.Egress)
	}
	return &api.CiliumNetworkPolicy{
		TypeMeta:   metav1.TypeMeta{APIVersion: api.APIVersion, Kind: api.KindNamespaced},
		ObjectMeta: s.meta(), Spec: spec,
	}
}

// peerLists is the peers of one element, which has one kind of list.
type peerLists struct {
	endpoints       []metav1.LabelSelector
	cidrs, entities []string
	cidrSets        []api.CIDRRule
	names           []api.FQDNSelector
	ends            []end // for which they stand
}

func (m *maker) ciliumPeers(s subject, r rule) []peerLists {
	var pods, blocks, holed, others, named peerLists
	if r.everyPod {
		pods.endpoints = []metav1.LabelSelector{{MatchExpressions: []metav1.LabelSelectorRequirement{{Key: "k8s:" + labels.KeyPodNamespace, Operator: metav1.LabelSelectorOpExists}}}}
	}
	others.entities = append(others.entities, r.world...)
	others.ends = slices.Clone(r.widened)
	for _, e := range r.peers {
		switch {
		case e.isPod():
			pods.endpoints = append(pods.endpoints, m.endpoints(s, e))
			pods.ends = append(pods.ends, e)
		case e.name != "":
			named.names = append(named.names, nameSelector(e.name))
			named.ends = append(named.ends, e)
		case e.entity != "":
			others.entities = append(others.entities, e.entity)
			others.ends = append(others.ends, e)
		case e.except != nil:
			holed.cidrSets = append(holed.cidrSets, api.CIDRRule{CIDR: e.block(), Except: e.except})
			holed.ends = append(holed.ends, e)
		default:
			blocks.cidrs = append(blocks.cidrs, e.block())
			blocks.ends = append(blocks.ends, e)
		}
	}
	var out []peerLists
	if len(pods.endpoints) > 0 {
		out = append(out, pods)
	}
	if len(named.names) > 0 {
		out = append(out, named)
	}
	if len(blocks.cidrs) > 0 {
		out = append(out, blocks)
	}
	if len(holed.cidrSets) > 0 {
		out = append(out, holed)
	}
	if len(others.entities) > 0 {
		out = append(out, others)
	}
	return out
}

// endpoints selects pods as a peer; its namespace and cluster where they are not
// the subject's.
func (m *maker) endpoints(s subject, e end) metav1.LabelSelector {
	sel := peerSelector(e)
	add := func(k, v string) {
		if sel.MatchLabels == nil {
			sel.MatchLabels = map[string]string{}
		}
		sel.MatchLabels["k8s:"+k] = v
	}
	if group, isGroup := m.nsGroups.byName[e.namespace]; isGroup {
		add(group.PodKey(), group.Value)
	} else if e.namespace != s.namespace {
		add(labels.KeyPodNamespace, e.namespace)
	}
	if e.cluster != m.cluster {
		add(labels.KeyCluster, e.cluster)
	}
	return sel
}

// portLists is the ports of one element, which has ports or types of ICMP; with
// neither every packet is allowed.
type portLists struct {
	ports []api.PortRule
	icmps []api.ICMPRule
}

// ciliumParts writes up to as many ports and types a member as the API takes.
func (m *maker) ciliumParts(s subject, r rule) []portLists {
	if len(r.ports) == 0 {
		return []portLists{{}}
	}
	var to, icmp portLists
	for i, p := range r.ports {
		if !p.proto.IsICMP() {
			if seen := r.requests[p]; seen != nil {
				followsItsTwin := i > 0 && p.isDNS() && r.ports[i-1].isDNS()
				if !followsItsTwin || !maps.Equal(seen, r.requests[r.ports[i-1]]) {
					to.ports = append(to.ports, m.portRule(s, p, seen))
				}
			} else if n := len(to.ports); n == 0 || to.ports[n-1].Rules != nil || to.ports[n-1].ServerNames != nil || len(to.ports[n-1].Ports) == api.MaxPorts {
				to.ports = append(to.ports, api.PortRule{})
			}
			last := &to.ports[len(to.ports)-1]
			last.Ports = append(last.Ports, api.PortProtocol{Port: fmt.Sprint(p.number), EndPort: int32(p.last), Protocol: p.proto.String()})
			continue
		}
		if n := len(icmp.icmps); n == 0 || len(icmp.icmps[n-1].Fields) == api.MaxICMPFields {
			icmp.icmps = append(icmp.icmps, api.ICMPRule{})
		}
		last := &icmp.icmps[len(icmp.icmps)-1]
		kind, family := intstr.FromInt32(int32(p.number)), api.FamilyIPv4
		if p.proto == wtypes.ProtoICMPv6 {
			family = api.FamilyIPv6
		}
		last.Fields = append(last.Fields, api.ICMPField{Family: family, Type: &kind})
	}
	var out []portLists
	if len(to.ports) > 0 {
		out = append(out, to)
	}
	if len(icmp.icmps) > 0 {
		out = append(out, icmp)
	}
	return out
}
