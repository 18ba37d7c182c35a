package plan

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Exit is one gateway of a policy, with the nodes that may serve as it.
type Exit struct {
	Resource types.Resource // of the policy
	Policy   *egress.Policy
	Index    int // among the policy's gateways
	egress.Source

	// Nodes are sorted by name. Without failover there is at most one. With none, packets are dropped.
	Nodes []string

	// Owner is the node whose own address the policy would move. The exit then has no failover.
	Owner string
}

// pinToOwner ends the failover of an address that a Node object has. Moving it would cut that node off.
func (e *Exit) pinToOwner(owner string) {
	fixed := *e.Policy
	fixed.Failover = egress.FailoverNone

	e.Policy = &fixed
	e.Owner = owner
	e.Nodes = slices.DeleteFunc(e.Nodes, func(name string) bool { return name != owner })
}

// ID is the same on all nodes, and differs between all exits of a plan.
func (e *Exit) ID() string { return fmt.Sprintf("%s/%d", e.Resource.Name, e.Index) }

// MAC is the inner destination address by which a packet tells the gateway its source. Its multicast
// bit is set, so Linux forwards the packet only if a rule of the gateway recognizes it. It does not
// change between releases.
func (e *Exit) MAC() net.HardwareAddr {
	const multicast, local = 1, 2

	sum := sha256.Sum256(fmt.Append(e.Address.AsSlice(), "/", e.Interface))
	mac := net.HardwareAddr(sum[:6])
	mac[0] = multicast | local // a fixed first byte avoids the ranges that have a meaning, such as 33:33
	return mac
}

// Problem says why no node can serve as the gateway; empty: one can.
func (e *Exit) Problem() string {
	switch {
	case e.Policy.Refused():
		return "the policy has a mistake"
	case len(e.Nodes) == 0 && e.Owner != "":
		return fmt.Sprintf("%s belongs to the node %s, and cannot move", e.Address, e.Owner)
	case len(e.Nodes) == 0:
		return "no node matches the gateway's nodeSelector"
	}
	return ""
}

// Path says how packets to a destination leave. Without the name of the gateway, it lists the candidates.
func (e *Exit) Path(destination netip.Addr, gateway string) egress.Path {
	p := egress.Path{
		Policy:  e.Resource.Name,
		Gateway: cmp.Or(gateway, strings.Join(e.Nodes, " or ")),
		Source:  e.Describe(destination),
		Problem: e.Problem(),
	}

	switch {
	case gateway == "" && destination.IsLinkLocalUnicast(): // such as that of a DNS cache; only the pod's node knows
		p.Source += ", unless the pod's node has the destination itself"
	case !destination.IsValid() || destination != e.Address:
	case e.Policy.Failover == egress.FailoverAddress:
		p.Problem = cmp.Or(p.Problem, "a moving egress address takes only replies")
	default:
		p.Source = egress.EndsAtGateway
	}
	return p
}
