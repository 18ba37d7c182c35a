package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// The reserved labels of pods that a node does not know yet.
const (
	UnknownPod     = "unknown-pod"
	UnknownPeerPod = "unknown-peer-pod"
)

// Is reports whether an end has a reserved label, such as labels.NameHost.
func (e *End) Is(entity string) bool { return slices.Contains(e.Labels, "reserved:"+entity) }

// IsUnidentified reports whether an end is a pod, of this cluster or a peer, whose labels the node did not know yet.
func (e *End) IsUnidentified() bool { return e.Is(UnknownPod) || e.Is(UnknownPeerPod) }

// FirstClientPort begins the range from which Linux takes the ports of clients.
const FirstClientPort = 32768

// IsUnknownPod reports whether the node did not know the labels of an end. That includes an end whose identity had no
// labels.
func (e *End) IsUnknownPod() bool {
	return (len(e.Labels) == 0 && !e.Forwarded) || e.IsUnidentified()
}

// Names returns both ends for people.
func (r *Row) Names() (from, to string) {
	if r.From.Is(labels.NameHost) { // such as the kubelet's probes, also where the node runs an API server
		return labels.NameHost, nameOf(r.To, r.Example.ToPod)
	}
	return nameOf(r.From, r.Example.FromPod), nameOf(r.To, r.Example.ToPod)
}

func nameOf(e *End, pod string) string {
	_, workload, _ := strings.Cut(e.Workload, "/")
	switch {
	case e.Is(UnknownPeerPod):
		return cmp.Or(pod, UnknownPeerPod)
	case e.IsUnknownPod():
		return cmp.Or(pod, UnknownPod)
	case mesh.PeerOf(pod) != "":
		return mesh.PodGroup(pod, e.Labels)
	case workload != "":
		return e.Namespace() + "/" + workload
	case e.Namespace() != "":
		return cmp.Or(pod, "a pod of "+e.Namespace())
	case len(e.Names) > 0:
		return e.Names[0]
	case e.Prefix.IsSingleIP():
		return e.Prefix.Addr().String()
	case e.Prefix.Bits() > 0:
		return e.Prefix.String()
	}

	for _, entity := range []string{labels.NameKubeAPIServer, labels.NameHost, labels.NameRemoteNode} {
		if e.Is(entity) {
			return entity
		}
	}
	return labels.NameWorld
}

// Ports returns the port or its range, with the protocol.
func (r *Row) Ports() string {
	return policytypes.Port{Proto: r.Protocol, Port: r.Port, End: r.LastPort, ICMPType: r.Protocol.IsICMP()}.String()
}

// RequestText is empty for a plain connection.
func (r *Row) RequestText() string {
	q := r.Request
	if q.Widened && q.Protocol == "HTTP" {
		q.Path += "*"
	}
	return strings.TrimSpace(cmp.Or(q.Method, q.Protocol) + " " + q.Name + q.Path)
}

// Connection describes the row for people, without its verdict.
func (r *Row) Connection() string {
	from, to := r.Names()
	return spell.Printable(strings.TrimSpace(fmt.Sprintf("%s -> %s %s %s", from, to, r.Ports(), r.RequestText())))
}
