package speaker

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

// Peering holds what identifies a BGP session.
type Peering struct {
	LocalASN uint32     `json:"localASN"`
	PeerASN  uint32     `json:"peerASN"`
	Peer     netip.Addr `json:"peer"` // unspecified: the default gateway of that family
	IPv4     bool       `json:"ipv4"`
	IPv6     bool       `json:"ipv6"`
	lbconfig.SessionOptions
}

// Session is a peering with what the advertisements select for it.
type Session struct {
	Peering
	Addresses []netip.Addr `json:"addresses"`
	PodCIDR4  bool         `json:"podCIDR4"`
	PodCIDR6  bool         `json:"podCIDR6"`
}

// addSessions follows the oldest CiliumBGPClusterConfig that selects the node.
func (p *Plan) addSessions(c lbconfig.Cluster, nodeLabels map[string]string, exposures []exposure) {
	configs := map[string]*lbconfig.PeerConfig{}
	for o, config := range lbconfig.Each[*lbconfig.PeerConfig](c) {
		configs[o.Name] = config
	}

	chosen := ""
	for o, spec := range lbconfig.Each[*lbconfig.BGPCluster](c) {
		if !spec.NodeSelector.Matches(nodeLabels) {
			continue
		}
		if chosen != "" {
			p.warn(Problem{
				Subject: fmt.Sprintf("%s %s is ignored on this node, which the older %s selects too", o.Kind.Name, o.Name, chosen),
				Fix:     "separate their nodeSelectors",
			})
			continue
		}

		chosen = o.Name
		for _, instance := range spec.Instances {
			for _, peer := range instance.Peers {
				config := configs[peer.ConfigRef.Name]
				if config == nil || len(config.Families) == 0 {
					p.warn(Problem{
						Subject: "the BGP peer " + peer.Name + " has no CiliumBGPPeerConfig with families, so it gets no session",
						Fix:     "check its peerConfigRef",
					})
					continue
				}

				s := Session{Peering: Peering{
					LocalASN:       instance.LocalASN,
					PeerASN:        peer.ASN,
					Peer:           peer.Addr,
					SessionOptions: config.SessionOptions,
				}}
				s.addFamilies(c, config, exposures)
				p.Sessions = append(p.Sessions, s)
			}
		}
	}
}

func (s *Session) addFamilies(c lbconfig.Cluster, config *lbconfig.PeerConfig, exposures []exposure) {
	for _, family := range config.Families {
		ipv4 := family.AFI == "ipv4"
		s.IPv4 = s.IPv4 || ipv4
		s.IPv6 = s.IPv6 || !ipv4
		for o, all := range lbconfig.Each[*lbconfig.Advertisements](c) {
			if family.Advertisements != nil && family.Advertisements.Matches(o.Labels) {
				for _, a := range all.Items {
					s.advertise(a, ipv4, exposures)
				}
			}
		}
	}

	slices.SortFunc(s.Addresses, netip.Addr.Compare)
	s.Addresses = slices.Compact(s.Addresses)
}

func (s *Session) advertise(a lbconfig.Advertisement, ipv4 bool, exposures []exposure) {
	if a.Type == lbconfig.TypePodCIDR {
		s.PodCIDR4 = s.PodCIDR4 || ipv4
		s.PodCIDR6 = s.PodCIDR6 || !ipv4
		return
	}

	for _, e := range exposures {
		if e.addr.Is4() != ipv4 || !slices.Contains(a.Service.Addresses, e.kind) {
			continue
		}
		allowsBGP := e.class == "" || e.class == lbconfig.ClassBGP
		if allowsBGP && a.Selector != nil && a.Selector.Matches(e.labels) {
			s.Addresses = append(s.Addresses, e.addr)
		}
	}
}
