package upkeep

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/health"
)

// leases is ipam.PodLeases.
type leases interface {
	Conflicts() map[netip.Addr]string
}

// AddressConflicts warns of leased addresses that now belong to others too. user returns
// the endpoint that has an address.
func AddressConflicts(l leases, user func(netip.Addr) uint16) Step {
	const code = "address-conflict"
	return Step{Name: "Leases", Codes: []string{code}, Ensure: func(context.Context) (r Result, err error) {
		conflicts := l.Conflicts()
		for _, a := range slices.SortedFunc(maps.Keys(conflicts), netip.Addr.Compare) {
			r.Warnings = append(r.Warnings, health.Warning{Code: code, Subject: a.String(), Breaks: health.BreaksPods,
				Text: fmt.Sprintf("endpoint %d has the address %s, which also belongs to %s", user(a), a, conflicts[a]), Next: "delete the pod of this endpoint, or change the other address"})
		}
		return r, nil
	}}
}
