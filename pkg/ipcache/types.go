package ipcache

import (
	"net/netip"
	"strconv"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
)

// Source says where metadata comes from. A greater one wins.
type Source uint8

// The sources, weakest first.
const (
	SourceUnspec Source = iota
	SourceRestored
	SourceGenerated // made by Weir, as entries of the policy's prefixes are
	SourceAPI
	SourceDirectory
	SourceClusterMesh
	SourceKubernetes
	SourceCustomResource
	SourceKVStore
	SourceLocal // endpoints and addresses of this node
	SourceKubeAPIServer
)

var sourceNames = [...]string{"unspec", "restored", "generated", "api", "directory", "clustermesh", "k8s",
	"custom-resource", "kvstore", "local", "kube-apiserver"}

// String prints the source's name.
func (s Source) String() string {
	if int(s) < len(sourceNames) {
		return sourceNames[s]
	}
	return "source " + strconv.Itoa(int(s))
}

// Metadata is the information of an owner about a prefix. Either Identity or Labels should be
// set.
type Metadata struct {
	// Identity is a number that exists: a local endpoint's, host, remote-node.
	// 0: the identity comes from Labels.
	Identity identity.NumericIdentity
	// Forwarded says that the address stands for outside clients, so its own place does not count.
	Forwarded bool
	// Labels are identity-relevant labels; the cache allocates their number. With a world
	// label, that number is the prefix identity too.
	Labels labels.LabelArray
}

func (m Metadata) empty() bool { return m.Identity == 0 && len(m.Labels) == 0 }

func (m Metadata) equal(o Metadata) bool {
	return m.Identity == o.Identity && m.Forwarded == o.Forwarded && m.Labels.Equal(o.Labels)
}

// Entry is the kernel's entry for a prefix.
type Entry struct {
	Prefix         netip.Prefix             // the zero Prefix: no entry, so world
	Identity       identity.NumericIdentity // who
	PrefixIdentity identity.NumericIdentity // where; 0: no prefix selector covers it
	Source         Source
	Resource       string // the owner; empty for a prefix of the policy
}

// Origin is what the programs know of the client of a connection, beside its address.
type Origin struct {
	Outside, Forwarded, ByClient bool // as in ctmap.Flow
	Chained                      bool // the node is in chained mode
}

// OfClient returns the entry by which the programs judge the client of a connection, whose address has this entry.
func (e Entry) OfClient(a netip.Addr, o Origin) Entry {
	switch isOwn := e.Identity == identity.ReservedHost; {
	case !identity.IsNode(e.Identity):
	case o.Forwarded && o.Chained:
		e.Identity, e.PrefixIdentity = WorldOf(a), identity.ForwardedOf(a)
	case o.ByClient, o.Outside && isOwn:
		e.Identity = WorldOf(a)
	case o.Forwarded && !isOwn:
		e.Identity, e.PrefixIdentity = identity.ReservedUnknownPod, 0
	}
	return e
}

// WorldOf returns the identity of the world in the family of an address.
func WorldOf(a netip.Addr) identity.NumericIdentity {
	if a.Is4() {
		return identity.ReservedWorldIPv4
	}
	return identity.ReservedWorldIPv6
}
