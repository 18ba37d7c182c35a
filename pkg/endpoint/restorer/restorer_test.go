package restorer

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func podLeases(t *testing.T) *ipam.PodLeases {
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	leases, err := ipam.NewPodLeases(ipam.Config{Pools: map[string]ipam.PoolConfig{ipam.DefaultPool: {V4: netip.MustParsePrefix("10.0.0.0/24")}}}, rows)
	require.NoError(t, err)
	return leases
}

func codes(r *health.Registry) (out []string) {
	for _, w := range r.List() {
		out = append(out, w.Code)
	}
	return out
}

// keptEndpoint is one that lost its record and its labels.
func keptEndpoint(t *testing.T, ids *cache.Cache, id uint16, number identity.NumericIdentity) *endpoint.Endpoint {
	log := slog.New(slog.DiscardHandler)
	e := endpoint.Restore(endpoint.Config{Logger: log, StateDir: t.TempDir(), Queue: endpoint.NewBuildQueue(1), Identities: ids},
		endpoint.MadeRecord(endpoint.Record{Wish: endpoint.Wish{Identity: number}, Spec: endpoint.Spec{ID: id,
			Link: endpoint.Link{ContainerID: "c", ContainerInterface: "eth0", HostInterface: fmt.Sprint("lxc", id), IfIndex: 5, IPv4: netip.MustParseAddr("10.0.0.9")}}}))
	t.Cleanup(e.Close)
	e.Resume()
	require.True(t, e.Row().Kept())
	return e
}

// A number that cannot be kept, here one that no endpoint ever gets, is told, and no end
// of a start; nor is another number taken for it. Where none is to be written, a full
// disk does not matter.
func TestN25AStartGoesOnWhereAnIdentityNumberCannotBeKept(t *testing.T) {
	log, dir := slog.New(slog.DiscardHandler), filepath.Join(t.TempDir(), "data")
	ids, err := cache.New(cache.Config{Logger: log, Dir: dir, Rest: -1})
	require.NoError(t, err)
	require.NoError(t, os.RemoveAll(dir)) // nothing can be written there
	a := &Restorer{Log: log, Warnings: health.New(), Identities: ids, Addresses: ipcache.New(ipcache.Config{Logger: log})}
	before := len(ids.Snapshot())
	e := keptEndpoint(t, ids, 7, 1<<24+5)
	a.keep(e)
	require.ElementsMatch(t, []string{codeOrphan, "identity-numbers"}, codes(a.Warnings))
	require.Len(t, ids.Snapshot(), before)
	a.Warnings.Settle()
	require.Len(t, codes(a.Warnings), 2)
	require.NoError(t, e.SetLabels(labels.NewLabelArray(labels.New("k8s", "app", "web")), nil, nil))
	a.Warnings.Settle()
	require.Empty(t, codes(a.Warnings))

	a.keep(keptEndpoint(t, ids, 7, 300))
	require.Equal(t, []string{codeOrphan}, codes(a.Warnings))
	require.Contains(t, ids.Held(300).String(), "labels-are-lost")
}

// Two endpoints of one number that cannot be kept: what is told of one stays when the
// other is settled.
func TestN25EachEndpointOfANumberIsToldByItself(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	ids, err := cache.New(cache.Config{Logger: log, Rest: -1})
	require.NoError(t, err)
	a := &Restorer{Log: log, Warnings: health.New(), Identities: ids, Addresses: ipcache.New(ipcache.Config{Logger: log})}
	first, second := keptEndpoint(t, ids, 7, 1<<24+5), keptEndpoint(t, ids, 8, 1<<24+5)
	a.keep(first)
	a.keep(second)
	require.Len(t, codes(a.Warnings), 4)
	require.NoError(t, first.SetLabels(labels.NewLabelArray(labels.New("k8s", "app", "web")), nil, nil))
	a.Warnings.Settle()
	require.ElementsMatch(t, []string{codeOrphan, "identity-numbers"}, codes(a.Warnings))
}

// What a start found is told until its cause is gone.
func TestN25WarningsOfAStartGoWithTheirCause(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	ids, err := cache.New(cache.Config{Logger: log, Rest: -1})
	require.NoError(t, err)
	aside := filepath.Join(t.TempDir(), "weir_ct4_aside1")
	require.NoError(t, os.WriteFile(aside, nil, 0o600))
	leases := podLeases(t)
	inUse := netip.MustParseAddr("10.0.0.9")
	_, err = leases.Restore("other:eth0", "", inUse)
	require.NoError(t, err)
	a := &Restorer{Log: log, Warnings: health.New(), Identities: ids, Addresses: ipcache.New(ipcache.Config{Logger: log}), Leases: leases,
		Maps: &pinned.Maps{Replaced: []bpf.Replaced{{Path: "weir_ct4", Aside: aside}}}}
	a.tellReplaced()
	e := keptEndpoint(t, ids, 7, 300)
	a.keep(e)
	gone := false
	a.lease("c:eth0", "", "endpoint 7", e.Row().Addrs(), func() bool { return false })
	a.lease("d:eth0", "", "endpoint 8", e.Row().Addrs(), func() bool { return gone })
	all := []string{"map-set-aside", codeOrphan, "leases", "leases"}
	require.ElementsMatch(t, all, codes(a.Warnings))
	a.Warnings.Settle()
	require.ElementsMatch(t, all, codes(a.Warnings), "the causes are there")

	require.NoError(t, os.Remove(aside))
	require.NoError(t, e.SetLabels(labels.NewLabelArray(labels.New("k8s", "app", "web")), nil, nil))
	_, err = leases.ReleaseOwner("other:eth0")
	require.NoError(t, err)
	a.Warnings.Settle()
	require.Equal(t, []string{"leases"}, codes(a.Warnings), "of two that want the address one has it")
	gone = true
	a.Warnings.Settle()
	require.Empty(t, codes(a.Warnings))
	require.Len(t, leases.Leases(), 1)
}

// bare is what a manager of endpoints needs that touch no kernel.
type bare struct{}

func (bare) Remove(_ context.Context, _ *endpoint.Endpoint, free func()) error { free(); return nil }
func (bare) Adopt(*endpoint.Endpoint) error                                    { return nil }
func (bare) Resume(*endpoint.Endpoint, <-chan struct{})                        {}
func (bare) LinkExists(endpoint.Link) (bool, error)                            { return true, nil }

// An address that a restored endpoint could not lease is tried again for that endpoint
// alone: its container, attached anew, keeps the lease of its new address.
func TestN25AnAttachmentMadeAnewKeepsItsLease(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	ids, err := cache.New(cache.Config{Logger: log, Rest: -1})
	require.NoError(t, err)
	manager := endpointmanager.New(endpointmanager.Config{Logger: log, Remover: bare{}, Metadata: bare{}, Links: bare{},
		Endpoint: endpoint.Config{Logger: log, StateDir: t.TempDir(), Queue: endpoint.NewBuildQueue(1), Identities: ids}})
	t.Cleanup(manager.Close)
	a := &Restorer{Log: log, Warnings: health.New(), Leases: podLeases(t), Endpoints: manager}

	outside := netip.MustParseAddr("192.0.2.9") // of a pool that the node had before
	link := endpoint.Link{ContainerID: "c", ContainerInterface: "eth0", HostInterface: "lxc1", IfIndex: 5, IPv4: outside}
	rep := manager.Restore(t.Context(), []endpoint.Record{endpoint.MadeRecord(endpoint.Record{Spec: endpoint.Spec{ID: 7, Link: link}, Wish: endpoint.Wish{Identity: 300}})})
	require.Len(t, rep.Kept, 1)
	a.leaseOf(rep.Kept[0])
	a.Warnings.Settle()
	require.Equal(t, []string{"leases"}, codes(a.Warnings))

	require.NoError(t, manager.Delete(t.Context(), rep.Kept[0], "detached"))
	lease, err := a.Leases.Allocate(t.Context(), ipam.Request{Owner: "c:eth0"})
	require.NoError(t, err)
	link.IfIndex, link.IPv4 = 6, lease.IPv4
	_, _, err = manager.Create(t.Context(), endpoint.Spec{Link: link})
	require.NoError(t, err)
	a.Warnings.Settle()
	require.Len(t, a.Leases.Leases(), 1)
	require.Equal(t, link.IPv4, a.Leases.Leases()[0].IPv4)
	require.Empty(t, codes(a.Warnings))
}

// Numbers that no endpoint has, and whose policies stay, are told until the next start.
func TestN02NumbersThatAreHeldAreTold(t *testing.T) {
	a := &Restorer{Log: slog.New(slog.DiscardHandler), Warnings: health.New()}
	a.tellHeld(nil)
	require.Empty(t, a.Warnings.List())
	a.tellHeld([]uint16{7, 9})
	a.Warnings.Settle()
	require.Len(t, a.Warnings.List(), 1)
	require.Contains(t, a.Warnings.List()[0].Text, "2 numbers without an endpoint")
}

// table is the kernel's map of addresses; it notes what was closed.
type table struct{ closed atomic.Int32 }

func (t *table) Room() int                                        { return 1 << 16 }
func (t *table) Delete(...netip.Prefix) error                     { return nil }
func (t *table) Dump() (map[netip.Prefix]ipcachemap.Entry, error) { return nil, nil }

func (t *table) Each(fn func(netip.Prefix, ipcachemap.Entry)) error {
	all, err := t.Dump()
	for p, e := range all {
		fn(p, e)
	}
	return err
}
func (t *table) Write(_ []netip.Prefix, es []ipcachemap.Entry) error {
	for _, e := range es {
		if e.Identity == uint32(identity.ReservedClosed) {
			t.closed.Add(1)
		}
	}
	return nil
}

// The address of an endpoint that is kept as it is is never closed: its number is there
// before others are told of it.
func TestN25AKeptEndpointIsNotCutOff(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	ids, err := cache.New(cache.Config{Logger: log, Rest: -1})
	require.NoError(t, err)
	kernel := &table{}
	book := ipcache.New(ipcache.Config{Logger: log, Identities: ids, Kernel: kernel})
	require.NoError(t, book.Start(t.Context()))
	defer book.Stop()
	a := &Restorer{Log: log, Warnings: health.New(), Identities: ids, Addresses: book}
	for i := range identity.NumericIdentity(500) {
		a.keep(keptEndpoint(t, ids, uint16(i+1), 300+i))
		require.NoError(t, book.WaitSynced(t.Context()))
	}
	require.Zero(t, kernel.closed.Load())
}

// An endpoint whose labels are not known stays as it is over the next start too: what
// holds its number is no label of a pod, by which no policy would select it.
func TestN25AKeptEndpointIsKeptByTheNextAgentToo(t *testing.T) {
	log, dir := slog.New(slog.DiscardHandler), t.TempDir()
	a := &Restorer{Log: log, Warnings: health.New(), Addresses: ipcache.New(ipcache.Config{Logger: log})}
	for range 3 {
		ids, err := cache.New(cache.Config{Logger: log, Dir: dir, Rest: -1})
		require.NoError(t, err)
		a.Identities = ids
		found := &Survey{Records: []endpoint.Record{endpoint.MadeRecord(endpoint.Record{Spec: endpoint.Spec{ID: 7}, Wish: endpoint.Wish{Identity: 300}})}}
		found.Label(a.knownLabels, func(endpoint.Pod) labels.LabelArray { return nil }, ids.Hold)
		require.Empty(t, found.Records[0].Labels)
		a.keep(keptEndpoint(t, ids, 7, 300))
		require.NotContains(t, codes(a.Warnings), "identity-numbers")
		ids.Close()
	}
}
