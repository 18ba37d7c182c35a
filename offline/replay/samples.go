package replay

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// samples returns a connection for each part of a widened row that the policies tell apart.
func (j *judge) samples(s *sighting) []connection {
	all := []connection{s.connection}
	row := s.row
	if row == nil || !row.Widened() {
		return all
	}

	rules := j.rules(j.cluster.End(s.from.addr), j.cluster.End(s.to.addr))
	if row.LastPort != 0 {
		all = vary(all, portsToTry(rules, row.Port, row.LastPort), func(c *connection, port uint16) { c.port = port })
	}
	all = vary(all, j.addressesToTry(row.From.Prefix), func(c *connection, a netip.Addr) { c.from = &end{addr: a} })
	all = vary(all, j.addressesToTry(row.To.Prefix), func(c *connection, a netip.Addr) { c.to = &end{addr: a} })
	if row.To.HasPattern() {
		all = vary(all, namesToTry(rules, row.To.Names[0]), func(c *connection, name string) {
			c.to = &end{addr: c.to.addr}
			c.to.Names = []string{name}
		})
	}

	switch q := row.Request; {
	case !q.Widened:
	case q.Protocol == "DNS":
		all = vary(all, namesToTry(rules, q.Name), func(c *connection, name string) { c.request.query = name })
	case q.Protocol == "TLS":
		all = vary(all, namesToTry(rules, q.Name), func(c *connection, name string) { c.request.serverName = name })
	default:
		all = vary(all, []string{"1", "any/other.path"}, func(c *connection, rest string) {
			c.request = request{method: cmp.Or(q.Method, "OTHER"), host: q.Name, path: cmp.Or(q.Path, "/") + rest, widened: true}
		})
	}
	return all
}

// vary repeats the connections for each value, if there is one.
func vary[T any](all []connection, values []T, set func(*connection, T)) (varied []connection) {
	if len(values) == 0 {
		return all
	}
	for _, c := range all {
		for _, v := range values {
			set(&c, v)
			varied = append(varied, c)
		}
	}
	return varied
}

func portsToTry(rules []policy.ResolvedRule, first, last uint16) []uint16 {
	ports := []uint16{first}
	for _, r := range rules {
		for _, p := range r.Ports {
			ports = append(ports, p.Port, max(p.Port, p.End)+1)
		}
	}
	slices.Sort(ports)
	return slices.DeleteFunc(slices.Compact(ports), func(port uint16) bool { return port < first || port > last })
}

func (j *judge) addressesToTry(within netip.Prefix) (addrs []netip.Addr) {
	if !within.IsValid() || within.IsSingleIP() {
		return nil
	}
	for _, r := range simulate.Regions([]netip.Prefix{within}, j.cluster) {
		if j.cluster.End(r.Addr).Labels.HasWorld() {
			addrs = append(addrs, r.Addr)
		}
	}
	return addrs
}

func namesToTry(rules []policy.ResolvedRule, pattern string) (names []string) {
	within := types.NameMatch(cmp.Or(pattern, string(types.AnyName)))
	named := []types.NameMatch{within}
	for _, r := range rules {
		if r.L7 != nil {
			named = slices.Concat(named, r.L7.DNS, r.L7.ServerNames)
		}
		for _, p := range r.Peers {
			named = append(named, cmp.Or(p.Name, within))
		}
	}

	for _, m := range named {
		if name := m.Example(); (m == within || within.Matches(name)) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
