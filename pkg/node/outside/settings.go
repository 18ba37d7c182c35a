package outside

import (
	"fmt"
	"net/netip"
)

// Mode is a value of the setting outside-traffic. The zero value counts as Stack.
type Mode string

// The modes.
const (
	Stack    Mode = "stack"    // netfilter sees every packet
	Shortcut Mode = "shortcut" // it sees the beginning and the end of each connection
	Bypass   Mode = "bypass"   // like Shortcut, but it sees nothing of TCP to a Service's local backend
)

// Check returns an error for an unknown mode.
func (m Mode) Check() error {
	if m != Stack && !m.leavesStack() {
		return fmt.Errorf("outside-traffic: %q is not known; give stack, shortcut or bypass", m)
	}
	return nil
}

func (m Mode) leavesStack() bool { return m == Shortcut || m == Bypass }

// Settings are those of the agent that decide the way of outside traffic.
type Settings struct {
	Mode        Mode
	HostRouting bool // host-routing is bpf
	Encrypted   bool
	Masqueraded []netip.Prefix // the pools, if the node masquerades

	// PodsReady is false while a pod has the programs of an older agent, which would answer through the stack.
	PodsReady bool
	// PodPrefixes are those of other nodes. Their connections have a bypass of their own.
	PodPrefixes []netip.Prefix
}
