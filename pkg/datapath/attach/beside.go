package attach

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/internal/linux/nldump"
)

// Beside is Attach for a link of another plugin. It uses TCX, because bandwidth needs the place of
// the clsact qdisc, and because a link loses packets while that qdisc is added or removed. Only a
// kernel without TCX gets filters.
func Beside(ifindex int, from, to program) error {
	_, hasTCX, err := onTCX(ifindex, egress())
	if err != nil {
		return err
	}
	if !hasTCX {
		if err := checkFreeForFilters(ifindex); err != nil {
			return err
		}
		return Attach(ifindex, from, to)
	}
	defer lock(ifindex)()
	if err := putFirst(ifindex, egress(), to); err != nil {
		return err
	}
	return putFirst(ifindex, ingress(), from)
}

func putFirst(ifindex int, h hook, p program) error {
	former, _, err := onTCX(ifindex, h)
	if err != nil {
		return err
	}
	if len(former) > 0 {
		return replace(ifindex, h, p)
	}
	err = link.RawAttachProgram(link.RawAttachProgramOptions{Target: ifindex, Program: p.Handle(), Attach: h.tcx, Anchor: link.Head()})
	if err != nil {
		return fmt.Errorf("let TCX run %s on the %s hook of link %d: %w", p.Name(), h.name, ifindex, err)
	}
	return nil
}

// checkFreeForFilters refuses a link on which Weir's filters could replace those of another plugin.
func checkFreeForFilters(ifindex int) error {
	qdiscs, err := nldump.Qdiscs(&netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: ifindex}})
	if err != nil {
		return fmt.Errorf("list the qdiscs of link %d: %w", ifindex, err)
	}
	taken := slices.ContainsFunc(qdiscs, func(q netlink.Qdisc) bool { return q.Type() == "ingress" })
	for _, h := range hooks() {
		ours, others, err := filters(ifindex, h)
		if err != nil {
			return err
		}
		taken = taken || len(ours) == 0 && others > 0
	}
	if taken {
		return fmt.Errorf("another plugin, such as bandwidth, uses the hooks of link %d, and sharing them needs Linux 6.6; "+
			"upgrade the kernel, or remove the pod's egress limit", ifindex)
	}
	return nil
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
		_ = p.Close()
		if strings.HasPrefix(name, "weir_from_conta") || strings.HasPrefix(name, "weir_to_contain") {
			return true, nil
		}
	}
	return false, nil
}
