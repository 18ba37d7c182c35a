package lint

import (
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

const controlPlane = "node-role.kubernetes.io/control-plane"

// hostPolicies checks the policies for nodes, and leaves only those for pods in l.parts.
func (l *linter) hostPolicies() {
	pods := slices.DeleteFunc(slices.Clone(l.parts), func(p part) bool { return p.policy.Nodes })
	l.parts = slices.DeleteFunc(l.parts, func(p part) bool { return !p.policy.Nodes })
	var policies []*types.Policy
	for _, p := range l.parts {
		policies = append(policies, p.policy)
	}
	for _, p := range l.parts {
		l.written(p)
		l.selects(p)
		l.redundant(p)
		for _, node := range l.nodesOf(p.policy) {
			l.lockouts(p, policy.Resolve(policy.Subject{Labels: node}, policies, types.ModeDefault, func(types.RuleRef) types.RuleID { return 0 }).WithoutBuiltIn())
		}
	}
	l.parts = pods
}

// nodesOf returns the labels of the known nodes that a policy selects. If there is none, it makes
// one up that has the labels which the selector demands.
func (l *linter) nodesOf(p *types.Policy) (out []labels.LabelArray) {
	for _, n := range l.world.Nodes {
		if p.Selects(n.Subject) {
			out = append(out, n.Subject)
		}
	}
	if out != nil {
		return out
	}
	demanded := map[string]string{}
	for r := range p.Subject.All() {
		if r.Source == labels.SourceNode && r.Operator == labels.In && len(r.Values) > 0 {
			demanded[r.Key] = r.Values[0]
		} else if _, has := demanded[r.Key]; r.Source == labels.SourceNode && r.Operator == labels.Exists && !has {
			demanded[r.Key] = ""
		}
	}
	return append(out, types.NodeLabels(demanded))
}

// lockouts reports the ports that a node needs and p helps to close.
func (l *linter) lockouts(p part, sp *policy.SelectorPolicy) {
	reserved := identity.ReservedIdentities()
	server := reserved[identity.ReservedKubeAPIServer]
	for _, h := range l.world.Nodes {
		if h.Labels.HasWorld() && len(h.Addrs) > 0 {
			server = identity.OutsideAPIServerLabels(h.Addrs[0])
		}
	}
	closes := func(d *policy.DirectionPolicy, peer labels.LabelArray, ports ...uint16) bool {
		closed := true
		for _, port := range ports {
			closed = closed && slices.Contains(closers(d, peer, port), p.policy.Resource)
		}
		return closed
	}
	if closes(&sp.Ingress, reserved[identity.ReservedWorldIPv4], 22) {
		l.report(p, LocksOutSSH, p.subjectPath(), "allow port 22 from your own addresses with fromCIDR", "nobody can open an SSH connection to the selected nodes")
	}
	if nodes := reserved[identity.ReservedRemoteNode]; l.world.Speakers && (closes(&sp.Ingress, nodes, 7947) || closes(&sp.Egress, nodes, 7947)) {
		l.report(p, locksOutSpeakers, p.subjectPath(), "allow TCP and UDP port 7947 from and to the entity remote-node",
			"the speakers of the selected nodes cannot reach the others, so several nodes answer for one load balancer or egress address")
	}
	if closes(&sp.Egress, server, 443, 6443) {
		l.report(p, LocksOutAPIServer, p.subjectPath(), "allow its port with toEntities: [kube-apiserver]; toCIDR does not match it on a node",
			"the kubelet of the selected nodes cannot connect to the API server on port 443 or 6443")
	}
	if _, serves := sp.Subject.Labels.Get(labels.SourceNode, controlPlane); serves && closes(&sp.Ingress, reserved[identity.ReservedRemoteNode], 443, 6443) {
		l.report(p, LocksOutAPIServer, p.subjectPath(), "allow its port with fromEntities: [cluster]",
			"other nodes cannot connect to the API server on a selected control-plane node")
	}
}

// closers returns the policies that keep a peer from a TCP port; none if it may connect. For the
// world it is enough that anybody may.
func closers(d *policy.DirectionPolicy, who labels.LabelArray, port uint16) []types.Resource {
	at, placed := who.Prefix()
	matches := func(p types.Peer) bool {
		if p.CIDR != nil {
			return p.CIDR.Prefix.Overlaps(at) && !slices.ContainsFunc(p.CIDR.Except, at.Overlaps)
		}
		return policy.IsWildcard(p) || p.Labels != nil && p.Labels.Matches(who)
	}
	mayMatch := func(p types.Peer) bool {
		return matches(p) || !placed && (who.HasWorld() || p.CIDR != nil && p.CIDR.Pods)
	}
	covers := func(p types.Port) bool {
		return p.Proto == wtypes.ProtoTCP && p.Name == "" && (p.Port == 0 || p.Port <= port && port <= max(p.Port, p.End))
	}
	allowed := false
	for _, r := range d.Rules {
		switch {
		case r.Ports != nil && !slices.ContainsFunc(r.Ports, covers):
		case r.Verdict == types.Allow:
			allowed = allowed || r.Peers == nil || slices.ContainsFunc(r.Peers, mayMatch)
		case r.Peers == nil || slices.ContainsFunc(r.Peers, matches):
			return []types.Resource{r.Ref.Resource}
		}
	}
	if allowed {
		return nil
	}
	return d.Isolating
}
