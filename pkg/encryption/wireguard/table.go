package wireguard

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
)

// rulePriority is after the tunnel's rules, and before the table main.
const rulePriority = 88

// Unreachable takes the place of a link's index in a route that refuses its packets.
const Unreachable = -1

// Table is the routing table for the outer packets of the tunnel. A packet for which it has no route
// goes on to the table main, so it leaves in plaintext.
type Table struct {
	ID         int
	Protocol   uint8  // marks routes and rules as Weir's
	Mark, Mask uint32 // of the packets
}

// Routes has the index of a link for each prefix.
type Routes map[netip.Prefix]int

// Routes returns the routes of Weir.
func (t Table) Routes() (Routes, error) {
	filter := &netlink.Route{Table: t.ID, Protocol: netlink.RouteProtocol(t.Protocol)}
	list, err := nldump.FilteredRoutes(netlink.FAMILY_ALL, filter, netlink.RT_FILTER_TABLE|netlink.RT_FILTER_PROTOCOL)
	if err != nil {
		return nil, fmt.Errorf("list the routes of table %d: %w", t.ID, err)
	}

	routes := Routes{}
	for _, r := range list {
		switch {
		case r.Dst == nil || r.Gw != nil:
		case r.Type == unix.RTN_UNREACHABLE:
			routes[prefixOf(r.Dst)] = Unreachable
		case r.Type == unix.RTN_UNICAST:
			routes[prefixOf(r.Dst)] = r.LinkIndex
		}
	}
	return routes, nil
}

// SetRoutes turns have, a result of Routes, into wanted. Each route changes by one write, and
// removals come last. It goes on after a failure, and returns the first one.
func (t Table) SetRoutes(have, wanted Routes) (changed bool, first error) {
	note := func(p netip.Prefix, err error) {
		changed = true
		if err != nil && first == nil {
			first = fmt.Errorf("change the route to %s in table %d: %w", p, t.ID, err)
		}
	}

	for p, index := range wanted {
		if have[p] != index {
			note(p, netlink.RouteReplace(t.route(p, index)))
		}
	}

	for p, index := range have {
		if _, stays := wanted[p]; !stays {
			if err := netlink.RouteDel(t.route(p, index)); !errors.Is(err, unix.ESRCH) {
				note(p, err)
			}
		}
	}
	return changed, first
}

func (t Table) route(p netip.Prefix, index int) *netlink.Route {
	r := &netlink.Route{Dst: netipx.PrefixIPNet(p), Table: t.ID, Protocol: netlink.RouteProtocol(t.Protocol), Type: unix.RTN_UNREACHABLE}
	if index != Unreachable {
		r.Type = unix.RTN_UNICAST
		r.LinkIndex = index
	}
	return r
}

// EnsureRules sends the tunnel's packets to the table, and then removes the rules for other tables.
// It reports whether a rule was missing.
func (t Table) EnsureRules() (added bool, _ error) {
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		err := netlink.RuleAdd(t.rule(family))
		if err != nil && !errors.Is(err, unix.EEXIST) && !isMissingFamily(err) {
			return false, fmt.Errorf("add the routing rule for table %d: %w", t.ID, err)
		}
		added = added || err == nil
	}
	return added, t.removeRules(t.ID)
}

func isMissingFamily(err error) bool { return errors.Is(err, unix.EAFNOSUPPORT) }

func (t Table) rule(family int) *netlink.Rule {
	r := netlink.NewRule()
	r.Family = family
	r.Table = t.ID
	r.Priority = rulePriority
	r.Protocol = t.Protocol
	r.Mark, r.Mask = t.Mark, &t.Mask
	return r
}

// ownRules returns the rules of all tables.
func (t Table) ownRules() (own []netlink.Rule, _ error) {
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		rules, err := nldump.Rules(family)
		if err != nil && !isMissingFamily(err) && !errors.Is(err, unix.EOPNOTSUPP) { // a single node needs no kernel with rules
			return nil, fmt.Errorf("list the routing rules: %w", err)
		}
		for _, r := range rules {
			if r.Protocol == t.Protocol && r.Priority == rulePriority {
				r.Family = family
				own = append(own, r)
			}
		}
	}
	return own, nil
}

// removeRules removes the rules and routes of all tables but one.
func (t Table) removeRules(keep int) error {
	rules, err := t.ownRules()
	for _, r := range rules {
		t.ID = r.Table
		if t.ID != keep {
			err = errors.Join(err, t.flush())
			if failed := netlink.RuleDel(t.rule(r.Family)); failed != nil {
				err = errors.Join(err, fmt.Errorf("remove the routing rule for table %d: %w", t.ID, failed))
			}
		}
	}
	return err
}

func (t Table) flush() error {
	have, err := t.Routes()
	if err == nil {
		_, err = t.SetRoutes(have, nil)
	}
	return err
}

// Clear removes rules and routes, so that the tunnel's packets leave in plaintext.
func (t Table) Clear() error { return errors.Join(t.removeRules(0), t.flush()) }

// Installed names the devices and rules that the node has.
func Installed(t Table) (found []string, err error) {
	rules, err := t.ownRules()
	if len(rules) > 0 {
		found = append(found, fmt.Sprintf("routing rules for table %d, with its routes", rules[0].Table))
	}
	for slot := range Slots {
		if d, _ := Find(slot); d.InUse() { // one that cannot be read is not Weir's, or has lost its wireguard-go
			found = append(found, "device "+Name(slot))
		}
	}
	return found, err
}
