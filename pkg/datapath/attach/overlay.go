package attach

import (
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
)

// isOverlay reports whether a name is that of a program of SetOverlay. The kernel may shorten it.
func isOverlay(name string) bool {
	return strings.HasPrefix(name, "weir_from_overl") || name == "weir_to_overlay"
}

// SetOverlay makes from and to the programs of the tunnel's device, and reports whether it had
// others, or none. from goes before all programs of the ingress hook, such as that of SetUplink.
func SetOverlay(ifindex int, from, to Uplink) (changed bool, err error) {
	in, out := ingress(), egress()
	in.overlay, out.overlay = true, true
	if changed, err = setOnNode(ifindex, in, from, link.Head()); err != nil {
		return false, err
	}
	other, err := setOnNode(ifindex, out, to, link.Tail())
	return changed || other, err
}

// FromOverlay returns the ingress program that SetOverlay has attached, or nothing.
func FromOverlay(ifindex int) ([]ebpf.ProgramID, error) {
	in := ingress()
	in.overlay = true
	return onNode(ifindex, in)
}
