package attach

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
)

// Beside is Attach for a link of another plugin. If that plugin uses the hooks, as bandwidth does,
// TCX runs the programs before its filters. Otherwise cls_bpf does, which attaches without waiting
// for a grace period. The programs let packets go on, so they must not be given to Move: for a
// moment they would run twice.
func Beside(ifindex int, from, to program) error {
	defer lock(ifindex)()
	added, err := addClsact(ifindex)
	if err != nil {
		return err
	}
	put := replace
	if !added {
		put = putOnUsedHook
	}
	if err = put(ifindex, egress(), to); err == nil {
		err = put(ifindex, ingress(), from)
	}
	if err != nil && added {
		err = errors.Join(err, removeClsact(ifindex))
	}
	return err
}

func putOnUsedHook(ifindex int, h hook, p program) error {
	ours, others, err := filters(ifindex, h)
	if err != nil {
		return err
	}
	programs, hasTCX, err := onTCX(ifindex, h)
	if err != nil {
		return err
	}
	if len(ours)+len(programs) > 0 || others == 0 && hasClsact(ifindex) {
		return replace(ifindex, h, p)
	}
	if !hasTCX {
		return fmt.Errorf("another plugin, such as bandwidth, uses the hooks of link %d, and sharing them needs Linux 6.6; "+
			"upgrade the kernel, or remove the pod's egress limit", ifindex)
	}
	err = link.RawAttachProgram(link.RawAttachProgramOptions{Target: ifindex, Program: p.Handle(), Attach: h.tcx, Anchor: link.Head()})
	if err != nil {
		return fmt.Errorf("let TCX run %s on the %s hook of link %d: %w", p.Name(), h.name, ifindex, err)
	}
	return nil
}

// hasClsact is false for the qdisc ingress, which takes the same place but has only one hook.
func hasClsact(ifindex int) bool {
	qdiscs, _ := netlink.QdiscList(&netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: ifindex}}) // TCX works in any case
	return slices.ContainsFunc(qdiscs, func(q netlink.Qdisc) bool { return q.Type() == "clsact" })
}

// HasPodProgram reports whether an entry program of an endpoint runs on a link.
func HasPodProgram(ifindex int) (bool, error) {
	defer lock(ifindex)()
	for _, h := range hooks() {
		id, err := runs(ifindex, h)
		if err != nil {
			return false, err
		}
		p, name, err := open(id)
		if id == 0 || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return false, err
		}
		p.Close()
		if strings.HasPrefix(name, "weir_from_conta") || strings.HasPrefix(name, "weir_to_contain") {
			return true, nil
		}
	}
	return false, nil
}
