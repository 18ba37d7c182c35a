package store

import (
	"context"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"hash/fnv"
	"iter"
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/workload"
)

// Store is one node's connection to a shared store. Its methods may be called from any
// goroutine, also before Run has connected; they then wait or fail. They return when ctx ends.
// Every call may be repeated, also after an error that left its result open.
type Store interface {
	// Run reports the content of the store to m until ctx ends. It connects again by itself,
	// and reports nothing because of a broken connection. It removes nothing when it returns:
	// the pods of a node outlive its agent.
	Run(ctx context.Context, m Mirror)

	// Claim returns the number of a set, and marks it as used by this node. A set without a
	// number gets the first free one of Candidates(set, prefer). A number that was collected
	// is free for its former set only. Claim fails with ErrFull if none is free.
	Claim(ctx context.Context, set labels.LabelArray, prefer identity.NumericIdentity) (identity.NumericIdentity, error)

	// Release says that this node no longer uses a number. The number stays until the
	// operator collects it.
	Release(ctx context.Context, id identity.NumericIdentity) error

	// Publish makes all the endpoints of this node in the store, and removes others, also those
	// of an earlier agent. It writes only the differences. Calls do not overlap.
	//
	// While Status.TakesObjects is true, all may also have endpoints without an Identity. These are
	// removed too, but other nodes learn that their pods still run.
	Publish(ctx context.Context, all []Endpoint) error

	// Status returns at once.
	Status() Status
}

// Mirror follows the content of a store, including that of its own node. Its methods may be
// called from any goroutine. They return soon, do not call the Store, and keep their arguments.
type Mirror interface {
	// Replace reports the whole content. It comes before the first Apply, and again whenever
	// changes may have been missed.
	Replace(ids identity.IdentityMap, endpoints []Endpoint)

	// Apply reports changes. Those of one number or one endpoint come in their order; an
	// endpoint may come before its identity.
	Apply(Change)

	// Lost says that the writes of this node may be gone. The caller of the Store then repeats
	// its claims and Publish, and the Store must not skip them as done. replaced means that
	// the store is another one, went back in time, or may have lost the entries of all nodes;
	// a Replace follows, and what is missing in it stays in force until the other nodes have had
	// time to write it again.
	Lost(replaced bool)
}

// Unread is a Mirror for a node that only writes, because it leaves the store. Its pods still run.
type Unread struct{}

// Replace does nothing.
func (Unread) Replace(identity.IdentityMap, []Endpoint) {}

// Apply does nothing.
func (Unread) Apply(Change) {}

// Lost does nothing.
func (Unread) Lost(bool) {}

// Grace is the time that the nodes have to write their entries again; see Mirror.Lost.
const Grace = 30 * time.Second

// Change is a batch of changes. The removals apply first.
type Change struct {
	GoneIdentities []identity.NumericIdentity
	GoneEndpoints  []Key
	Identities     identity.IdentityMap
	Endpoints      []Endpoint // new or changed
}

// Endpoint is a pod as other nodes see it. Its JSON form is stored.
type Endpoint struct {
	Node      string                   `json:"node"`
	Addresses []netip.Addr             `json:"addresses"` // at least one, IPv4 first
	Identity  identity.NumericIdentity `json:"identity"`
	Set       string                   `json:"set"`           // SetName of its labels
	Pod       string                   `json:"pod,omitempty"` // namespace/name
	UID       string                   `json:"uid,omitempty"`
	Ports     []Port                   `json:"ports,omitempty"` // sorted

	// Object has the Workload, Labels and ServiceAccount of its Pod object, or is nil. A Store
	// reports it only for its own node.
	Object *workload.Pod `json:"-"`
}

// Port is a named port of a pod.
type Port struct {
	Name  string `json:"name"`
	Proto string `json:"proto"` // TCP, UDP or SCTP
	Port  uint16 `json:"port"`
}

// Key identifies an endpoint. It has the node, so no node removes the endpoint of another.
type Key struct {
	Node    string
	Address netip.Addr // the first one
}

// Key returns the key of e. Its address is invalid if e has none.
func (e Endpoint) Key() Key {
	if len(e.Addresses) == 0 {
		return Key{Node: e.Node}
	}
	return Key{e.Node, e.Addresses[0]}
}

// Status is the state of the connection to a store.
type Status struct {
	Name    string    // for people, such as "etcd"
	Problem error     // why the store cannot be used; nil: it answers
	Since   time.Time // of the problem
	Damaged int       // objects that cannot be read and are left out
	Mended  int       // times that a comparison found changes that had not been reported
	Listing bool      // it answers, and its whole content is still arriving

	TakesObjects bool // it keeps Endpoint.Object, and the operator asks for that
}

// ErrFull says that the store has no free number.
var ErrFull = errors.New("no shared identity number is free")

var nameCode = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// SetName returns the name of a label set: 26 lower-case letters and digits of its hash.
func SetName(set labels.LabelArray) string {
	sum := sha256.Sum256([]byte(set.Key()))
	return nameCode.EncodeToString(sum[:])[:26]
}

// Shareable reports whether a number is in the range that stores give out.
func Shareable(id identity.NumericIdentity) bool {
	return id >= identity.MinimalNumericIdentity && id <= identity.MaxNumericIdentity
}

// Candidates yields prefer, if it is shareable, and then every other shareable number. The
// order depends only on the set, so nodes that race for a set meet at one number.
func Candidates(set labels.LabelArray, prefer identity.NumericIdentity) iter.Seq[identity.NumericIdentity] {
	const size = uint64(identity.MaxNumericIdentity - identity.MinimalNumericIdentity + 1)
	const stride = 7919 // shares no factor with size; leaves a crowded stretch at once
	h := fnv.New64a()
	h.Write([]byte(SetName(set)))
	first := h.Sum64() % size
	return func(yield func(identity.NumericIdentity) bool) {
		if Shareable(prefer) && !yield(prefer) {
			return
		}
		for i := range size {
			if id := identity.MinimalNumericIdentity + identity.NumericIdentity((first+i*stride)%size); id != prefer && !yield(id) {
				return
			}
		}
	}
}
