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
// reports whether Weir had another one there, or none. It uses only TCX and goes last, so the
// programs of others run first. Their tc filters stay, but run afterwards.
func SetUplink(ifindex int, p Uplink) (changed bool, err error) {
	defer lock(ifindex)()
	ours, _, err := onTCX(ifindex, ingress())
	switch {
	case err != nil || len(ours) > 0 && uint32(ours[0]) == p.ID():
		return false, err
	case len(ours) > 0:
		err = replaceOnTCX(ifindex, ingress(), ours[0], p.Handle())
	default:
		err = link.RawAttachProgram(link.RawAttachProgramOptions{Target: ifindex, Program: p.Handle(), Attach: ebpf.AttachTCXIngress, Anchor: link.Tail()})
	}
	if err != nil {
		return false, fmt.Errorf("attach %s to the ingress hook of link %d: %w", p.Name(), ifindex, err)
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
