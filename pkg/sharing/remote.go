package sharing

import (
	"net/netip"
	"slices"
	"unique"

	"github.com/weirnet/weir/pkg/sharing/store"
)

// remote is an endpoint of another node. There may be 100,000, so it shares what other endpoints
// have too. Only stale changes.
type remote struct {
	names     string // the pod's name and its UID; one string needs 32 bytes less than two
	addrs     []netip.Addr
	node, set unique.Handle[string]
	ports     portList
	labels    *number // only its set counts; nil: not known yet
	uidAt     uint32  // in names
	stale     bool    // the store lacks it; it stays until the grace period ends
	outdated  bool    // it yields to its Pod object; see relabelling
}

func remoteOf(e store.Endpoint) *remote {
	return &remote{names: e.Pod + e.UID, uidAt: uint32(len(e.Pod)), addrs: e.Addresses,
		node: unique.Make(e.Node), set: unique.Make(e.Set), ports: listOf(e.Ports)}
}

func (r *remote) pod() string { return r.names[:r.uidAt] }
func (r *remote) uid() string { return r.names[r.uidAt:] }

// endpoint returns r without its number.
func (r *remote) endpoint() store.Endpoint {
	return store.Endpoint{Node: r.node.Value(), Pod: r.pod(), UID: r.uid(), Set: r.set.Value(), Addresses: r.addrs, Ports: r.ports.all()}
}

// portList is a list of which the process has one copy. The zero value is empty.
type portList struct{ head unique.Handle[portLink] }

type portLink struct {
	port store.Port
	rest portList
}

func listOf(ports []store.Port) (l portList) {
	for _, p := range slices.Backward(ports) {
		l.head = unique.Make(portLink{p, l})
	}
	return l
}

func (l portList) all() (ports []store.Port) {
	for ; l != (portList{}); l = l.head.Value().rest {
		ports = append(ports, l.head.Value().port)
	}
	return ports
}
