package attach

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/pkg/datapath/nldump"
)

// Beside is Attach for a link of another plugin. It uses TCX, because bandwidth needs the place of
// the clsact qdisc, and because a link loses packets while that qdisc is added or removed. Only a
// kernel without TCX gets filters.
func Beside(ifindex int, from, to program) error {
	_, hasTCX, err := onTCX(ifindex, egress())
	if err != nil {
		return err
	}

	defer lock(ifindex)()
	if !hasTCX {
		return addFiltersBeside(ifindex, from, to)
	}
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

func addFiltersBeside(ifindex int, from, to program) error {
	qdiscs, err := nldump.Qdiscs(&netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: ifindex}})
	if err != nil {
		return fmt.Errorf("list the qdiscs of link %d: %w", ifindex, err)
	}
	if slices.ContainsFunc(qdiscs, func(q netlink.Qdisc) bool { return q.Type() == "ingress" }) {
		return fmt.Errorf("another plugin, such as bandwidth, uses the hooks of link %d, and sharing them needs Linux 6.6; "+
			"upgrade the kernel, or remove the pod's egress limit", ifindex)
	}

	if _, err := addClsact(ifindex); err != nil {
		return err
	}
	if err := putFilterFirst(ifindex, egress(), to.Handle(), to.Name()); err != nil {
		return err
	}
	return putFilterFirst(ifindex, ingress(), from.Handle(), from.Name())
}

// putFilterFirst avoids the handle 1, under which a neighbour would replace the filter. Within a priority
// the newest filter runs first, so one that is not first is added anew under a second handle.
func putFilterFirst(ifindex int, h hook, p *ebpf.Program, name string) error {
	ours, _, err := filters(ifindex, h)
	if err != nil {
		return err
	}

	place := uint32(nodeHandle)
	if len(ours) > 0 && len(inFront(ifindex, h, uint32(ours[0].Id))) == 0 {
		place = ours[0].Handle
	} else if len(ours) > 0 && ours[0].Handle == place {
		place++
	}

	if err := setFilterAt(ifindex, h, place, p, name); err != nil {
		return fmt.Errorf("attach %s to the %s hook of link %d: %w", name, h.name, ifindex, err)
	}
	return removeFilters(ifindex, h, slices.DeleteFunc(ours, func(f *netlink.BpfFilter) bool { return f.Handle == place }))
}

// MoveToFront puts the filters of Beside before those that others have added since.
func MoveToFront(ifindex int) error {
	if hasTCX() {
		return nil
	}
	defer lock(ifindex)()

	for _, h := range hooks() {
		ours, _, err := filters(ifindex, h)
		if err != nil {
			return err
		}
		if len(ours) == 0 || (len(ours) == 1 && len(inFront(ifindex, h, uint32(ours[0].Id))) == 0) {
			continue
		}

		p, _, err := open(ebpf.ProgramID(ours[0].Id))
		if err != nil {
			return err
		}
		if err := errors.Join(putFilterFirst(ifindex, h, p, ours[0].Name), p.Close()); err != nil {
			return err
		}
	}
	return nil
}

// CheckEnforceable fails for a link on which another plugin's filter can come before Weir's at any time.
func CheckEnforceable(ifindex int) error {
	if hasTCX() {
		return nil
	}
	for _, h := range hooks() {
		_, others, err := filters(ifindex, h)
		if err != nil {
			return err
		}
		if others > 0 {
			return fmt.Errorf("another plugin, such as bandwidth or the policy agent of EKS, has filters on link %d, "+
				"and enforcing beside them needs Linux 6.6; upgrade the kernel, or turn that plugin off", ifindex)
		}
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
