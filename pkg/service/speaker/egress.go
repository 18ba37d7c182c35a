package speaker

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

// Gateway returns the member through which a group of egress traffic leaves; empty: no candidate lives.
// If no candidate can serve the group, it names one of them all the same.
func Gateway(group string, candidates []string, members map[string]Member) (gateway string) {
	var best uint64
	for _, node := range candidates {
		m := members[node]
		if !m.Gateway {
			continue
		}
		if score := gatewayScore(group, node, m); score >= best {
			best, gateway = score, node
		}
	}
	return gateway
}

// UsualGateway returns the result of Gateway while all candidates are healthy.
func UsualGateway(group string, candidates []string) string {
	members := map[string]Member{}
	for _, node := range candidates {
		members[node] = Member{Gateway: true}
	}
	return Gateway(group, candidates, members)
}

// GatewayMED returns the metric of a gateway's BGP route. A router keeps the route of a dead gateway for the hold time,
// and prefers the lower metric. A successor has a lower score than the gateway that it replaces, so its route wins at once.
func GatewayMED(group, node string, m Member) uint32 {
	return max(1, uint32(gatewayScore(group, node, m)>>32))
}

// gatewayScore is a rendezvous hash below two bits for the member's state. It must be the same in all releases.
func gatewayScore(group, node string, m Member) uint64 {
	sum := sha256.Sum256([]byte(group + "\x00" + node))
	score := binary.BigEndian.Uint64(sum[:]) >> 2
	switch {
	case m.IsUnfit(group):
		return score
	case m.Avoid:
		return 1<<62 | score
	}
	return 2<<62 | score
}

// IsUnfit reports whether the member has said that it cannot serve a group of egress traffic.
func (m Member) IsUnfit(group string) bool { return slices.Contains(m.Unfit, PolicyID(group)) }

// Range is some addresses of a pool.
type Range struct {
	From netip.Addr `json:"from"`
	To   netip.Addr `json:"to"`
}

func (p *Plan) addPools(c lbconfig.Cluster) {
	for o, pool := range lbconfig.Each[*lbconfig.Pool](c) {
		if pool.Disabled {
			continue
		}
		if p.Pools == nil {
			p.Pools = map[string][]Range{}
		}
		for _, r := range pool.Ranges {
			p.Pools[o.Name] = append(p.Pools[o.Name], Range{r.From(), r.To()})
		}
	}
}

// PoolWith returns a pool that may give an address to a Service; empty: there is none.
func (p Plan) PoolWith(addr netip.Addr) string {
	contains := func(r Range) bool { return !addr.Less(r.From) && !r.To.Less(addr) }
	for _, name := range slices.Sorted(maps.Keys(p.Pools)) {
		if slices.ContainsFunc(p.Pools[name], contains) {
			return name
		}
	}
	return ""
}

// NodeWith returns a node that has an address in its Node object; empty: there is none.
func (p Plan) NodeWith(addr netip.Addr) (first string) {
	for node, addrs := range p.Nodes {
		if slices.Contains(addrs, addr) && (first == "" || node < first) {
			first = node
		}
	}
	return first
}
