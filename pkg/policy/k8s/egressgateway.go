package k8s

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"unicode"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

const (
	maxGateways      = 64 // as in Cilium's CRD
	maxInterfaceName = 15 // as in Linux

	// misspeltFailover has the prefix of Weir's other annotations.
	misspeltFailover = "weir.dev/failover"
)

// gatewayPolicy is a CiliumEgressGatewayPolicy.
type gatewayPolicy struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Selectors        []gatewaySelector `json:"selectors"`
		DestinationCIDRs []string          `json:"destinationCIDRs"`
		ExcludedCIDRs    []string          `json:"excludedCIDRs,omitempty"`
		EgressGateway    *gatewayNode      `json:"egressGateway"`
		EgressGateways   []gatewayNode     `json:"egressGateways,omitempty"`
	} `json:"spec"`
}

type gatewaySelector struct {
	NamespaceSelector *metav1.LabelSelector `json:"namespaceSelector,omitempty"`
	PodSelector       *metav1.LabelSelector `json:"podSelector,omitempty"`
	NodeSelector      *metav1.LabelSelector `json:"nodeSelector,omitempty"`
}

type gatewayNode struct {
	NodeSelector *metav1.LabelSelector `json:"nodeSelector"`
	Interface    string                `json:"interface,omitempty"`
	EgressIP     string                `json:"egressIP,omitempty"`
}

// gatewayPolicy returns one policy without rules for each member of selectors.
func (t *translator) gatewayPolicy(g *gatewayPolicy) (out []*types.Policy) {
	spec := &g.Spec
	shared := &egress.Policy{
		Destinations: t.prefixSet(spec.DestinationCIDRs, "spec.destinationCIDRs"),
		Excluded:     t.prefixSet(spec.ExcludedCIDRs, "spec.excludedCIDRs"),
		Failover:     t.failover(g.Annotations),
	}
	if spec.DestinationCIDRs == nil {
		t.fail("spec.destinationCIDRs", "is missing; list the destinations, such as 0.0.0.0/0 for all of IPv4")
	}

	t.atMost(len(spec.EgressGateways), maxGateways, "spec.egressGateways")
	for i := range spec.EgressGateways {
		shared.Gateways = append(shared.Gateways, t.gatewayNode(&spec.EgressGateways[i], shared, element("spec.egressGateways", i)))
	}
	switch {
	case len(spec.EgressGateways) > 0: // Cilium's CRD demands egressGateway, but the list replaces it
	case spec.EgressGateway == nil:
		t.fail("spec.egressGateway", "is missing; give the nodeSelector of the gateway")
	default:
		shared.Gateways = []egress.Gateway{t.gatewayNode(spec.EgressGateway, shared, "spec.egressGateway")}
	}

	if spec.Selectors == nil {
		t.fail("spec.selectors", "is missing; give [{podSelector: {}}] to select every pod")
	}
	for i, s := range spec.Selectors {
		path := element("spec.selectors", i)
		out = append(out, &types.Policy{Resource: t.object.Resource, Subject: t.gatewaySubject(s, path), Gateway: shared})
		if s.NodeSelector != nil {
			shared.Nodes = append(shared.Nodes, labels.NewSelector(t.requirements(s.NodeSelector, path+".nodeSelector", nodeKey)...))
		}
	}
	t.remarkOnGateway(g, shared)

	if len(out) == 0 { // Cilium accepts an empty list, and the gateways still exist
		nobody := labels.Requirement{Source: labels.SourceK8s, Key: labels.KeyPodNamespace, Operator: labels.In}
		out = append(out, &types.Policy{Resource: t.object.Resource, Subject: labels.NewSelector(nobody), Gateway: shared})
	}
	return out
}

// remarkOnGateway names the forms that do not mean what they seem to.
func (t *translator) remarkOnGateway(g *gatewayPolicy, p *egress.Policy) {
	spec := &g.Spec
	if len(spec.Selectors) == 0 || len(spec.DestinationCIDRs) == 0 {
		t.remark("spec", "list the pods and the destinations", "with an empty list in selectors or destinationCIDRs, the policy has no effect")
	}

	for i, s := range spec.Selectors {
		differs := !reflect.DeepEqual(s.NodeSelector, spec.Selectors[0].NodeSelector)
		if differs {
			t.remark(element("spec.selectors", i), "give all members the same nodeSelector, or write several policies",
				"as in Cilium, the nodeSelectors of all members together limit the pods of each member")
			break
		}
	}

	for i, text := range spec.ExcludedCIDRs {
		excluded, err := netip.ParsePrefix(text)
		holds := func(d netip.Prefix) bool { return d.Bits() <= excluded.Bits() && d.Contains(excluded.Addr()) }
		if err == nil && !slices.ContainsFunc(p.Destinations, holds) {
			t.remark(element("spec.excludedCIDRs", i), "give a part of a destination, or remove it", "%s lies in no member of destinationCIDRs, so it has no effect", excluded)
		}
	}
}

func (t *translator) gatewaySubject(s gatewaySelector, path string) labels.Selector {
	if s.PodSelector == nil && s.NamespaceSelector == nil {
		t.fail(path, "has neither podSelector nor namespaceSelector; give podSelector: {} to select every pod")
	}

	rs := []labels.Requirement{inSomeNamespace()}
	if s.PodSelector != nil {
		rs = append(rs, t.requirements(s.PodSelector, path+".podSelector", ciliumKey)...)
	}
	if s.NamespaceSelector != nil {
		rs = append(rs, t.requirements(s.NamespaceSelector, path+".namespaceSelector", namespaceKey)...)
	}
	return labels.NewSelector(rs...)
}

// prefixSet returns the prefixes sorted, and each once.
func (t *translator) prefixSet(texts []string, path string) (out []netip.Prefix) {
	for i, text := range texts {
		if p, ok := t.prefix(text, element(path, i), false); ok {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, netip.Prefix.Compare)
	return slices.Compact(out)
}

func (t *translator) failover(annotations map[string]string) egress.Failover {
	if _, given := annotations[misspeltFailover]; given {
		t.fail(join("metadata.annotations", misspeltFailover), "is not known; did you mean %s?", egress.FailoverAnnotation)
	}

	text, given := annotations[egress.FailoverAnnotation]
	mode := egress.Failover(text)
	if given && mode != egress.FailoverAddress && mode != egress.FailoverNode {
		t.fail(join("metadata.annotations", egress.FailoverAnnotation), "%q is not known; give address or node, or remove the annotation", clip(text))
	}
	return mode
}

func (t *translator) gatewayNode(g *gatewayNode, of *egress.Policy, path string) (out egress.Gateway) {
	if g.NodeSelector == nil {
		t.fail(path+".nodeSelector", "is missing; give the labels of the gateway's node")
	} else {
		out.Nodes = labels.NewSelector(t.requirements(g.NodeSelector, path+".nodeSelector", nodeKey)...)
	}

	out.Interface = g.Interface
	if !validInterfaceName(g.Interface) {
		t.fail(path+".interface", "%q is not the name of a device; give at most %d characters, such as eth1", clip(g.Interface), maxInterfaceName)
	}

	at := path + ".egressIP"
	switch {
	case g.EgressIP == "" && of.Failover == egress.FailoverAddress:
		t.fail(at, "is missing, but the failover \"address\" moves this address between nodes; give it, or choose the failover \"node\"")
	case g.EgressIP == "":
	case g.Interface != "":
		t.fail(at, "cannot be combined with interface; remove one of them")
	case of.Failover == egress.FailoverNode:
		t.fail(at, "cannot be combined with the failover \"node\", in which each node sends from its own address; remove it, or choose the failover \"address\"")
	default:
		out.Address = t.egressIP(g.EgressIP, of, at)
	}
	return out
}

func (t *translator) egressIP(text string, of *egress.Policy, path string) netip.Addr {
	a, err := netip.ParseAddr(text)
	if err != nil || a.Zone() != "" {
		t.fail(path, "%q is not an address; write for example 198.51.100.80 or 2001:db8::80", clip(text))
		return netip.Addr{}
	}

	a = a.Unmap()
	if why := workload.NoHostAddress(a); why != "" {
		t.fail(path, "%s %s; give an address that the destinations can answer", a, why)
	}

	other := slices.IndexFunc(of.Destinations, func(p netip.Prefix) bool { return p.Addr().Is4() != a.Is4() })
	if other >= 0 && of.Failover == egress.FailoverAddress {
		t.fail(path, "%s cannot be the source for %s, and a moving address has no device that gives another; write a policy for each family", a, of.Destinations[other])
	}
	return a
}

// validInterfaceName reports whether a name is acceptable for a device. The empty name is.
func validInterfaceName(name string) bool {
	forbidden := func(r rune) bool { return r > unicode.MaxASCII || r <= ' ' || strings.ContainsRune("/:\"\\*\x7f", r) }
	return len(name) <= maxInterfaceName && !strings.ContainsFunc(name, forbidden)
}

// closedGateway returns the closed form of a refused CiliumEgressGatewayPolicy, which has no gateway.
// If the destinations cannot be read, it closes all. It returns nil if the selectors cannot be read.
func (c *closer) closedGateway(spec fields, resource types.Resource) (*ClosedForm, Object) {
	everywhere := []any{"0.0.0.0/0", "::/0"}
	frame := with(pick(spec, "selectors"), "egressGateway", fields{"nodeSelector": fields{}})
	withDestinations := with(frame, "destinationCIDRs", spec["destinationCIDRs"])

	for _, readable := range []fields{
		with(withDestinations, "excludedCIDRs", spec["excludedCIDRs"]),
		withDestinations,
		with(frame, "destinationCIDRs", everywhere),
	} {
		o, err := c.decode(readable)
		if err != nil {
			continue
		}
		translated, err := Translate(o, Options{})
		if err != nil {
			continue
		}

		form := &ClosedForm{}
		for _, p := range translated.Policies {
			p.Gateway.Gateways = nil
			form.specs = append(form.specs, closedSpec{policy: *p})
		}
		return form, Object{Resource: resource, Value: form}
	}
	return nil, Object{}
}
