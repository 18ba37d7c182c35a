package mesh

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Member is a cluster as the other one will know it.
type Member struct {
	Name      string         `json:"name"`
	Context   string         `json:"context"`
	Nodes     int            `json:"nodes"`
	Servers   []string       `json:"servers"`
	PodCIDRs  []netip.Prefix `json:"podCIDRs"`
	NodeCIDRs []netip.Prefix `json:"nodeCIDRs"`
	// Replaces means that another cluster has had the name, such as this one before it was rebuilt.
	Replaces bool `json:"replaces,omitempty"`

	former       *meshapi.WeirPeer // in the other cluster; nil: none
	foundServers bool              // Servers are the join's choice
}

// isNew reports whether the other cluster does not import this one yet.
func (m Member) isNew() bool { return m.former == nil || m.Replaces }

// describe returns a cluster as the other one will know it, without the ranges that its nodes add.
func describe(s, other *side) Member {
	m := Member{Name: chooseName(s, other), Context: s.API.Context, Nodes: s.nodes}

	var former meshapi.PeerSpec
	if i := slices.IndexFunc(other.peers, func(p meshapi.WeirPeer) bool { return p.Name == m.Name }); i >= 0 {
		m.former = &other.peers[i]
		m.Replaces = cmp.Or(m.former.Annotations[uidAnnotation], s.uid) != s.uid
		former = m.former.Spec
	}

	m.PodCIDRs = union(s.podRanges, s.nodePrefixes, v1alpha1.Prefixes(former.PodCIDRs))
	m.NodeCIDRs = union(s.NodeCIDRs, v1alpha1.Prefixes(former.NodeCIDRs))
	m.Servers, m.foundServers = chooseServers(s, m.former)
	return m
}

// chooseServers follows the kubeconfig, unless a user has chosen the servers by the flag or in the WeirPeer.
func chooseServers(s *side, former *meshapi.WeirPeer) (servers []string, found bool) {
	switch {
	case len(s.Servers) > 0:
		return s.Servers, false
	case former == nil:
		return s.foundServers, true
	}

	stored := former.Spec.Servers
	noted, hasNote := former.Annotations[foundAnnotation]
	switch {
	case len(s.foundServers) == 0:
		return stored, false
	case noted == strings.Join(stored, ","), !hasNote && slices.Equal(stored, s.foundServers):
		return s.foundServers, true
	case hasNote || isRead(former.Status):
		return stored, false
	}

	// A join of 0.5.0 did not note who chose, and its servers fail. The operator tries each in turn.
	others := slices.DeleteFunc(slices.Clone(stored), func(server string) bool { return slices.Contains(s.foundServers, server) })
	return slices.Concat(s.foundServers, others), false
}

func isRead(s meshapi.PeerStatus) bool { return s.State == meshapi.Connected && s.Problem == "" }

// chooseName prefers cluster-name to the context, because policies that were written for Cilium name that.
func chooseName(s, other *side) string {
	var joinedAs, lost string
	for _, peer := range other.peers {
		if peer.Annotations[uidAnnotation] == s.uid {
			joinedAs = peer.Name
		}
		if joinContext(peer) == s.API.Context && !isRead(peer.Status) {
			lost = peer.Name
		}
	}

	own := s.setting("cluster-name")
	if own == unnamed || own == other.setting("cluster-name") {
		own = ""
	}
	return cmp.Or(s.Name, joinedAs, own, cmp.Or(s.names...), lost, s.API.Context)
}

func (p *Plan) addNodeRanges(i int) {
	m, s := &p.Members[i], p.sides[i]
	there := p.sides[1-i]
	avoid := slices.Concat(p.Members[0].PodCIDRs, p.Members[1].PodCIDRs, there.serviceRanges)
	for _, third := range there.peers {
		avoid = append(avoid, v1alpha1.Prefixes(third.Spec.PodCIDRs)...)
	}

	// Ranges that were given or stored may be meant as a limit, so they grow only by the subnets of present nodes.
	network := subnet
	if m.isNew() && len(s.NodeCIDRs) == 0 {
		network = site
	}
	m.NodeCIDRs = nodeRanges(m.NodeCIDRs, s.internal, s.external, network, avoid)

	if network == site {
		p.Notes = append(p.Notes, fmt.Sprintf("%s: its new nodes are accepted in %s; --node-cidr %[1]s=CIDR gives other ranges", m.Name, listed(m.NodeCIDRs)))
	}
}

func (p *Plan) addNotes(i int) {
	m, s := p.Members[i], p.sides[i]
	for _, note := range s.notes {
		p.Notes = append(p.Notes, m.Name+": "+note)
	}

	if s.singleOperator {
		p.Notes = append(p.Notes, m.Name+": it has a single operator, without which it misses the peer's new pods, "+
			"and kube-proxy and ingress controllers do not fail over; set the chart's value operator.replicas to 2")
	}

	onlyOfNodes := slices.Equal(m.PodCIDRs, union(s.nodePrefixes))
	if len(s.podRanges) == 0 && onlyOfNodes {
		p.Notes = append(p.Notes, fmt.Sprintf("%s: only the pod CIDRs of its present nodes are known, so a new node needs another join; "+
			"give the whole range with --pod-cidr %[1]s=CIDR", m.Name))
	}
}

// peer returns the WeirPeer that stands for a member in the other cluster.
func (p *Plan) peer(member int) meshapi.WeirPeer {
	m := p.Members[member]
	peer := meshapi.WeirPeer{
		TypeMeta: metav1.TypeMeta{APIVersion: meshapi.APIVersion, Kind: meshapi.PeerKind},
		ObjectMeta: metav1.ObjectMeta{
			Name: m.Name,
			Annotations: map[string]string{
				uidAnnotation:       p.sides[member].uid,
				contextAnnotation:   m.Context,
				foundAnnotation:     "",
				mesh.PeerAnnotation: p.Members[1-member].Name,
			},
		},
		Spec: meshapi.PeerSpec{
			Servers:   m.Servers,
			Secret:    secretName(m.Name),
			PodCIDRs:  v1alpha1.Texts(m.PodCIDRs),
			NodeCIDRs: v1alpha1.Texts(m.NodeCIDRs),
		},
	}
	if m.foundServers {
		peer.Annotations[foundAnnotation] = strings.Join(m.Servers, ",")
	}
	if m.former != nil {
		peer.Spec.ExpireAfter = m.former.Spec.ExpireAfter
	}
	return peer
}

// String is a line for people.
func (m Member) String() string {
	return fmt.Sprintf("%s: %s in %s; pods in %s; API server %s",
		m.Name, spell.Count(m.Nodes, "node"), listed(m.NodeCIDRs), listed(m.PodCIDRs), strings.Join(m.Servers, ", "))
}
