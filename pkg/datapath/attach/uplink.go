package attach

import (
	"fmt"

	"github.com/cilium/ebpf/link"
)

// Uplink is a loaded program for SetUplink.
type Uplink interface {
	program
	ID() uint32
}

// SetUplink makes p Weir's program on the ingress hook of a device that belongs to the node, and
// reports whether Weir had another one there, or none. It uses only TCX and goes last, so the
// programs of others run first. Their tc filters stay, but run afterwards.
func SetUplink(ifindex int, p Uplink) (changed bool, err error) {
	return setOnTCX(ifindex, ingress(), p, link.Tail())
}

// setOnTCX replaces Weir's program on a hook, or attaches p at the anchor if there is none.
func setOnTCX(ifindex int, h hook, p Uplink, at link.Anchor) (changed bool, err error) {
	defer lock(ifindex)()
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

// HasUplink reports whether a device has a program of SetUplink.
func HasUplink(ifindex int) (bool, error) {
	ours, _, err := onTCX(ifindex, ingress())
	return len(ours) > 0, err
}

// RemoveUplink undoes SetUplink. It is no error if the device or the program is gone.
func RemoveUplink(ifindex int) error {
	defer lock(ifindex)()
	ours, _, err := onTCX(ifindex, ingress())
	if err != nil {
		return err
	}
	return removeFromTCX(ifindex, ingress(), ours)
}
