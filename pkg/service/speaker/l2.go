package speaker

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

// L2Policy is a CiliumL2AnnouncementPolicy with its nodes.
type L2Policy struct {
	Nodes      []string `json:"nodes"`
	Interfaces []string `json:"interfaces"`
}

func (p *Plan) addPolicies(c lbconfig.Cluster, exposures []exposure) {
	for o, spec := range lbconfig.Each[*lbconfig.L2Policy](c) {
		policy := L2Policy{Interfaces: spec.Interfaces}
		for _, n := range c.Nodes {
			if spec.NodeSelector.Matches(n.Labels) {
				policy.Nodes = append(policy.Nodes, n.Name)
			}
		}
		p.Policies[o.Name] = policy

		for _, e := range exposures {
			wanted := (spec.LoadBalancerIPs && e.kind == lbconfig.LoadBalancerIP) || (spec.ExternalIPs && e.kind == lbconfig.ExternalIP)
			allowsL2 := e.class == "" || e.class == lbconfig.ClassL2
			if wanted && allowsL2 && spec.ServiceSelector.Matches(e.labels) {
				a := p.Addresses[e.addr]
				a.Policies = slices.Compact(append(a.Policies, o.Name))
			}
		}
	}
}

// Member is what a living speaker tells the others. Speakers of different releases exchange it as JSON.
type Member struct {
	Serving bool `json:"serving,omitempty"` // its agent has written the Services since the boot
	InSync  bool `json:"inSync,omitempty"`  // it hears from its agent and from the API server
	Avoid   bool `json:"avoid,omitempty"`   // it is being removed, or has long been behind other members
	// NoDevice has the PolicyID of each policy for which it has no working device.
	// Unplugged has the networks of its devices that are down, and those Networks of other members that it lacks.
	NoDevice  []uint32       `json:"noDevice,omitempty"`
	Unplugged []netip.Prefix `json:"unplugged,omitempty"`
	// Networks are those of its running devices that contain an L2 address. Owner must not read them,
	// because speakers up to 0.4.0 would then choose another member.
	Networks []netip.Prefix `json:"networks,omitempty"`

	// Gateway says that it is a candidate for egress traffic. Speakers up to 0.4.0 never say so.
	Gateway bool     `json:"gateway,omitempty"`
	Unfit   []uint32 `json:"unfit,omitempty"` // the PolicyID of each group of that traffic which it cannot serve
}

// IsUnplugged reports whether the member lacks the link to an address's network.
func (m Member) IsUnplugged(addr netip.Addr) bool {
	return slices.ContainsFunc(m.Unplugged, func(network netip.Prefix) bool { return network.Contains(addr) })
}

// PolicyID shortens a name, because gossip carries few bytes.
func PolicyID(name string) uint32 { return crc32.ChecksumIEEE([]byte(name)) }

// Owner returns the member that answers for an address; empty: none can. It uses rendezvous hashing,
// so a member that leaves moves only its own addresses. The hash must be the same in all releases.
func (p Plan) Owner(addr netip.Addr, members map[string]Member) (owner string) {
	a := p.Addresses[addr]
	var best uint64
	for _, policy := range a.Policies {
		id := PolicyID(policy)
		for _, node := range p.Policies[policy].Nodes {
			m := members[node]
			if !m.Serving || !a.Allows(node) || slices.Contains(m.NoDevice, id) {
				continue
			}

			sum := sha256.Sum256(append(addr.AsSlice(), node...))
			score := binary.BigEndian.Uint64(sum[:]) >> 1
			if !m.Avoid && !m.IsUnplugged(addr) {
				score |= 1 << 63 // a healthy member beats all others
			}
			if score >= best {
				best, owner = score, node
			}
		}
	}
	return owner
}
