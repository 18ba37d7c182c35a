package regeneration

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/types"
)

// Layout is everything about an endpoint that is a constant of its programs or
// part of its entry in the endpoint map. It is comparable.
type Layout struct {
	ID       uint16
	Identity identity.NumericIdentity
	IfIndex  int // host side of the pair, in the agent's namespace
	MAC      types.MAC
	NodeMAC  types.MAC
	IPv4     netip.Addr // invalid: none
	IPv6     netip.Addr
}

// Addrs lists the addresses that are set, IPv4 first.
func (l Layout) Addrs() []netip.Addr {
	var as []netip.Addr
	for _, a := range []netip.Addr{l.IPv4, l.IPv6} {
		if a.IsValid() {
			as = append(as, a)
		}
	}
	return as
}

// PlanInput is what Plan compares.
type PlanInput struct {
	Level    Level
	Realized *Layout // what the kernel has; nil: nothing yet, or not known after a restart
	Desired  Layout
	// Adopted means that the programs of an earlier agent are the desired ones.
	Adopted bool
	// PolicyDiffers means that the policy entries in force differ from the wanted ones.
	PolicyDiffers bool
	// PrefixIdentityDiffers says that an address is covered by other prefixes than before.
	PrefixIdentityDiffers bool
	// Redirects counts the L7 sets of the wanted policy.
	Redirects int
	// Names counts its toFQDNs selectors.
	Names int
}

// Step is one station that the build has to pass.
type Step struct {
	Station Station
	Reason  string // for people: why the step is needed
}

// String prints "load (first build)".
func (s Step) String() string { return fmt.Sprintf("%s (%s)", s.Station, s.Reason) }

// Plan returns the steps that lead from the realized to the desired state, in
// the order in which they must run. Without steps, the kernel already has the wanted
// state.
func Plan(in PlanInput) []Step {
	var steps []Step
	add := func(s Station, reason string) {
		if reason != "" {
			steps = append(steps, Step{s, reason})
		}
	}
	load := loadReason(in)
	if in.Redirects > 0 {
		add(StationRedirect, fmt.Sprintf("L7 sets: %d", in.Redirects))
	}
	if in.Names > 0 {
		add(StationFQDN, fmt.Sprintf("selectors: %d", in.Names))
	}
	add(StationLoad, load)
	add(StationPolicySwap, policyReason(in))
	add(StationAttach, load)
	expose := load
	if in.Adopted {
		expose = "restored"
	}
	if expose == "" && in.PrefixIdentityDiffers {
		expose = "prefix identity changed"
	}
	add(StationExpose, expose)
	return steps
}

func loadReason(in PlanInput) string {
	if in.Adopted {
		return ""
	}
	if in.Realized == nil {
		return "first build"
	}
	if d := in.Realized.differences(in.Desired); len(d) > 0 {
		return strings.Join(d, ", ") + " changed"
	}
	if in.Level >= LevelLoad {
		return "requested"
	}
	return ""
}

func policyReason(in PlanInput) string {
	switch {
	case in.Realized == nil:
		return "first build"
	case in.Realized.Identity != in.Desired.Identity:
		return "identity changed"
	case in.PolicyDiffers:
		return "policy changed"
	}
	return ""
}

// differences names the fields in which two layouts differ.
func (l Layout) differences(o Layout) []string {
	var d []string
	for _, f := range []struct {
		name string
		diff bool
	}{
		{"identity", l.Identity != o.Identity},
		{"interface", l.IfIndex != o.IfIndex},
		{"MAC address", l.MAC != o.MAC || l.NodeMAC != o.NodeMAC},
		{"IPv4 address", l.IPv4 != o.IPv4},
		{"IPv6 address", l.IPv6 != o.IPv6},
	} {
		if f.diff {
			d = append(d, f.name)
		}
	}
	return d
}

// Undo is a step of a deletion.
type Undo string

// The steps of a deletion. Each may be repeated without harm.
const (
	// The link goes down first: without its map entries, other pods take the pod for the
	// world, and without its programs, everything passes.
	UndoLink        Undo = "link and routes"
	UndoEndpointMap Undo = "endpoint map entry"
	UndoIPCache     Undo = "ipcache entry"
	UndoAttach      Undo = "programs"
	UndoPolicy      Undo = "policy slot"
	UndoConntrack   Undo = "conntrack entries"
	UndoRecord      Undo = "record"
	UndoNumber      Undo = "endpoint id"
	UndoIdentity    Undo = "identity"
)

// Teardown returns the steps of a deletion in the order in which they must run.
func Teardown() []Undo {
	return []Undo{
		UndoLink, UndoEndpointMap, UndoIPCache, UndoAttach, UndoPolicy,
		UndoConntrack, UndoRecord, UndoNumber, UndoIdentity,
	}
}
