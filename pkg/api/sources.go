package api

import (
	"context"
	"net/netip"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/egress/plan"
	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/fqdn"
	"github.com/weirnet/weir/pkg/service/announce"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/logging"
	"github.com/weirnet/weir/pkg/util/settings"
	"github.com/weirnet/weir/pkg/why"
)

// Sources are the parts of the agent that the handlers ask. A nil source makes
// its operations answer "not-ready".
type Sources struct {
	Status     statusSource
	Identities identitySource
	Policies   policySource
	Editor     policyEditor
	Keeper     sourceKeeper
	IPs        ipSource
	Services   func() (list []loadbalancer.Service, ready bool)
	Withheld   func(netip.Addr) string // why an address in the Announcements of Services has no route
	PeerPod    func(netip.Addr) string // names a backend of another cluster, or returns ""; may be nil
	Speaker    *announce.Speaker       // nil: the node has none
	Names      func(context.Context) (fqdn.View, error)
	CleanNames func(context.Context, types.NameMatch) (addresses int, err error)
	IPAM       leaseKeeper
	Explainer  explainer
	Events     eventSource
	Flows      *ring.Ring
	Nodes      func() []cluster.Node
	Probes     func() []cluster.Probe
	Log        *logging.Log
	Settings   *settings.Settings
	Encryption encrypter
	Egress     func() ([]*plan.Exit, egress.Status) // nil: the egress gateway is off

	Disruptions func(context.Context) ([]gen.Disruption, error) // only in chained mode
	// Absent explains why a known pod has no endpoint. It may be nil, and returns "" if
	// the reason is not known.
	Absent func(ref id.Ref) string
}

// statusSource knows the state and the configuration of the agent. The handlers fill in
// the two versions.
type statusSource interface {
	Status(ctx context.Context) gen.Status
	Config(ctx context.Context) gen.Config
	Maps(ctx context.Context) ([]gen.MapInfo, error)
}

// identitySource knows the identities in use, reserved ones included.
type identitySource interface {
	Identities() []*identity.Identity
	Identity(id identity.NumericIdentity) (*identity.Identity, bool)
}

// policySource knows the policies in force and the rule numbers.
type policySource interface {
	// Policies returns the repository's revision and its policies.
	Policies() (revision uint64, policies []*types.Policy)
	// Realized returns the revision that all endpoints enforce; without endpoints, the
	// repository's revision.
	Realized() uint64
	Rule(id types.RuleID) (types.RuleRef, bool)
}

// policyEditor reads documents and changes the repository. It applies a document as a
// whole or not at all. Failures that the caller can correct are *v1.Error.
type policyEditor interface {
	Apply(ctx context.Context, file string, document []byte) (PolicyChange, error)
	Delete(ctx context.Context, kind, namespace, name string) (PolicyChange, error)
	Validate(ctx context.Context, file string, document []byte) Validation
}

// sourceKeeper knows the folders from which objects are read. Asked for another folder,
// it returns an *v1.Error.
type sourceKeeper interface {
	Sources() []source.Folder
	Accept(folder string) (source.Folder, error)
}

// PolicyChange says which objects changed, and the first revision with the change.
type PolicyChange struct {
	Revision  uint64
	Resources []types.Resource
}

// Validation is the result of a check. The document is valid if all Problems are
// warnings.
type Validation struct {
	Resources []types.Resource
	Problems  []source.Problem
}

// ipSource knows which identity a prefix or address has.
type ipSource interface {
	IPs() []IPEntry
	LookupIP(addr netip.Addr) (IPEntry, bool)
}

// identityIPSource is an ipSource that need not list all prefixes to find those of an identity.
type identityIPSource interface {
	IPsOf(id identity.NumericIdentity) []IPEntry
}

// IPEntry is one line of the ipcache.
type IPEntry struct {
	Prefix         netip.Prefix
	Identity       identity.NumericIdentity
	PrefixIdentity identity.NumericIdentity // 0: no prefix of a policy covers it
	Labels         labels.LabelArray        // of Identity; nil unknown
	Source         string
}

// leaseKeeper leases pod addresses. It returns an *v1.Error with CodeExhausted if the
// pool is exhausted, and with CodeConflict if an address is in use.
type leaseKeeper interface {
	Allocate(ctx context.Context, r LeaseRequest) (gen.Lease, error)
	// Release frees both addresses of the lease that holds addr. It is no error if there
	// is no such lease. If a lease id is given and addr belongs to another lease, nothing
	// is freed.
	Release(ctx context.Context, addr netip.Addr, lease string) error
	Leases(ctx context.Context) gen.IPAMStatus
}

// LeaseRequest asks for addresses, all or none.
type LeaseRequest struct {
	Owner     string     // the CNI plugin gives container:interface
	Pod       gen.PodRef // zero for a runtime without pods; its annotations may ask for addresses
	Pool      string     // empty: the default pool
	IPv4      *bool      // nil: if the pool has this family
	IPv6      *bool
	Requested []netip.Addr // at most one per family
	Expires   bool
}

// explainer judges a connection without sending anything.
type explainer interface {
	Explain(q why.Question) (target.Result, error)
}

// eventSource gives the data plane's events with their names; pkg/flow/ring implements it.
type eventSource interface {
	// Follow calls flush as soon as no later event can be missed, then emit for
	// every wanted event, and flush again when it has caught up.
	// It ends when ctx ends or one of the two functions fails, and
	// returns that error. A slow caller must not block others; the events that it misses
	// become one event of type lost.
	Follow(ctx context.Context, wanted func(*flow.Flow) bool, flush func() error, emit func(flow.Flow) error) error
	// HasEndpoint reports whether a reference names an endpoint of this node.
	HasEndpoint(ref id.Ref) bool
}
