package wire

import (
	"net/netip"

	"github.com/weirnet/weir/pkg/policy/types"
)

// Resolver is a DNS server whose answers the proxy holds. Pods with one identity are one
// resolver, so that answers outlive the replica that gave them.
type Resolver struct {
	ID       uint64       `json:"id"`
	Addrs    []netip.Addr `json:"addrs"` // that answered last
	Port     uint16       `json:"port"`
	Identity uint32       `json:"identity"`

	// The agent sets the other fields, and the proxy keeps them.

	Labels string `json:"labels,omitempty"` // of Identity, as LabelArray.Key; they outlive it
	Gone   bool   `json:"gone,omitempty"`   // Identity no longer stands for these labels
	// Own lists the endpoints for which the answers to their own queries count, sorted.
	Own []uint16 `json:"own,omitempty"`
	// Shared lists those of them for which the answers to other pods count too, sorted.
	Shared []uint16 `json:"shared,omitempty"`
}

// Client is a pod of the node.
type Client struct {
	Endpoint  uint16            `json:"endpoint"`
	IfIndex   uint32            `json:"ifindex"` // tells the pods apart that had the same endpoint id
	Namespace string            `json:"namespace,omitempty"`
	Name      string            `json:"name,omitempty"`
	Selectors []types.NameMatch `json:"selectors,omitempty"` // of its policy, sorted
	// Pending means that its policy is not known now. It keeps its selectors and its trust.
	Pending bool `json:"pending,omitempty"`
}

// Trust says whose answers count for which pods. The agent makes it after ListResolvers, and
// it ends no answer that came after that request.
type Trust struct {
	Clients   []Client   `json:"clients"` // all
	Resolvers []Resolver `json:"resolvers"`
}
