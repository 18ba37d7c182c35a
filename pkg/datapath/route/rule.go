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

// sourceRule is a routing rule of SetRules.
type sourceRule struct {
	priority int
	source   netip.Prefix
	table    int
}

// SetRules makes packets from the sources look into the table first, unless they have MainMark. It removes
// Weir's other rules, and reports whether a rule was missing.
func (t Table) SetRules(sources []netip.Prefix) (added bool, err error) {
	var missing []sourceRule
	for _, p := range sources {
		missing = append(missing, sourceRule{markPriority, p, unix.RT_TABLE_MAIN}, sourceRule{rulePriority, p, int(t)})
	}
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		rules, failed := nldump.Rules(family)
		if failed != nil && !errors.Is(failed, unix.EAFNOSUPPORT) { // a kernel without IPv6
			return false, fmt.Errorf("list the routing rules: %w", failed)
		}
		for _, r := range rules {
			if r.Protocol != uint8(protocol) || (r.Priority != markPriority && r.Priority != rulePriority) { // encryption has a rule of its own
				continue
			}
			p, _ := prefixOf(r.Src)
			found := sourceRule{r.Priority, p, r.Table}
			if i := slices.Index(missing, found); i >= 0 {
				missing = slices.Delete(missing, i, i+1)
			} else {
				err = errors.Join(err, netlink.RuleDel(found.inKernel()))
			}
		}
	}
	for _, r := range missing {
		err = errors.Join(err, netlink.RuleAdd(r.inKernel()))
	}
	if err != nil {
		return false, fmt.Errorf("set the routing rules for table %d: %w", t, err)
	}
	return len(missing) > 0, nil
}

func (s sourceRule) inKernel() *netlink.Rule {
	r := netlink.NewRule()
	r.Src, r.Table, r.Priority, r.Protocol = netipx.PrefixIPNet(s.source), s.table, s.priority, uint8(protocol)
	if s.priority == markPriority {
		r.Mark = MainMark
		r.Mask = new(uint32(MainMark))
	}
	return r
}

// RuledSources returns the source prefixes of other programs' rules. It leaves out the rules that
// also ask for a mark or a device.
func RuledSources() (out []netip.Prefix, _ error) {
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		rules, err := nldump.Rules(family)
		if err != nil && !errors.Is(err, unix.EAFNOSUPPORT) { // a kernel without IPv6
			return nil, fmt.Errorf("list the routing rules: %w", err)
		}
		for _, r := range rules {
			plain := !r.Invert && r.Mark == 0 && r.IifName+r.OifName == ""
			if p, ok := prefixOf(r.Src); ok && plain && r.Protocol != uint8(protocol) {
				out = append(out, p)
			}
		}
	}
	return out, nil
}
