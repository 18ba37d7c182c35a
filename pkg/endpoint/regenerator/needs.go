package regenerator

import (
	"context"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// Resolved is the policy of one endpoint with its revision.
type Resolved struct {
	Entries  map[policytypes.Key]policytypes.Entry // never changed
	Revision uint64                                // of the repository
	Names    []policytypes.NameMatch               // selectors of toFQDNs
	// Version grows when the policies or the set of identities change, from which the
	// entries are computed.
	Version uint64
	// Keep says why the policy is not known; empty if it is known. The kernel then keeps
	// the slot, revision and identity that it has. An endpoint that is not in the kernel
	// is not added.
	Keep string
	// Derived keeps the values that follow from Entries, for all endpoints with these entries. It may be nil.
	Derived *atomic.Value
}

// policyResolver is policy/repository.
type policyResolver interface {
	Resolve(ctx context.Context, row *endpoint.Row) (Resolved, error)
}

// policySlots is policymap.Slots. version is Resolved.Version.
type policySlots interface {
	Acquire(group string, version uint64, want []policymap.Line) (slot uint32, err error)
	Update(slot uint32, group string, version uint64, want []policymap.Line) (newSlot uint32, err error)
	Release(slot uint32, group string) error
	Adopt(slot uint32, group string) error
}

// policyWords is lxcmap.Config.
type policyWords interface {
	NextRevision() uint32
	BumpRevisions() error
	SetPolicy(id uint16, slot, revision uint32) error
	SetFlags(id uint16, flags lxcmap.Flags) error
	Flags(id uint16) (lxcmap.Flags, error)
	SetMAC(id uint16, mac types.MAC) error
	AdoptMAC(id uint16, mac types.MAC) error
	Policy(id uint16) (slot, revision uint32, err error)
	Clear(id uint16) error
}

// endpointMap is lxcmap.Map. Delete of a missing address is no error.
type endpointMap interface {
	Put(addr netip.Addr, info lxcmap.Info) error
	Delete(addr netip.Addr) error
}

// Programs are programs that are loaded but not attached yet.
type Programs interface {
	// Attach replaces the former programs, each in one atomic step.
	Attach(ctx context.Context) error
	// Close unloads programs that were not attached. After Attach it does nothing.
	Close() error
}

// datapath is datapath/orchestrator. Load waits for the base initialisation
// before it takes the compilation lock. Unload without loaded programs is no error. Runs
// reports whether programs of Weir are on both hooks of the link, and Current whether they
// are equal to those of Load.
type datapath interface {
	Current(l regeneration.Layout) bool
	Runs(l regeneration.Layout) (bool, error)
	Load(ctx context.Context, l regeneration.Layout) (Programs, error)
	Unload(ctx context.Context, l regeneration.Layout) error
}

// addressBook is ipcache. Entries belong to owner; removing a missing entry is no error.
type addressBook interface {
	Publish(addr netip.Addr, owner string, id identity.NumericIdentity)
	Withdraw(addr netip.Addr, owner string)
	PrefixIdentity(addr netip.Addr) identity.NumericIdentity
}

// connector connects the pod to the node and disconnects it, with the host side of the
// link and the routes. All calls may be repeated; Disconnect accepts that the link is
// gone. Mark writes on the link what is needed to recognize the endpoint without its
// record. Configure starts to do this too, and to give the link its settings.
type connector interface {
	Configure(r *endpoint.Row) (wait func() error)
	Connect(ctx context.Context, r *endpoint.Row) error
	Repair(r *endpoint.Row, notes *upkeep.Result) error
	Mark(r *endpoint.Row) error
	Disconnect(ctx context.Context, l regeneration.Layout) error
}

// conntrack deletes the flows of addresses.
type conntrack interface {
	// Purge starts to delete the flows of the addresses. wait returns when they are gone.
	Purge(addrs []netip.Addr) (wait func() error)
}

type egressRouter interface {
	// Route returns when the pod has the routes of its egress gateway policies.
	Route(context.Context, *endpoint.Row) error
}

// Config is what a Regenerator needs. All fields are required but Egress and the retry waits.
type Config struct {
	Logger    *slog.Logger
	Queue     *endpoint.BuildQueue
	Policy    policyResolver
	Slots     policySlots
	Words     policyWords
	Endpoints endpointMap
	Datapath  datapath
	Addresses addressBook
	Connector connector
	Conntrack conntrack
	Redirects endpoint.Redirector
	Names     endpoint.NameRefresher
	Egress    egressRouter

	RetryMin time.Duration // before the first retry of a failed build; default 1 s
	RetryMax time.Duration // longest wait; default 60 s
}
