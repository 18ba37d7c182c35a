package adopt

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/endpoint/regenerator"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Owner is the regenerator.Owner of chained mode. All fields are required.
type Owner struct {
	Tables    *tables.Tables
	Endpoints *endpointmanager.Manager
	Modes     *Modes
	// Namespace returns the namespace of a pod, from the one (maybe empty) and the labels that the runtime gives.
	Namespace func(given string, labels map[string]string) string
}

// List finds the links by their programs.
func (*Owner) List() ([]link.Host, error) { return ForeignLinks() }

// NamePods gives a record the pod whose object has its address, if there is exactly one.
func (o *Owner) NamePods(records []endpoint.Record) {
	for i := range records {
		r := &records[i]
		if !r.Made() {
			continue
		}

		var found []endpoint.Pod
		for p := range o.Tables.Pods.All(o.Tables.DB.ReadTxn()) {
			if !p.Ended() && (slices.Contains(p.IPs, r.IPv4) || slices.Contains(p.IPs, r.IPv6)) {
				found = append(found, endpoint.Pod{Namespace: p.Namespace, Name: p.Name, UID: p.UID})
			}
		}
		if len(found) == 1 {
			r.Pod = found[0]
		}
	}
}

// Unprotected leaves the link up.
func (*Owner) Unprotected(_ int, cause error) error {
	return fmt.Errorf("%w, because %w", regenerator.ErrOpen, cause)
}

// Find returns the host side of a pod's link.
func (*Owner) Find(l endpoint.Link) (link.Host, error) { return regenerator.Links{}.Find(l) }

// LinkExists reports whether Find finds it.
func (*Owner) LinkExists(l endpoint.Link) (bool, error) { return regenerator.Links{}.LinkExists(l) }

// Repair keeps Weir's filters first. It also makes the endpoint follow a new MAC of the host side, to which the
// proxy's packets go; udev may change it after the ADD.
func (o *Owner) Repair(r *endpoint.Row, _ *upkeep.Result) error {
	if err := attach.MoveToFront(r.IfIndex); err != nil {
		return err
	}

	host, err := o.Find(r.Link)
	e := o.Endpoints.ByID(r.ID)
	if err != nil || e == nil || host.MAC == r.NodeMAC {
		return err
	}
	err = e.Update(func(t *endpoint.Turn) { t.Row.NodeMAC = host.MAC })
	e.Regenerate(regeneration.LevelLoad, "its link has another MAC address")
	return err
}

// Configure leaves the settings of the link as they are.
func (*Owner) Configure(*endpoint.Row) func() error { return func() error { return nil } }

// Connect does nothing, because the link is up and has its routes.
func (*Owner) Connect(context.Context, *endpoint.Row) error { return nil }

// Mark leaves the alias to the other plugin.
func (*Owner) Mark(*endpoint.Row) error { return nil }

// Disconnect leaves link and routes to the other plugin's DEL.
func (*Owner) Disconnect(context.Context, regeneration.Layout) error { return nil }

// Claim takes no lease.
func (*Owner) Claim(_, _, _ string, _ ...netip.Addr) (ipam.Lease, bool, error) {
	return ipam.Lease{}, false, nil
}

// Confirm has no lease to confirm.
func (*Owner) Confirm(string) error { return nil }

// Restore takes no lease.
func (*Owner) Restore(_, _ string, _ ...netip.Addr) (ipam.Lease, error) { return ipam.Lease{}, nil }

// RecordPod keeps no history of addresses.
func (*Owner) RecordPod(_, _ string, _ ...netip.Addr) {}
