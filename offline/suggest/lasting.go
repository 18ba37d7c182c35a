package suggest

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// apiPorts are those of API servers. On any other port, a node that runs one is just a node.
var apiPorts = []uint16{443, 6443, 8443, 16443}

// onAnyNode returns the flows that keep a connection allowed when its pod moves to another node.
func (m *maker) onAnyNode(s *sighting) (flows []flow) {
	f := s.flow
	as := func(peer **end, entities ...string) []flow {
		for _, entity := range entities {
			*peer = new(**peer)
			(*peer).entity = entity
			flows = append(flows, f)
		}
		return flows
	}

	known := s.row != nil && m.inventory != nil
	fromOtherNode := f.from.node && f.from.entity != labels.NameHost
	fromOutside := f.from.outside() || f.from.entity == labels.NameWorld || fromOtherNode
	fromBridge := f.from.masqueraded && f.from.outside()
	toAPIService := s.row != nil && s.row.Example.Service == "default/kubernetes"
	switch {
	case s.asksDNSCache && m.isUsualDNS(s.service): // this rule also holds on a node without a cache
		f.to = new(m.kubeDNS())
		f.onlyEgress = true
	case m.opts.Kind == k8s.KindNetworkPolicy:
		if f.from.masqueraded || fromOtherNode || f.to.node {
			s.note = m.ruleNote("a NetworkPolicy can name nodes only by their addresses, so these rules may not hold when a pod moves")
		}
	case (fromBridge || fromOtherNode) && known && m.inventory.IsOnlyHostPort(s.row.To, f.port.number):
		// Outside clients of a host port keep their addresses. Pods get that of their node, or of its bridge.
		if fromBridge {
			s.note = "pods reach the host port from their node's bridge, which counts as world"
			return as(&f.from, labels.WorldLabel(f.from.addr).Key, labels.NameRemoteNode)
		}
		return as(&f.from, labels.NameRemoteNode)
	case f.from.masqueraded, fromOutside && known && m.inventory.IsPublic(s.row.To, f.port.number):
		s.note = "the port is public, and nodes forward its clients"
		m.ruleNote("%s are public on %d/%s, so the world is allowed, and so are the nodes that forward its clients",
			describe(f.to), f.port.number, f.port.proto)
		return as(&f.from, labels.NameWorld, labels.NameRemoteNode)
	// The own node may be the kubelet, whose probes need no rule. But a probe uses no cluster IP, and only a probed port.
	// If the pod's probes are unknown, any port may be one.
	case f.from.entity == labels.NameHost && (s.viaService || (known && !m.inventory.MayBeProbed(s.row.To, f.port.number))):
		return as(&f.from, labels.NameRemoteNode)
	case f.from.entity == labels.NameHost && m.admitsNodes(f.to.namespace):
	case f.from.entity == labels.NameHost && s.row != nil:
		m.note("connections from a pod's own node that may be probes got no rule; another client in the node's network needs the entity remote-node")
	case f.from.node && known:
		return as(&f.from, labels.NameRemoteNode)
	case f.to.apiServer && (slices.Contains(apiPorts, f.port.number) || toAPIService):
		return as(&f.to, labels.NameKubeAPIServer)
	// A client that calls an agent at the address of its own node does so wherever it runs.
	case f.to.entity == labels.NameHost && !s.viaService && !m.inventory.MayMoveBetweenNodes(f.port.number):
	case f.to.node && (known || s.viaService) && !f.to.addr.IsLinkLocalUnicast():
		return as(&f.to, labels.NameHost, labels.NameRemoteNode)
	}
	return []flow{f}
}

// isFromBridge reports whether a flow stands for the pods that call a host port on their own node.
func isFromBridge(f flow) bool {
	return f.from.entity == labels.NameWorldIPv4 || f.from.entity == labels.NameWorldIPv6
}

func openHostPort(w *workload, p port) string {
	return fmt.Sprintf("%s: the rule for the pods that call its host port %s also allows outside clients", w, p)
}

// denyOutside keeps outside clients from the host ports that only pods have used. No rule names a node's bridge alone:
// the entity world of its family matches it, and no CIDR does. So CIDRs deny the rest of the world again.
func (m *maker) denyOutside(s subject) (rules []api.IngressDenyRule) {
	halves := map[string][]string{labels.NameWorldIPv4: {"0.0.0.0/1", "128.0.0.0/1"}, labels.NameWorldIPv6: {"::/1", "8000::/1"}}
	for _, f := range s.ingress {
		if !isFromBridge(f) {
			continue
		}

		isOutsideCall := func(o flow) bool {
			return o.port.covers(f.port) && (o.from.outside() || o.from.entity == labels.NameWorld)
		}
		switch {
		case slices.ContainsFunc(s.ingress, isOutsideCall):
		case len(m.policiesOf(s.workload)) > 0 || m.growth.admitsOutside(s.workload, f.port): // a deny would override them
			m.warnOf(s.workload, warnings.OpenHostPort, f.port.String(), "%s", openHostPort(s.workload, f.port))
		default:
			hostPort := api.PortProtocol{Port: strconv.Itoa(int(f.port.number)), Protocol: f.port.proto.String()}
			rules = append(rules, api.IngressDenyRule{
				IngressPeers: api.IngressPeers{FromCIDR: halves[f.from.entity]},
				ToPorts:      []api.PortRule{{Ports: []api.PortProtocol{hostPort}}},
			})
		}
	}

	slices.SortFunc(rules, func(a, b api.IngressDenyRule) int { return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	return slices.CompactFunc(rules, func(a, b api.IngressDenyRule) bool { return fmt.Sprint(a) == fmt.Sprint(b) })
}
