package lint

import (
	"fmt"
	"net/netip"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/types"
)

// ciliumList is the peers of an element of a cilium.io policy that are not
// selectors, as written.
type ciliumList struct {
	path     string // of the element, with a dot behind
	word     string // "from" or "to"
	cidr     []string
	sets     []api.CIDRRule
	entities []string
}

func ciliumLists(path string, s *api.Rule) (out []ciliumList) {
	in := func(section string, i int, p *api.IngressPeers) {
		out = append(out, ciliumList{fmt.Sprintf("%s.%s[%d].", path, section, i), "from", p.FromCIDR, p.FromCIDRSet, p.FromEntities})
	}
	to := func(section string, i int, p *api.EgressPeers) {
		out = append(out, ciliumList{fmt.Sprintf("%s.%s[%d].", path, section, i), "to", p.ToCIDR, p.ToCIDRSet, p.ToEntities})
	}
	for i := range s.Ingress {
		in(types.SectionIngress, i, &s.Ingress[i].IngressPeers)
	}
	for i := range s.IngressDeny {
		in(types.SectionIngressDeny, i, &s.IngressDeny[i].IngressPeers)
	}
	for i := range s.Egress {
		to(types.SectionEgress, i, &s.Egress[i].EgressPeers)
	}
	for i := range s.EgressDeny {
		to(types.SectionEgressDeny, i, &s.EgressDeny[i].EgressPeers)
	}
	return out
}

// hostBits finds blocks whose address has bits set behind the length. In a
// ClusterNetworkPolicy such a block is refused.
func (l *linter) hostBits(p part) {
	switch s := p.spec.(type) {
	case *networkingv1.NetworkPolicySpec:
		for i, r := range s.Ingress {
			l.hostBitsOf(p, fmt.Sprintf("spec.ingress[%d].from", i), r.From)
		}
		for i, r := range s.Egress {
			l.hostBitsOf(p, fmt.Sprintf("spec.egress[%d].to", i), r.To)
		}
	case *api.Rule:
		for _, list := range ciliumLists(p.path, s) {
			for i, c := range list.cidr {
				l.behind(p, fmt.Sprintf("%s%sCIDR[%d]", list.path, list.word, i), c)
			}
			for i, c := range list.sets {
				l.block(p, fmt.Sprintf("%s%sCIDRSet[%d]", list.path, list.word, i), c.CIDR, c.Except)
			}
		}
	}
}

func (l *linter) hostBitsOf(p part, path string, peers []networkingv1.NetworkPolicyPeer) {
	for i, peer := range peers {
		if b := peer.IPBlock; b != nil {
			l.block(p, fmt.Sprintf("%s[%d].ipBlock", path, i), b.CIDR, b.Except)
		}
	}
}

func (l *linter) block(p part, path, cidr string, except []string) {
	l.behind(p, path+".cidr", cidr)
	for i, e := range except {
		l.behind(p, fmt.Sprintf("%s.except[%d]", path, i), e)
	}
}

// behind reports a prefix with host bits set.
func (l *linter) behind(p part, path, cidr string) {
	if c, err := netip.ParsePrefix(cidr); err == nil && c != c.Masked() {
		one := netip.PrefixFrom(c.Addr(), c.Addr().BitLen())
		format := "%s has host bits set, which are ignored, so it matches all of %s"
		if _, isBuiltIn := p.spec.(*networkingv1.NetworkPolicySpec); isBuiltIn { // the server does not check the CIDRs of other kinds
			format = "%s has host bits set, so Kubernetes 1.36 and later refuse it in a new policy; elsewhere it matches all of %s"
		}
		l.report(p, HostBits, path, fmt.Sprintf("write %s, or %s if you mean the single address", c.Masked(), one), format, cidr, c.Masked())
	}
}
