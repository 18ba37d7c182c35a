package attach

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf/linux"
	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/datapath/rtnl"
)

// hasTCX is a variable for the tests of nodeFilter.
var hasTCX = linux.HasTCX

// nodeHandle, "weir" in ASCII, tells Weir's filters on the node's devices from those of other software.
const nodeHandle = 0x77656972

// The priorities give the programs the order that they have on TCX.
const (
	priorityFromOverlay = 1
	priorityOutside     = 2
	priorityLast        = 3 // SetUplink, and the egress program of SetOverlay
)

// nodeFilter is the place of a program on a device of the node, if the kernel has no TCX. The place
// is fixed, so a later agent replaces the program atomically, without any record.
type nodeFilter struct {
	ifindex  int
	hook     hook
	priority uint16
}

// filterInsteadOfTCX returns the place for a program of SetUplink or SetOverlay.
func filterInsteadOfTCX(ifindex int, h hook) nodeFilter {
	if h.overlay && h.parent == ingress().parent {
		return nodeFilter{ifindex, h, priorityFromOverlay}
	}
	return nodeFilter{ifindex, h, priorityLast}
}

// find returns nil if the filter or its device does not exist.
func (f nodeFilter) find() (*netlink.BpfFilter, error) {
	ours, _, err := filters(f.ifindex, f.hook)
	for _, found := range ours {
		if found.Handle == nodeHandle && found.Priority == f.priority {
			return found, nil
		}
	}
	return nil, err
}

func (f nodeFilter) programs() ([]ebpf.ProgramID, error) {
	found, err := f.find()
	if found == nil {
		return nil, err
	}
	return []ebpf.ProgramID{ebpf.ProgramID(found.Id)}, nil
}

// set reports whether the place had another program, or none.
func (f nodeFilter) set(p Uplink) (changed bool, err error) {
	found, err := f.find()
	if err != nil || (found != nil && uint32(found.Id) == p.ID()) {
		return false, err
	}

	if _, err := addClsact(f.ifindex); err != nil {
		return false, err
	}
	if err := f.checkQdisc(); err != nil {
		return false, err
	}

	err = rtnl.Handle().FilterReplace(&netlink.BpfFilter{
		FilterAttrs: netlink.FilterAttrs{
			LinkIndex: f.ifindex,
			Parent:    f.hook.parent,
			Handle:    nodeHandle,
			Priority:  f.priority,
			Protocol:  unix.ETH_P_ALL,
		},
		Fd:           p.Handle().FD(),
		Name:         p.Name(),
		DirectAction: true,
	})
	if err != nil {
		return false, fmt.Errorf("add a filter to link %d: %w; if another kind of filter has the priority %d there, give it one above %d",
			f.ifindex, err, f.priority, priorityLast)
	}
	return true, nil
}

// checkQdisc refuses the qdisc "ingress" for an egress filter, which it would run on incoming packets.
func (f nodeFilter) checkQdisc() error {
	if f.hook.parent == ingress().parent {
		return nil
	}

	qdiscs, err := nldump.Qdiscs(&netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: f.ifindex}})
	if err != nil {
		return fmt.Errorf("list the qdiscs of link %d: %w", f.ifindex, err)
	}
	for _, q := range qdiscs {
		if q.Type() == "ingress" {
			return errors.New("the link has an ingress qdisc, and the kernel has no TCX; replace that qdisc with clsact")
		}
	}
	return nil
}

// remove deletes the filter, and the clsact qdisc if that was its last one.
func (f nodeFilter) remove() error {
	found, err := f.find()
	if found == nil {
		return err
	}
	if err := removeFilters(f.ifindex, f.hook, []*netlink.BpfFilter{found}); err != nil {
		return err
	}

	for _, h := range hooks() {
		if ours, others, err := filters(f.ifindex, h); err != nil || len(ours)+others > 0 {
			return err
		}
	}
	return removeClsact(f.ifindex)
}

// RemoveOutsideFilters removes from all devices what SetOutside has attached on a kernel without TCX.
// Unlike links, these filters outlive their directory.
func RemoveOutsideFilters() error {
	if hasTCX() {
		return nil
	}

	devices, err := nldump.Links()
	if err != nil {
		return fmt.Errorf("list the devices that may have programs of node ports: %w", err)
	}
	for _, d := range devices {
		err = errors.Join(err, removeOutsideFilters(d.Attrs().Index))
	}
	return err
}

func removeOutsideFilters(ifindex int) (err error) {
	defer lock(ifindex)()
	for _, h := range hooks() {
		err = errors.Join(err, nodeFilter{ifindex, h, priorityOutside}.remove())
	}
	return err
}
