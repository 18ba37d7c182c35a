package attach

import (
	"fmt"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
)

// Uplink is a loaded program for SetUplink.
type Uplink interface {
	program
	ID() uint32
}

// SetUplink makes p Weir's program on the ingress hook of a device that belongs to the node, and
// reports whether Weir had another one there, or none. On TCX it goes last, so the
// programs of others run first. Their tc filters stay, but run afterwards.
func SetUplink(ifindex int, p Uplink) (changed bool, err error) {
	return setOnNode(ifindex, ingress(), p, link.Tail())
}

// setOnNode replaces Weir's program on a hook, or attaches p at the anchor if there is none.
func setOnNode(ifindex int, h hook, p Uplink, at link.Anchor) (changed bool, err error) {
	defer lock(ifindex)()
	if !hasTCX() {
		return filterInsteadOfTCX(ifindex, h).set(p)
	}
	ours, _, err := onTCX(ifindex, h)
	switch {
	case err != nil || len(ours) > 0 && uint32(ours[0]) == p.ID():
		return false, err
	case len(ours) > 0:
		err = replaceOnTCX(ifindex, h, ours[0], p.Handle())
	default:
		err = link.RawAttachProgram(link.RawAttachProgramOptions{Target: ifindex, Program: p.Handle(), Attach: h.tcx, Anchor: at})
	}
	if err != nil {
		return false, fmt.Errorf("attach %s to the %s hook of link %d: %w", p.Name(), h.name, ifindex, err)
	}
	return true, nil
}

// onNode lists the programs that setOnNode has attached to a hook.
func onNode(ifindex int, h hook) ([]ebpf.ProgramID, error) {
	if !hasTCX() {
		return filterInsteadOfTCX(ifindex, h).programs()
	}
	ours, _, err := onTCX(ifindex, h)
	return ours, err
}

// HasUplink reports whether a device has a program of SetUplink.
func HasUplink(ifindex int) (bool, error) {
	ours, err := onNode(ifindex, ingress())
	return len(ours) > 0, err
}

// RemoveUplink undoes SetUplink. It is no error if the device or the program is gone.
func RemoveUplink(ifindex int) error {
	defer lock(ifindex)()
	if !hasTCX() {
		return filterInsteadOfTCX(ifindex, ingress()).remove()
	}
	ours, _, err := onTCX(ifindex, ingress())
	if err != nil {
		return err
	}
	return removeFromTCX(ifindex, ingress(), ours)
}
