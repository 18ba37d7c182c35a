package attach

import (
	"fmt"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
)

// Stamp describes the programs that TCX runs on a link. It differs after a change of them.
type Stamp [2]struct {
	revision uint64
	first    ebpf.ProgramID
}

// StampOf is a cheap way to find changes of TCX, which the kernel does not announce.
func StampOf(ifindex int) (s Stamp) {
	for i, h := range hooks() {
		if found, err := link.QueryPrograms(link.QueryOptions{Target: ifindex, Attach: h.tcx}); err == nil && len(found.Programs) > 0 {
			s[i].revision, s[i].first = found.Revision, found.Programs[0].ID
		}
	}
	return s
}

// InFront describes the programs and filters of others that get a link's packets before ours.
func InFront(ifindex int, ours Attached) (foreign []string) {
	defer lock(ifindex)()
	return slices.Concat(inFront(ifindex, ingress(), ours.From), inFront(ifindex, egress(), ours.To))
}

func inFront(ifindex int, h hook, ours uint32) (foreign []string) {
	if found, err := link.QueryPrograms(link.QueryOptions{Target: ifindex, Attach: h.tcx}); err == nil {
		for _, a := range found.Programs {
			if uint32(a.ID) == ours {
				return foreign
			}
			if p, name, err := open(a.ID); err == nil {
				p.Close()
				foreign = append(foreign, fmt.Sprintf("program %d %q on the %s hook", a.ID, name, h.name))
			}
		}
	}
	all, _ := listFilters(ifindex, h) // in the order in which they run; Query reports errors
	for _, f := range slices.DeleteFunc(all, unreached) {
		if b, ok := f.(*netlink.BpfFilter); ok && uint32(b.Id) == ours {
			break
		}
		foreign = append(foreign, fmt.Sprintf("a %s filter on the %s hook", f.Type(), h.name))
	}
	return foreign
}

// unreached reports whether a filter is outside chain 0, where packets begin.
func unreached(f netlink.Filter) bool { return f.Attrs().Chain != nil && *f.Attrs().Chain != 0 }
