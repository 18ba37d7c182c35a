package history

import (
	"path"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/workload"
)

// Workload is the owner of pods, or a pod without one.
type Workload struct{ Namespace, Kind, Name string }

// WorkloadOf takes an end and one of its pods. It returns the zero value for an end that is no pod.
func WorkloadOf(e *End, pod string) Workload {
	namespace := e.Namespace()
	if namespace == "" {
		return Workload{}
	}
	if mesh.PeerOf(pod) != "" { // its controller is not known
		return Workload{namespace, "Pod", path.Base(mesh.PodGroup(pod, e.Labels))}
	}

	_, name := path.Split(pod) // empty if only the pod's labels are known
	return NewWorkload(namespace, e.Workload, name)
}

// NewWorkload takes the owner of a pod as Kind/name; empty: it has none.
func NewWorkload(namespace, owner, pod string) Workload {
	if kind, name, owned := strings.Cut(owner, "/"); owned {
		return Workload{namespace, kind, name}
	}
	return Workload{namespace, "Pod", pod}
}

// Fits reports whether a pod has all the labels of an end that its author can set.
func (e *End) Fits(pod *workload.Pod) bool {
	for _, l := range e.Labels {
		text, isOfPod := strings.CutPrefix(l, labels.SourceK8s+":")
		key, value, _ := strings.Cut(text, "=")
		if isOfPod && !IsDerivedKey(key) && !slices.Contains(pod.Labels, workload.Label{Key: key, Value: value}) {
			return false
		}
	}
	return true
}

// Client returns the workload that has opened the connection.
func (r *Row) Client() Workload { return WorkloadOf(r.From, r.Example.FromPod) }

// Server returns the workload that was called.
func (r *Row) Server() Workload { return WorkloadOf(r.To, r.Example.ToPod) }

// String returns the name as commands take it.
func (w Workload) String() string { return w.Namespace + "/" + strings.ToLower(w.Kind) + "/" + w.Name }

// ShortName is String without the kind, as lists of connections have it.
func (w Workload) ShortName() string { return w.Namespace + "/" + w.Name }

// NodeEntities are the names of nodes, the narrower first.
var NodeEntities = []string{labels.NameKubeAPIServer, labels.NameRemoteNode, labels.NameHost}

// Caller returns the client of a row as --from takes it.
func (r *Row) Caller() string {
	if w := r.Client(); w != (Workload{}) {
		return w.String()
	}
	if r.From.Prefix.IsValid() || r.From.Forwarded {
		return labels.NameWorld
	}

	for _, entity := range NodeEntities {
		if r.From.Is(entity) {
			return entity
		}
	}
	return UnknownPod
}
