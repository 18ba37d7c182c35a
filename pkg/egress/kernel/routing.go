package kernel

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/rtnl"
	"github.com/weirnet/weir/pkg/types"
)

// The routing rules follow those of the tunnel and of encryption.
const (
	gatewayPriority = 89
	podPriority     = 90
)

// replyMAC is the inner destination of the replies that a gateway returns. It does not change between releases.
var replyMAC = types.MAC{0x07, 0x57, 0, 0, 0, 1}

// routing is the neighbours, routes and routing rules of the egress gateway.
type routing struct {
	neighbours map[netip.Addr]types.MAC
	routes     map[routeKey]target
	rules      map[rule]bool
}

// rule is a routing rule.
type rule struct {
	family     int
	priority   int
	from, to   netip.Prefix // invalid: all
	device     string       // by which packets arrive; empty: any
	mark, mask uint32
	table      int // 0: the rule drops
}

func hostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// routing returns what the state needs, if the device has this index.
func (s *State) routing(device int) routing {
	want := routing{map[netip.Addr]types.MAC{}, map[routeKey]target{}, map[rule]bool{}}
	intoDevice := func(table int, prefix netip.Prefix, mac types.MAC, path Path) {
		nextHop := s.Network.nextHop(mac, prefix.Addr().Is6())
		want.neighbours[nextHop] = mac
		want.routes[routeKey{table, prefix, deviceMetric}] = target{device, nextHop, path}
	}

	for _, g := range s.Groups {
		table := g.Table()
		for _, pod := range g.Pods {
			want.rules[rule{family: int(familyOf(pod)), priority: podPriority, from: hostPrefix(pod), mask: markMask, table: table}] = true
		}
		for _, r := range g.Routes {
			for _, prefix := range r.Destinations.Prefixes() {
				if !s.Network.has(prefix.Addr()) {
					continue
				}
				want.routes[routeKey{table, prefix, unreachableMetric}] = target{}
				if r.Path.Remote.IsValid() && device != 0 {
					intoDevice(table, prefix, r.MAC, r.Path)
				}
			}
		}
	}

	// A gateway that forwarded packets for a moving address would send redirects and errors from its own.
	for _, a := range s.movingAddresses() {
		want.rules[rule{family: int(familyOf(a)), priority: gatewayPriority, to: hostPrefix(a)}] = true
	}

	s.Steering.addRules(want.rules, s.Network.Pools)
	s.Steering.addRoutes(want.routes)

	if len(s.Translations) == 0 || device == 0 {
		return want
	}
	for prefix, path := range s.Network.Returns {
		intoDevice(returnTable, prefix, replyMAC, path)
		family := int(familyOf(prefix.Addr()))
		want.rules[rule{family: family, priority: gatewayPriority, mark: markReturn, mask: markMask, table: returnTable}] = true
	}
	return want
}

// readRouting returns what the kernel has. device may be 0.
func readRouting(device int) (has routing, err error) {
	if has.routes, err = readRoutes(); err != nil {
		return has, err
	}
	if has.rules, err = readRules(); err != nil {
		return has, err
	}

	has.neighbours = map[netip.Addr]types.MAC{}
	if device == 0 {
		return has, nil
	}
	neighbours, err := nldump.Neighbours(device, netlink.FAMILY_ALL)
	if err != nil {
		return has, fmt.Errorf("list the neighbours of %s: %w", Device, err)
	}
	for _, n := range neighbours {
		if a, ok := netipx.FromStdIP(n.IP); ok && n.State == netlink.NUD_PERMANENT && len(n.HardwareAddr) == len(types.MAC{}) {
			has.neighbours[a] = types.MAC(n.HardwareAddr)
		}
	}
	return has, nil
}

func readRules() (map[rule]bool, error) {
	rules, err := nldump.IPRules()
	if err != nil {
		return nil, err
	}

	out := map[rule]bool{}
	for _, r := range rules {
		if r.Protocol == route.Protocol && (r.Priority == gatewayPriority || r.Priority == podPriority || slices.Contains(steeringMarks, r.Mark)) {
			out[decodeRule(r.Family, r)] = true
		}
	}
	return out, nil
}

func decodeRule(family int, from netlink.Rule) rule {
	r := rule{family: family, priority: from.Priority, device: from.IifName, mark: from.Mark, table: from.Table}
	if from.Mask != nil {
		r.mask = *from.Mask
	}
	if from.Src != nil {
		r.from, _ = netipx.FromStdIPNet(from.Src)
	}
	if from.Dst != nil {
		r.to, _ = netipx.FromStdIPNet(from.Dst)
	}
	return r
}

func (r rule) encode() *netlink.Rule {
	out := netlink.NewRule()
	out.Family = r.family
	out.Priority = r.priority
	out.Protocol = route.Protocol
	out.Table = r.table
	out.IifName = r.device
	out.Mark = r.mark
	if r.mask != 0 {
		out.Mask = &r.mask
	}
	if r.from.IsValid() {
		out.Src = netipx.PrefixIPNet(r.from)
	}
	if r.to.IsValid() {
		out.Dst = netipx.PrefixIPNet(r.to)
	}
	if r.table == 0 {
		out.Type = unix.FR_ACT_BLACKHOLE
	}
	return out
}

func (r routing) equal(other routing) bool {
	return maps.Equal(r.neighbours, other.neighbours) && maps.Equal(r.routes, other.routes) && maps.Equal(r.rules, other.rules)
}

// The methods below change the kernel, and their receiver with it.

// addRoutes writes the neighbours and routes that are missing or differ.
func (r routing) addRoutes(want routing, device int) error {
	for nextHop, mac := range want.neighbours {
		if r.neighbours[nextHop] == mac {
			continue
		}
		n := &netlink.Neigh{LinkIndex: device, State: netlink.NUD_PERMANENT, IP: nextHop.AsSlice(), HardwareAddr: mac[:]}
		if err := rtnl.Handle().NeighSet(n); err != nil {
			return fmt.Errorf("write the neighbour %s of %s: %w", nextHop, Device, err)
		}
		r.neighbours[nextHop] = mac
	}

	return withRoutes(func(s routeSocket) error {
		for key, to := range want.routes {
			if has, exists := r.routes[key]; exists && has == to {
				continue
			}
			if err := s.put(key, to); err != nil {
				return err
			}
			r.routes[key] = to
		}
		return nil
	})
}

// pruneRoutes removes the routes and neighbours that are not wanted.
func (r routing) pruneRoutes(want routing, device int) error {
	err := withRoutes(func(s routeSocket) error {
		for key := range r.routes {
			if _, wanted := want.routes[key]; wanted {
				continue
			}
			if err := s.remove(key); err != nil {
				return err
			}
			delete(r.routes, key)
		}
		return nil
	})
	if err != nil {
		return err
	}

	for nextHop := range r.neighbours {
		if _, wanted := want.neighbours[nextHop]; wanted {
			continue
		}
		err := rtnl.Handle().NeighDel(&netlink.Neigh{LinkIndex: device, IP: nextHop.AsSlice()})
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("remove the neighbour %s of %s: %w", nextHop, Device, err)
		}
		delete(r.neighbours, nextHop)
	}
	return nil
}

func (r routing) addRules(want routing) error {
	for one := range want.rules {
		if r.rules[one] {
			continue
		}
		if err := rtnl.Handle().RuleAdd(one.encode()); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("add a routing rule for table %d: %w", one.table, err)
		}
		r.rules[one] = true
	}
	return nil
}

func (r routing) removeRules(chosen func(rule) bool) error {
	for one := range r.rules {
		if !chosen(one) {
			continue
		}
		if err := rtnl.Handle().RuleDel(one.encode()); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("remove a routing rule for table %d: %w", one.table, err)
		}
		delete(r.rules, one)
	}
	return nil
}
