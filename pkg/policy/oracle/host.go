package oracle

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// judgeNode asks the host policies of a node. They have only one tier, and no redirects.
func judgeNode(policies []*types.Policy, mode types.Mode, dir types.Direction, node *Node, peer end, c Connection, dst end) Judgement {
	if mode == types.ModeNever {
		return allow(types.KindModeNever)
	}
	var isolating []types.Resource
	var best *types.Rule
	governed := false
	for _, p := range policies {
		if !p.Nodes || !p.Subject.Matches(node.Subject) {
			continue
		}
		if dir == types.Ingress && p.IsolatesIngress || dir == types.Egress && p.IsolatesEgress {
			isolating, governed = append(isolating, p.Resource), true
		}
		for i := range p.Rules {
			r := &p.Rules[i]
			governed = governed || r.Direction == dir
			if r.Direction == dir && peersMatch(r.Peers, peer) && portsMatch(r.Ports, c, dst) && (best == nil || stronger(r, best)) {
				best = r
			}
		}
	}
	name := builtIn(dir, node, peer, c)
	switch {
	case governed && name != "":
		return Judgement{Judged: true, Verdict: types.Allow, Ref: types.RuleRef{Kind: types.KindHostBuiltIn, Name: name}}
	case best != nil:
		return Judgement{Judged: true, Verdict: best.Verdict, Ref: best.Ref}
	case len(isolating) == 0:
		return Judgement{Judged: true, Verdict: types.Allow, Ref: types.RuleRef{Kind: types.KindNotIsolated, Node: true}}
	}
	slices.SortFunc(isolating, types.Resource.Compare)
	return Judgement{Judged: true, Ref: types.RuleRef{Kind: types.KindDefaultDeny, Isolated: slices.Compact(isolating), Node: true}}
}

// builtIn returns the name of the built-in rule that allows a connection; empty: none does.
func builtIn(dir types.Direction, node *Node, peer end, c Connection) string {
	v4, v6, udp := c.Proto == wtypes.ProtoICMP, c.Proto == wtypes.ProtoICMPv6, c.Proto == wtypes.ProtoUDP
	otherNode := peer.labels.HasReserved(labels.NameRemoteNode)
	inside := func(p netip.Prefix) bool { return p.Contains(peer.addr) }
	peerNode := peer.outside && slices.ContainsFunc(node.PeerNodes, inside)
	probe := c.Proto == wtypes.ProtoTCP && c.Port == 4240
	toClient, toServer := c.Port == 68 || c.Port == 546, c.Port == 67 || c.Port == 547
	switch {
	case peer.local:
		return types.BuiltInLoopback
	case v6 && (c.Port >= 130 && c.Port <= 136 || c.Port == 143):
		return types.BuiltInNeighbours
	case v4 && (c.Port == 3 || c.Port == 11 || c.Port == 12), v6 && c.Port >= 1 && c.Port <= 4:
		return types.BuiltInErrors
	case udp && (peer.labels.HasWorld() || otherNode) && (dir == types.Ingress && toClient || dir == types.Egress && toServer):
		return types.BuiltInDHCP
	case udp && (otherNode || peerNode) && c.Port != 0 && (c.Port == node.TunnelPort || c.Port == node.EgressPort),
		udp && (otherNode || peerNode) && node.EncryptionPort != 0 && c.Port-node.EncryptionPort < 2:
		return types.BuiltInTunnel
	case probe && dir == types.Ingress && peerNode, probe && (dir == types.Egress || peer.outside) && slices.ContainsFunc(node.PeerPods, inside):
		return types.BuiltInPeerProbe
	}
	return ""
}
