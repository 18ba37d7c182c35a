package kernel

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/route"
)

// Linux routes a forwarded packet before it translates the source, so "ip rule from EGRESS-IP" never
// matches. The packets of such an address get a mark, and each of its rules a copy that asks for the mark.

// steeringMarks are values of markMask that nothing else uses.
var steeringMarks = []uint32{0x01000000, 0x02000000, 0x03000000, 0x04000000, 0x06000000}

// mainPriority is that of the kernel's rule for the main table.
const mainPriority = 32766

// Steering has the egress addresses that follow their routing rules, or the routes of their device. The zero value has none.
type Steering struct{ ways []way }

// way is the addresses of one family that have the same rules.
type way struct {
	addresses []netip.Addr
	rules     []rule // without source and mark; at least one
	mark      uint32
	routes    []DeviceRoute // of the table of its only rule; none: its rules are copies
}

// DeviceRoute is a route of the main table through one device.
type DeviceRoute struct {
	To     netip.Prefix
	Device int
	Via    netip.Addr // invalid: the destination is on the link
}

// Add makes the packets of an address follow its rules among all of the node. It returns false if there
// are none, if they cannot be copied, or if no mark is left.
func (s *Steering) Add(a netip.Addr, all []netlink.Rule) bool {
	rules := rulesFor(a, all)
	return len(rules) > 0 && s.add(a, rules, nil)
}

// Bind makes the packets of an address prefer the routes of one device, which must have distinct destinations.
// It returns false if no mark is left, or if the address follows rules.
func (s *Steering) Bind(a netip.Addr, routes []DeviceRoute) bool {
	own := rule{family: int(familyOf(a)), priority: podPriority + 1, table: tableFor(fmt.Append(nil, routes))}
	return s.add(a, []rule{own}, routes)
}

func (s *Steering) add(a netip.Addr, rules []rule, routes []DeviceRoute) bool {
	if i := slices.IndexFunc(s.ways, func(w way) bool { return slices.Contains(w.addresses, a) }); i >= 0 {
		return slices.Equal(s.ways[i].rules, rules)
	}

	used := 0
	for i, w := range s.ways {
		if slices.Equal(w.rules, rules) {
			s.ways[i].addresses = append(w.addresses, a)
			return true
		}
		if w.rules[0].family == rules[0].family {
			used++
		}
	}

	if used == len(steeringMarks) {
		return false
	}
	s.ways = append(s.ways, way{addresses: []netip.Addr{a}, rules: rules, mark: steeringMarks[used], routes: routes})
	return true
}

// rulesFor returns the rules that name an address as their source, in the kernel's order.
func rulesFor(a netip.Addr, all []netlink.Rule) (copies []rule) {
	priority := podPriority
	for _, r := range all {
		one := decodeRule(int(familyOf(a)), r)
		if r.Protocol == route.Protocol || !one.from.Contains(a) || hasFurtherConditions(r) {
			continue
		}

		// Copies follow Weir's other rules. Their priorities differ, because they are written in any order.
		priority = max(priority+1, r.Priority)
		passesMain := r.Priority < mainPriority && priority >= mainPriority
		if passesMain || r.Goto >= 0 || r.SuppressPrefixlen >= 0 || r.SuppressIfgroup >= 0 {
			return nil
		}
		copies = append(copies, rule{family: one.family, priority: priority, to: one.to, table: one.table})
	}
	return copies
}

// hasFurtherConditions reports whether a rule is for only some of the node's packets between its addresses.
func hasFurtherConditions(r netlink.Rule) bool {
	byDevice := r.OifName != "" || (r.IifName != "" && r.IifName != "lo")
	byHeader := r.Tos != 0 || r.IPProto != 0 || r.Sport != nil || r.Dport != nil
	return byDevice || byHeader || r.Invert || r.Mark != 0 || r.UIDRange != nil
}

func (s Steering) markOf(a netip.Addr) (mark uint32, found bool) {
	for _, w := range s.ways {
		if slices.Contains(w.addresses, a) {
			return w.mark, true
		}
	}
	return 0, false
}

// addRules adds the copies. Replies have the mark too, so that rp_filter finds the route of the request.
// That is why a copy matches only the packets of pods, and the gateway's own ICMP errors.
func (s Steering) addRules(rules map[rule]bool, pools []netip.Prefix) {
	for _, w := range s.ways {
		family := w.rules[0].family
		rules[rule{family: family, priority: gatewayPriority, mark: w.mark, mask: markMask, table: returnTable}] = true

		// A reverse path filter of nftables asks for the route to a local pod as if the node itself sent.
		ofFamily := slices.DeleteFunc(slices.Clone(pools), func(p netip.Prefix) bool { return int(familyOf(p.Addr())) != family })
		for _, pool := range ofFamily {
			rules[rule{family: family, priority: gatewayPriority, to: pool, mark: w.mark, mask: markMask, table: route.MainTable}] = true
		}

		for _, r := range w.rules {
			r.mark, r.mask = w.mark, markMask
			for _, device := range []string{Device, "lo"} {
				byDevice := r
				byDevice.device = device
				rules[byDevice] = true
			}
			for _, pool := range ofFamily {
				r.from = pool
				rules[r] = true
			}
		}
	}
}

func (s Steering) addRoutes(routes map[routeKey]target) {
	for _, w := range s.ways {
		for _, r := range w.routes {
			routes[routeKey{w.rules[0].table, r.To, deviceMetric}] = target{device: r.Device, nextHop: r.Via}
		}
	}
}

// steer sets the marks: that of a reply while it still has the egress address, and that of a request after choose.
// An ICMP error about a reply, such as "too big", gets the egress address too, and so needs the route of a request.
func (b *builder) steer() {
	if len(b.Steering.ways) == 0 {
		return
	}
	replies := b.BaseChain(table, "steer_replies", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -110)
	requests := b.BaseChain(table, "steer_requests", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -89)
	icmpErrors := b.BaseChain(table, "steer_errors", nftables.ChainTypeRoute, nftables.ChainHookOutput, -89)
	for i, w := range b.Steering.ways {
		b.eachFamily(fmt.Sprint("steered_", i), w.addresses, func(f nft.Family, steered nft.Exprs) {
			for _, owner := range []uint32{ofLocalPod, ofRemotePod} {
				b.Append(replies, "", destination(f), steered, isReply, hasConnectionMark(owner), setMark(w.mark))
				b.Append(icmpErrors, "", isOriginal, hasConnectionMark(owner), translatedSource(f), steered, setMark(w.mark))
			}
		})
	}

	b.eachSource(requests, func(add addRule, _ Translation, a netip.Addr) {
		if mark, found := b.Steering.markOf(a); found {
			add("", setMark(mark))
		}
	})
	b.eachRoute(requests, func(add addRule, r routeMatch) {
		if mark, found := b.Steering.markOf(r.address); found {
			add("", isOriginal, hasMark(markExempt), destination(r.family), b.inside[r.family].Missing(), setMark(mark))
		}
	}, source)
}
