package route

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
)

// The priorities are after the table local (0) and before main (32766).
const (
	markPriority = 86
	rulePriority = 87
)

// MainMark makes a packet from the sources of SetRules skip the table. It fills all bits that Weir uses in a mark.
const MainMark = 0x0f000000

// ownRule is a routing rule of this package. It has a source or a destination.
type ownRule struct {
	priority            int
	source, destination netip.Prefix
	table               int
}

// SetRules makes packets from the sources look into the table first, unless they have MainMark. It removes
// such rules for other sources, and reports whether a rule was missing.
func (t Table) SetRules(sources []netip.Prefix) (added bool, _ error) {
	present, err := listRules()
	if err != nil {
		return false, err
	}

	var wanted []ownRule
	for _, p := range sources {
		wanted = append(wanted,
			ownRule{priority: markPriority, source: p, table: unix.RT_TABLE_MAIN},
			ownRule{priority: rulePriority, source: p, table: int(t)})
	}
	added, err = replaceRules(present, wanted, func(priority int) bool { return priority == markPriority || priority == rulePriority })
	if err != nil {
		return false, fmt.Errorf("set the routing rules for table %d: %w", t, err)
	}
	return added, nil
}

// KeepInMain makes the packets to these prefixes use the table main, although another program's rule chooses a table
// by their source. Without such a rule it adds none, because each rule slows down all lookups.
func KeepInMain(prefixes []netip.Prefix) error {
	present, err := listRules()
	if err != nil {
		return err
	}

	// Without a priority, "ip rule add" puts a rule before all others, so no fixed priority is low enough.
	priorityByBits := map[int]int{}
	for _, r := range present {
		if source, ok := foreignSource(r); ok {
			bits := source.Addr().BitLen()
			lowest, isKnown := priorityByBits[bits]
			if !isKnown {
				lowest = markPriority - 1
			}
			priorityByBits[bits] = max(0, min(lowest, r.Priority-1))
		}
	}

	var merged netipx.IPSetBuilder
	for _, p := range prefixes {
		merged.AddPrefix(p)
	}
	destinations, err := merged.IPSet()
	if err != nil {
		return err
	}

	var wanted []ownRule
	for _, p := range destinations.Prefixes() {
		if priority, isNeeded := priorityByBits[p.Addr().BitLen()]; isNeeded {
			wanted = append(wanted, ownRule{priority: priority, destination: p, table: unix.RT_TABLE_MAIN})
		}
	}
	if _, err := replaceRules(present, wanted, func(priority int) bool { return priority < markPriority }); err != nil {
		return fmt.Errorf("set the routing rules for the pod CIDRs: %w", err)
	}
	return nil
}

// replaceRules leaves only the wanted ones among Weir's rules of some priorities. It adds before it removes,
// so a rule that moves leaves no gap. Encryption and the egress gateway have rules at other priorities.
func replaceRules(present []netlink.Rule, wanted []ownRule, isCovered func(priority int) bool) (added bool, err error) {
	var stale []ownRule
	for _, r := range present {
		if r.Protocol != uint8(protocol) || !isCovered(r.Priority) {
			continue
		}
		found := ownRule{priority: r.Priority, table: r.Table}
		if r.Dst != nil {
			found.destination, _ = prefixOf(r.Dst)
		} else {
			found.source, _ = prefixOf(r.Src)
		}
		if i := slices.Index(wanted, found); i >= 0 {
			wanted = slices.Delete(wanted, i, i+1)
		} else {
			stale = append(stale, found)
		}
	}

	for _, r := range wanted {
		err = errors.Join(err, netlink.RuleAdd(r.inKernel()))
	}
	for _, r := range stale {
		err = errors.Join(err, netlink.RuleDel(r.inKernel()))
	}
	return len(wanted) > 0, err
}

func (o ownRule) inKernel() *netlink.Rule {
	r := netlink.NewRule()
	r.Table, r.Priority, r.Protocol = o.table, o.priority, uint8(protocol)
	if o.destination.IsValid() {
		r.Dst = netipx.PrefixIPNet(o.destination)
		r.Mask = new(uint32(MainMark)) // a packet with one of Weir's marks belongs to a later rule of Weir
		return r
	}

	r.Src = netipx.PrefixIPNet(o.source)
	if o.priority == markPriority {
		r.Mark = MainMark
		r.Mask = new(uint32(MainMark))
	}
	return r
}

// RuledSources returns the source prefixes of other programs' rules. It leaves out the rules that
// also ask for a mark or a device.
func RuledSources() (out []netip.Prefix, _ error) {
	rules, err := listRules()
	for _, r := range rules {
		if p, ok := foreignSource(r); ok {
			out = append(out, p)
		}
	}
	return out, err
}

// foreignSource returns the source prefix of a rule that counts for RuledSources.
func foreignSource(r netlink.Rule) (netip.Prefix, bool) {
	p, ok := prefixOf(r.Src)
	isPlain := !r.Invert && r.Mark == 0 && r.IifName+r.OifName == ""
	return p, ok && isPlain && r.Protocol != uint8(protocol)
}

// listRules returns the routing rules of both families.
func listRules() (all []netlink.Rule, _ error) {
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		rules, err := nldump.Rules(family)
		if err != nil && !errors.Is(err, unix.EAFNOSUPPORT) { // a kernel without IPv6
			return nil, fmt.Errorf("list the routing rules: %w", err)
		}
		all = append(all, rules...)
	}
	return all, nil
}
