package policy

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// SelectsNode reports whether a host policy applies to the node with these labels.
func SelectsNode(policies []*types.Policy, node labels.LabelArray) bool {
	return slices.ContainsFunc(policies, func(p *types.Policy) bool { return p.Nodes && p.Selects(node) })
}

// Governs reports whether the policy of a node has rules. An isolated direction has at least the
// built-in ones.
func (sp *SelectorPolicy) Governs() bool { return len(sp.Ingress.Rules)+len(sp.Egress.Rules) > 0 }

// WithoutBuiltIn returns the policy of a node with only the rules that users wrote.
func (sp *SelectorPolicy) WithoutBuiltIn() *SelectorPolicy {
	out := *sp
	for _, d := range []*DirectionPolicy{&out.Ingress, &out.Egress} {
		d.Rules = slices.DeleteFunc(slices.Clone(d.Rules), func(r ResolvedRule) bool { return r.Ref.Kind == types.KindHostBuiltIn })
	}
	return &out
}

// addBuiltIn adds the rules without which a node would lose its network. Their tier puts them
// before all host policies.
func (d *DirectionPolicy) addBuiltIn(dir types.Direction, node Subject) {
	index := 0
	allow := func(name string, peers []types.Peer, ports []types.Port) {
		ref := types.RuleRef{Kind: types.KindHostBuiltIn, Section: dir.String(), Index: index, Name: name}
		d.Rules = append(d.Rules, ResolvedRule{Rule: types.Rule{Ref: ref, Direction: dir, Verdict: types.Allow, Tier: types.TierAdmin, Peers: peers, Ports: ports}})
		index++
	}
	dhcp := udpPorts(68, 546)
	if dir == types.Egress {
		dhcp = udpPorts(67, 547)
	}
	nodes := reservedPeers(labels.NameRemoteNode)
	allow(types.BuiltInLoopback, reservedPeers(labels.NameHost), nil)
	allow(types.BuiltInNeighbours, nil, icmpTypes(wtypes.ProtoICMPv6, 130, 131, 132, 133, 134, 135, 136, 143))
	allow(types.BuiltInErrors, nil, append(icmpTypes(wtypes.ProtoICMP, 3, 11, 12), icmpTypes(wtypes.ProtoICMPv6, 1, 2, 3, 4)...))
	allow(types.BuiltInDHCP, append(reservedPeers(labels.NameWorld, labels.NameWorldIPv4, labels.NameWorldIPv6), nodes...), dhcp)
	var tunnel []types.Port
	if node.TunnelPort != 0 {
		tunnel = udpPorts(node.TunnelPort)
	}
	if node.EncryptionPort != 0 {
		tunnel = append(tunnel, udpPorts(node.EncryptionPort, node.EncryptionPort+1)...)
	}
	if node.EgressPort != 0 {
		tunnel = append(tunnel, udpPorts(node.EgressPort)...)
	}
	if len(tunnel) > 0 {
		allow(types.BuiltInTunnel, slices.Concat(nodes, peerBlocks(node.Peers.Nodes, false)), tunnel)
	}

	if probing := node.Peers.probing(dir); len(probing) > 0 {
		allow(types.BuiltInPeerProbe, probing, []types.Port{{Proto: wtypes.ProtoTCP, Port: peerProbePort}})
	}
}

// peerProbePort is knocked at on the gateway address of a peer's node: by the operator from the address of its node,
// and by each agent from its own gateway address.
const peerProbePort = 4240

// PeerRanges are the addresses of the other clusters of a mesh, for the built-in rules of a node.
type PeerRanges struct{ Nodes, Pods []netip.Prefix }

func (r PeerRanges) probing(dir types.Direction) []types.Peer {
	if dir == types.Ingress {
		return peerBlocks(slices.Concat(r.Nodes, r.Pods), false)
	}
	return peerBlocks(r.Pods, true)
}

// Policy returns a policy that names the same prefixes as the built-in rules, and selects all nodes.
func (r PeerRanges) Policy() *types.Policy {
	rule := types.Rule{Peers: slices.Concat(r.probing(types.Ingress), r.probing(types.Egress))}
	return &types.Policy{Nodes: true, Subject: *reservedPeers(labels.NameHost)[0].Labels, Rules: []types.Rule{rule}}
}

// peerBlocks is blockPeers for the ranges of a mesh, which come into force without waiting for the ipcache.
func peerBlocks(prefixes []netip.Prefix, pods bool) []types.Peer {
	peers := blockPeers(prefixes, pods)
	for _, p := range peers {
		p.CIDR.Unshared = true
	}
	return peers
}

func blockPeers(prefixes []netip.Prefix, pods bool) (out []types.Peer) {
	for _, p := range prefixes {
		out = append(out, types.Peer{CIDR: &types.CIDRPeer{Prefix: p, Pods: pods}})
	}
	return out
}

func reservedPeers(names ...string) (out []types.Peer) {
	for _, name := range names {
		out = append(out, types.Peer{Labels: new(labels.NewSelector(labels.Requirement{Source: labels.SourceReserved, Key: name, Operator: labels.Exists}))})
	}
	return out
}

func udpPorts(numbers ...uint16) (out []types.Port) {
	for _, n := range numbers {
		out = append(out, types.Port{Proto: wtypes.ProtoUDP, Port: n})
	}
	return out
}

func icmpTypes(proto wtypes.Proto, kinds ...uint16) (out []types.Port) {
	for _, k := range kinds {
		out = append(out, types.Port{Proto: proto, Port: k, ICMPType: true})
	}
	return out
}
