package k8s

import (
	"cmp"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	npapi "sigs.k8s.io/network-policy-api/apis/v1beta1"

	"github.com/weirnet/weir/pkg/policy/types"
)

// The kinds of policy.networking.k8s.io/v1alpha1, which ClusterNetworkPolicy has replaced.
const (
	KindAdminNetworkPolicy         = "AdminNetworkPolicy"
	KindBaselineAdminNetworkPolicy = "BaselineAdminNetworkPolicy"
)

// maxAdminMembers is the limit of v1alpha1 for rules, peers and ports.
const maxAdminMembers = 100

// AdminPolicy is an AdminNetworkPolicy or a BaselineAdminNetworkPolicy, as its Kind says.
// Subject and peers have the same fields as in a ClusterNetworkPolicy.
type AdminPolicy struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Priority *int32                            `json:"priority,omitempty"`
		Subject  npapi.ClusterNetworkPolicySubject `json:"subject"`
		Ingress  []struct {
			AdminRule
			From []npapi.ClusterNetworkPolicyIngressPeer `json:"from"`
		} `json:"ingress,omitempty"`
		Egress []struct {
			AdminRule
			To []npapi.ClusterNetworkPolicyEgressPeer `json:"to"`
		} `json:"egress,omitempty"`
	} `json:"spec"`
}

// AdminRule holds the fields that the rules of both directions have.
type AdminRule struct {
	Name   string      `json:"name,omitempty"`
	Action string      `json:"action"`
	Ports  []adminPort `json:"ports,omitempty"`
}

type adminPort struct {
	PortNumber *struct {
		Protocol string `json:"protocol"`
		Port     int32  `json:"port"`
	} `json:"portNumber,omitempty"`
	PortRange *struct {
		Protocol string `json:"protocol"`
		Start    int32  `json:"start"`
		End      int32  `json:"end"`
	} `json:"portRange,omitempty"`
	NamedPort *string `json:"namedPort,omitempty"`
}

// adminPolicy translates an AdminNetworkPolicy into the tier Admin, and the
// BaselineAdminNetworkPolicy into the tier Baseline, with the weakest priority.
func (t *translator) adminPolicy(a *AdminPolicy) *types.Policy {
	s := &a.Spec
	p := &types.Policy{Resource: t.object.Resource, Subject: t.tierSubject(&s.Subject)}
	tier, priority := types.TierBaseline, uint16(maxTierPriority)
	switch {
	case a.Kind != KindBaselineAdminNetworkPolicy:
		tier, priority = types.TierAdmin, t.tierPriority(s.Priority)
	case s.Priority != nil:
		t.fail("spec.priority", "is not a field of this kind; remove it")
	case a.Name != "default":
		t.fail("metadata.name", "is %q, but a cluster has only one object of this kind; name it default", a.Name)
	}
	t.atMost(len(s.Ingress), maxAdminMembers, "spec.ingress")
	t.atMost(len(s.Egress), maxAdminMembers, "spec.egress")
	add := func(section string, i int, dir types.Direction, r AdminRule, peers []types.Peer) {
		path := fmt.Sprintf("spec.%s[%d]", section, i)
		p.Rules = append(p.Rules, types.Rule{Ref: t.namedRef(section, i, path, r.Name), Direction: dir, Tier: tier, Priority: priority,
			Verdict: t.adminAction(r.Action, tier, path+".action"), Peers: peers, Ports: t.adminPorts(r.Ports, path+".ports")})
	}
	for i, r := range s.Ingress {
		add(types.SectionIngress, i, types.Ingress, r.AdminRule, t.tierSources(r.From, maxAdminMembers, fmt.Sprintf("spec.ingress[%d].from", i)))
	}
	for i, r := range s.Egress {
		named := ""
		if slices.ContainsFunc(r.Ports, func(p adminPort) bool { return p.NamedPort != nil }) {
			named = "namedPort"
		}
		add(types.SectionEgress, i, types.Egress, r.AdminRule, t.tierDestinations(r.To, maxAdminMembers, named, fmt.Sprintf("spec.egress[%d].to", i)))
	}
	return p
}

func (t *translator) adminAction(action string, tier types.Tier, path string) types.Verdict {
	switch {
	case action == "Allow":
		return types.Allow
	case action == "Deny":
	case tier == types.TierBaseline:
		t.fail(path, "%q is not known for this kind; give Allow or Deny", clip(action))
	case action == "Pass":
		return types.Pass
	default:
		t.fail(path, "%q is not known for this kind; give Allow, Deny or Pass", clip(action))
	}
	return types.Deny
}

// adminPorts translates ports. If they are missing, every port of every protocol matches.
func (t *translator) adminPorts(ps []adminPort, path string) (out []types.Port) {
	if ps != nil && len(ps) == 0 {
		t.fail(path, "is empty; leave it out for every port")
	}
	t.atMost(len(ps), maxAdminMembers, path)
	for i, p := range ps {
		at := fmt.Sprintf("%s[%d]", path, i)
		switch {
		case !t.oneOf(at, "portNumber, portRange or namedPort", p.PortNumber != nil, p.PortRange != nil, p.NamedPort != nil):
		case p.PortNumber != nil:
			port := types.Port{Proto: t.protocol(cmp.Or(p.PortNumber.Protocol, "TCP"), at+".portNumber.protocol")}
			port.Port, port.End = t.portRange(int64(p.PortNumber.Port), nil, at+".portNumber")
			out = append(out, port)
		case p.PortRange != nil:
			r := p.PortRange
			if r.Start < 1 || r.End > 65535 || r.Start > r.End {
				t.fail(at+".portRange", "is %d to %d; give numbers from 1 to 65535, with start not above end", r.Start, r.End)
			}
			out = append(out, types.Port{Proto: t.protocol(cmp.Or(r.Protocol, "TCP"), at+".portRange.protocol"), Port: uint16(r.Start), End: uint16(r.End)})
		default:
			out = append(out, t.tierNamedPort(*p.NamedPort, at+".namedPort")...)
		}
	}
	return out
}
