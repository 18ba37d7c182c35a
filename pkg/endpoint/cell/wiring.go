package cell

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/conditions"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/creator"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/endpoint/regenerator"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/startup"
)

// tellManager tells the endpoints of changes that concern them.
func tellManager(m *endpointmanager.Manager, pipeline *ingest.Pipeline, repo *repository.Repository, ips *ipcache.IPCache, leases *ipam.PodLeases, maps *pinned.Maps) {
	pipeline.Observe(m)
	repo.Observe(m)
	repo.Follow(repository.Progress{Enforced: m.WaitForPolicyRevision, Placed: func(ctx context.Context) error {
		if err := awaitAddresses(ctx, ips); err != nil {
			return err
		}
		return m.WaitForPrefixes(ctx, ips.PrefixIdentity)
	}})
	ips.Observe(
		func(addr netip.Addr, _, prefix identity.NumericIdentity) { m.AddressChanged(addr, prefix) },
		func() { _ = maps.Config.BumpRevisions() }, // it fails only when the agent stops
	)
	leases.User = func(addr netip.Addr) uint16 {
		if e := m.ByAddr(addr); e != nil {
			return e.ID
		}
		return 0
	}
}

// awaitAddresses returns when the kernel has the entries for the announced prefixes.
func awaitAddresses(ctx context.Context, ips *ipcache.IPCache) error {
	ips.Thaw()
	return cmp.Or(ips.WaitSynced(ctx), ips.Refused())
}

type hearers struct {
	cell.In
	Start       *startup.Start
	Log         *slog.Logger
	Warnings    *health.Registry
	Endpoints   *endpointmanager.Manager
	Policies    *repository.Repository
	Counters    *endpointmanager.Counters
	Attachments *creator.Attachments
	Leases      *ipam.PodLeases
	Addresses   *ipcache.IPCache
}

// hearManager tells other modules of changes of endpoints.
func hearManager(m hearers) {
	m.Endpoints.Observe(m.forget)
	m.Endpoints.Observe(m.settlePorts)
	m.Endpoints.Observe(conditions.Programs(m.Warnings))
	m.Leases.Reclaim = m.reclaim
}

// reclaim frees the addresses of pods without a link before it returns. forget would be too late for the waiting ADD.
func (m hearers) reclaim(ctx context.Context) {
	for _, attachment := range m.Endpoints.Reclaim(ctx) {
		_ = m.Attachments.ReleaseUnused(attachment) // forget tries again, and reports a failure
	}
}

// forget tells other modules of a deleted endpoint, also if a sweep deleted it.
func (m hearers) forget(e endpointmanager.Event) {
	if e.Kind != endpointmanager.EventDeleted {
		return
	}
	m.Start.Go("forgetting an endpoint", func(context.Context) error { // the caller owns the endpoint and must not wait
		m.Policies.UpdatePods(nil, goneAddrs(m.Endpoints, e.New))
		m.Counters.Forget(e.New.ID)
		if err := m.Attachments.ReleaseUnused(e.New.Attachment()); err != nil {
			m.Log.Warn("Lease of a deleted endpoint not released", "endpoint", e.New.ID, "error", err)
		}
		return nil
	})
}

// goneAddrs returns the addresses of a deleted endpoint that no other endpoint has now.
func goneAddrs(m *endpointmanager.Manager, row *endpoint.Row) []netip.Addr {
	var gone []netip.Addr
	for _, a := range row.Addrs() {
		if now := m.ByAddr(a); now == nil || now.ID == row.ID {
			gone = append(gone, a)
		}
	}
	return gone
}

// limits is bandwidthmap.Map.
type limits interface {
	Set(id uint16, limits types.Bandwidth) error
}

// limitBandwidth writes the bandwidth limits of every endpoint into the kernel: with its
// first row, before its programs run, and then with every change, without waiting for a
// build. The first row also covers restored endpoints, and clears limits that the number
// had before. The limits of a deleted endpoint stay, because another endpoint may already
// have its number.
func limitBandwidth(m limits, log *slog.Logger) func(endpointmanager.Event) {
	return func(e endpointmanager.Event) {
		if e.Old != nil && e.Old.Bandwidth == e.New.Bandwidth {
			return
		}
		if err := m.Set(e.New.ID, e.New.Bandwidth); err != nil { // only if the agent ends: the next one writes them
			log.Warn("The bandwidth limits of an endpoint were not written", "endpoint", e.New.ID, "error", err)
		}
	}
}

// admission refuses a new pod if a lost object may select it: one that was in force and
// can be read nowhere or was never good. It also refuses a pod of a kubelet whose
// labels are not known.
func admission(pipeline *ingest.Pipeline) func(endpoint.Pod, labels.LabelArray) error {
	return func(pod endpoint.Pod, ls labels.LabelArray) error {
		if pipeline.HasMirror() && pod.UID != "" && ls.Equal(labels.NewLabelArray(labels.Reserved(labels.NameInit))) {
			return v1.Errorf(v1.CodeNotReady, "weir status shows whether the API server can be read", "pod %s is refused at %s: its labels are not known", pod, regeneration.StationMetadata)
		}
		if err := pipeline.Blocker(ls); err != nil {
			return v1.Errorf(v1.CodeNotReady, "weir status shows what to do", "pod %s is refused at %s: %v", pod, regeneration.StationAPIAccept, err)
		}
		lost, is := pipeline.Lost(ls)
		if !is {
			return nil
		}
		return v1.Errorf(v1.CodeNotReady, "weir status shows what to do", "pod %s is refused at %s: %s, and this object may select the pod", pod, regeneration.StationAPIAccept, lost)
	}
}

// resolver adapts the repository to the interface of the regenerator.
type resolver struct {
	repo     *repository.Repository
	pipeline *ingest.Pipeline
}

// Resolve returns the entries of an endpoint's policy. Before that it makes sure that the
// repository has the pod, which the deletion of a former one at its address may have removed.
func (r resolver) Resolve(_ context.Context, row *endpoint.Row) (regenerator.Resolved, error) {
	pods := map[netip.Addr]policy.Pod{}
	for _, a := range row.Addrs() {
		pods[a] = policy.Pod{Identity: row.Identity, NamedPorts: row.NamedPorts}
	}
	r.repo.AddPods(pods)
	if lost, is := r.pipeline.Lost(row.Labels); is {
		return regenerator.Resolved{Keep: lost.String(), Revision: r.repo.Revision()}, nil
	}
	answer, err := r.repo.Resolve(row.Subject())
	if err != nil {
		return regenerator.Resolved{}, err // without a revision, changes wait for the next attempt
	}
	return regenerator.Resolved{Entries: answer.State, Revision: answer.Revision, Version: answer.Revision, Derived: answer.Derived, Names: endpoint.NameSelectors(answer.Policy)}, nil
}
