package cell

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/restorer"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/repository"
)

// announcePorts returns the function for endpoint.Config.AnnouncePorts. Until the endpoint is
// built, its packets have the former identity, so the ports count for both.
func announcePorts(repo *repository.Repository, found *restorer.Survey) func(context.Context, *endpoint.Row, identity.NumericIdentity) error {
	return func(ctx context.Context, row *endpoint.Row, id identity.NumericIdentity) error {
		pods := map[netip.Addr]policy.Pod{}
		for _, a := range row.Addrs() {
			pod := policy.Pod{Identity: id, NamedPorts: row.NamedPorts}
			if row.Built() {
				pod.Also = row.Layout.Identity
			} else if row.Restored {
				pod.Also = found.IdentityAt(a)
			}
			if pod.Also == id || pod.Also.IsLocal() || pod.Also == identity.ReservedClosed {
				pod.Also = 0
			}
			pods[a] = pod
		}

		// The wait includes a restored endpoint that has a policy to replace, but its first build comes only after this call.
		if row.Restored && (row.Identity != 0 || row.Enforces()) {
			repo.UpdatePods(pods, nil)
			return nil
		}
		return repo.ExpectPods(ctx, pods)
	}
}

// settlePorts takes the named ports of a pod from its former identity, when the kernel has the new one.
func (m hearers) settlePorts(e endpointmanager.Event) {
	row := e.New
	if !row.Built() || (e.Old != nil && e.Old.Layout == row.Layout) {
		return
	}
	hasTwo := func(a netip.Addr) bool {
		pod, _ := m.Policies.Index().Pod(a)
		return pod.Also != 0
	}
	if !slices.ContainsFunc(row.Addrs(), hasTwo) {
		return
	}

	m.Start.Go("settling the named ports of an endpoint", func(ctx context.Context) error { // the caller owns the endpoint and must not wait
		if m.Addresses.WaitSynced(ctx) == nil {
			m.Policies.SettlePod(row.Addrs(), row.Layout.Identity)
		}
		return nil
	})
}
