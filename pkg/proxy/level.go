package proxy

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	wtypes "github.com/weirnet/weir/pkg/types"
)

const (
	dnsPort          = 53
	clusterNamespace = "kube-system"
)

// level says which answers of a server count for a pod.
type level uint8

const (
	none   level = iota
	own          // those to its own queries
	shared       // also those to other pods
)

// server is a resolver at one address, as policies see it.
type server struct {
	addr         netip.AddrPort
	id, prefixID identity.NumericIdentity
	index        *policy.Index // has only these two identities
	foreign      bool          // it is a pod of a peer; levelFor sets this
}

func (s server) namespace() string {
	ls, _ := s.index.Labels(s.id)
	namespace, _ := ls.Get(labels.SourceK8s, labels.KeyPodNamespace)
	return namespace
}

// ofPeer reports whether the server is a pod of another cluster than the policy's subject.
func (s server) ofPeer(p *policy.SelectorPolicy) bool {
	ls, _ := s.index.Labels(s.id)
	cluster, has := ls.Get(labels.SourceK8s, labels.KeyCluster)
	return has && p.Subject.Cluster != "" && cluster != p.Subject.Cluster
}

// levelFor returns the highest level that a rule of the policy gives.
func (s server) levelFor(p *policy.SelectorPolicy, settings wire.DNSConfig) (best level) {
	byAddress := slices.Contains(settings.Servers, s.addr.Addr())
	configured := byAddress || (identity.IsPod(s.id) && slices.Contains(settings.Namespaces, s.namespace()))
	if len(settings.Namespaces) > 0 && !configured && !identity.IsNode(s.id) {
		return none
	}

	// The namespaces of a peer have other owners than their namesakes here.
	s.foreign = s.ofPeer(p)
	ofCluster := byAddress || (!s.foreign && (configured || (identity.IsPod(s.id) && s.namespace() == clusterNamespace)))
	index := s.withNamedPorts(p)
	for _, proto := range []wtypes.Proto{wtypes.ProtoUDP, wtypes.ProtoTCP} {
		matches := p.Matching(nil, index, types.Egress, s.id, s.prefixID, proto, s.addr.Port())
		if matches[0].Entry.Verdict != types.Allow {
			continue
		}
		for _, m := range matches {
			isRule := m.Ref.Kind == types.KindPolicy && !allowall.Is(m.Ref.Resource) // the switch vouches for no server
			if isRule && m.Entry.Verdict == types.Allow && !m.Skipped {
				best = max(best, min(limitOf(m.Ref, settings), s.levelOfRule(&p.Egress.Rules[m.Entry.Rank-1].Rule, ofCluster)))
			}
		}
	}
	return best
}

// limitOf bounds the level of a rule for an address that stands for a Service. The rule has that very
// address, but its author has not chosen it: the Service may be any tenant's.
func limitOf(rule types.RuleRef, settings wire.DNSConfig) level {
	namespace, _, _ := strings.Cut(rule.Service, "/")
	switch {
	case rule.Service == "" || namespace == clusterNamespace || slices.Contains(settings.Namespaces, namespace):
		return shared
	case len(settings.Namespaces) > 0:
		return none
	}
	return own
}

// withNamedPorts lets each named port of a DNS rule mean the server's port. The real names end
// with the server's pod.
func (s server) withNamedPorts(p *policy.SelectorPolicy) *policy.Index {
	ports := types.NamedPorts{}
	for i := range p.Egress.Rules {
		r := &p.Egress.Rules[i]
		for _, port := range r.Ports {
			if port.Name != "" && isDNSRule(&r.Rule) {
				ports[types.NamedPort{Name: port.Name, Proto: port.Proto}] = s.addr.Port()
			}
		}
	}

	if len(ports) == 0 || !identity.IsPod(s.id) {
		return s.index
	}
	pod := policy.Pod{Identity: s.id, NamedPorts: ports}
	index, _ := s.index.Apply(policy.Events{Pods: map[netip.Addr]policy.Pod{s.addr.Addr(): pod}})
	return index
}

func isDNSRule(r *types.Rule) bool { return r.L7 != nil && r.L7.Parser == types.ParserDNS }

// levelOfRule judges a rule that allows the server. A rule for other traffic shares nothing:
// the owner of a web server could answer DNS queries on its port.
func (s server) levelOfRule(r *types.Rule, ofCluster bool) level {
	if r.L7 != nil && !isDNSRule(r) {
		return none
	}

	usualPort := s.addr.Port() == dnsPort
	onlyDNSPort := func(p types.Port) bool { return p.Port == dnsPort && p.End <= dnsPort }
	forDNS := isDNSRule(r) || (usualPort && slices.ContainsFunc(r.Ports, onlyDNSPort))

	switch {
	case ofCluster && (forDNS || usualPort), forDNS && s.namedBy(r):
		return shared
	case ofCluster || identity.IsPod(s.id) || identity.IsNode(s.id):
		return own
	case len(r.Peers) > 0 && !slices.ContainsFunc(r.Peers, selectsWorld):
		return own
	}
	return none
}

// namedBy reports whether the rule selects the server by its very address, by the name of its
// namespace (and of its cluster, if that is a peer), or as a node. Labels alone name nothing, because any tenant can copy them.
func (s server) namedBy(r *types.Rule) bool {
	return slices.ContainsFunc(r.Peers, func(p types.Peer) bool {
		ids, _ := s.index.Matches(p)
		switch {
		case len(ids) == 0:
			return false
		case p.CIDR != nil:
			return p.CIDR.Prefix.IsSingleIP()
		case identity.IsNode(s.id): // but not as a part of the entity cluster
			return !slices.ContainsFunc(r.Peers, func(p types.Peer) bool { return selectsReserved(p, identity.ReservedInit) })
		}
		return identity.IsPod(s.id) && namesOneOf(p, labels.KeyPodNamespace, labels.KeyNamespaceName) &&
			(!s.foreign || namesOneOf(p, labels.KeyCluster))
	})
}

// namesOneOf reports whether a selector lists the values of one of the keys.
func namesOneOf(p types.Peer, keys ...string) bool {
	return slices.ContainsFunc(p.Labels.Requirements(), func(q labels.Requirement) bool {
		return q.Operator == labels.In && slices.Contains(keys, q.Key)
	})
}

// selectsWorld reports whether a peer selects outside addresses that its author did not list.
func selectsWorld(p types.Peer) bool {
	if p.CIDR != nil {
		return p.CIDR.Prefix.Bits() == 0
	}
	return p.Name != "" || selectsReserved(p, identity.ReservedWorldIPv4) || selectsReserved(p, identity.ReservedWorldIPv6)
}

func selectsReserved(p types.Peer, id identity.NumericIdentity) bool {
	ls, _ := identity.LabelsOfReserved(id)
	return policy.IsWildcard(p) || (p.Labels != nil && p.Labels.Matches(ls))
}
