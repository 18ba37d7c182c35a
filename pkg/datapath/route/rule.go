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

// SetRules makes packets from the sources look into the table first, unless they have MainMark. Packets to the pods
// use the table main, also if another program's rule chooses a table by their source.
// It removes the rules for other sources and pods, and reports whether one for a source was missing.
func (t Table) SetRules(sources, pods []netip.Prefix) (added bool, _ error) {
	present, err := nldump.IPRules()
	if err != nil {
		return false, err
	}

	toPods, err := rulesToPods(pods, present)
	if err == nil {
		_, err = replaceRules(present, toPods, func(priority int) bool { return priority < markPriority })
	}
	if err != nil {
		return false, fmt.Errorf("set the routing rules for the pod CIDRs: %w", err)
	}

	added, err = replaceRules(present, t.rulesFrom(sources), func(priority int) bool { return priority == markPriority || priority == rulePriority })
	if err != nil {
		return false, fmt.Errorf("set the routing rules for table %d: %w", t, err)
	}
	return added, nil
}

func (t Table) rulesFrom(sources []netip.Prefix) (rules []ownRule) {
	for _, p := range sources {
		rules = append(rules,
			ownRule{priority: markPriority, source: p, table: unix.RT_TABLE_MAIN},
			ownRule{priority: rulePriority, source: p, table: int(t)})
	}
	return rules
}

// rulesToPods returns the rules that keep the pods in the table main. Each rule slows down all lookups,
// so a family without a foreign rule gets none, and neighbouring prefixes share one.
func rulesToPods(pods []netip.Prefix, present []netlink.Rule) (rules []ownRule, _ error) {
	for _, bits := range []int{32, 128} {
		priority, isNeeded := priorityBeforeForeign(present, bits)
		if !isNeeded {
			continue
		}

		var ofFamily netipx.IPSetBuilder
		for _, p := range pods {
			if p.Addr().BitLen() == bits {
				ofFamily.AddPrefix(p)
			}
		}
		merged, err := ofFamily.IPSet()
		if err != nil {
			return nil, err
		}

		for _, p := range merged.Prefixes() {
			rules = append(rules, ownRule{priority: priority, destination: p, table: unix.RT_TABLE_MAIN})
		}
	}
	return rules, nil
}

// priorityBeforeForeign returns a priority before those of all foreign rules for sources of that many bits, if there are any.
// No fixed one is low enough, because "ip rule add" without a priority puts its rule before all others.
func priorityBeforeForeign(present []netlink.Rule, bits int) (priority int, found bool) {
	first := markPriority
	for _, r := range present {
		if source, ok := foreignSource(r); ok && source.Addr().BitLen() == bits {
			first = min(first, r.Priority)
			found = true
		}
	}
	return max(0, first-1), found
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
	rules, err := nldump.IPRules()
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
