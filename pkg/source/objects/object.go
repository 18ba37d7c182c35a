package objects

import (
	"cmp"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/workload"
)

// Options say how objects are read.
type Options struct {
	ClusterName   string         // cluster name of the pods that policies select
	Labels        *labels.Filter // the agent's filter; nil: all labels are identity-relevant
	NodeName      string         // the Node object of this name is the local node
	NoRouting     bool           // no route depends on the pod prefixes of nodes, so a wrong one is only a warning
	ExternalLast  bool           // a node's ExternalIPs come last, because a tunnel needs an address that a device has
	Tunnels       bool           // Calico's tunnel addresses count for their nodes; its annotations stay when Weir replaces it
	IngressPods   string         // see k8s.Options
	EgressGateway bool           // CiliumEgressGatewayPolicies are read; otherwise they are skipped with a warning

	RequirePrefixes, IgnorePrefixes bool // as in sharing.Config, for the pods with FromEntry
}

// Object is one definition of an object. It is not changed once it has been passed on.
type Object struct {
	ID    string // KIND/NAMESPACE/NAME or KIND/NAME; a policy has its resource id
	Value any    // a pointer to a type of pkg/workload, or *Policy; nil: Problem made it unreadable
	// Problem is tolerated if there is a Value.
	Problem *source.Problem

	File           string // empty for the unstored objects of the API server; see Path
	Line, Position int32  // in the file
	// Held says that the file stays at a former version, so no other file can take the object over.
	Held bool
	// Leftover says that the object has left its file, but is still in force.
	Leftover bool
}

// Path returns the object's file, or its path in the API server.
func (o *Object) Path() string {
	if o.File == "" {
		return source.Kubernetes + "/" + o.ID
	}
	return o.File
}

// Compare orders objects by their places. Of two definitions of one object, the first counts.
func Compare(a, b *Object) int {
	switch {
	case a.Leftover && !b.Leftover:
		return 1
	case b.Leftover && !a.Leftover:
		return -1
	}
	return cmp.Or(strings.Compare(filepath.ToSlash(a.Path()), filepath.ToSlash(b.Path())), cmp.Compare(a.Position, b.Position))
}

// Sink takes the objects of an API server. Keys are namespace/name, or the name. Calls for one
// kind come in order.
type Sink interface {
	// ReplaceTexts gives all objects of some kinds as JSON. It is one change.
	ReplaceTexts(all []source.Kind)
	// UpdateText gives one object as JSON, or with nil deletes it. version is as in source.Kind.
	UpdateText(kind, key string, text *string, version string)

	// Convert makes the argument for Replace and Update. It changes nothing but the object.
	Convert(object runtime.Object) *Object
	// Replace gives all objects of an unstored kind.
	Replace(kind string, all []*Object)
	// Update gives or deletes one such object.
	Update(object *Object, deleted bool)
}

// NewTyped returns an empty object of an unstored kind, or nil.
func NewTyped(kind string) runtime.Object {
	switch kind {
	case kinds.Namespace:
		return &corev1.Namespace{}
	case kinds.Node:
		return &corev1.Node{}
	case kinds.Pod:
		return &corev1.Pod{}
	case kinds.Service:
		return &corev1.Service{}
	case kinds.EndpointSlice:
		return &discoveryv1.EndpointSlice{}
	}
	return nil
}

// FromServer normalizes and converts an object of a type of NewTyped.
func FromServer(object runtime.Object, o Options) *Object {
	out := &Object{}
	named := func(kind string, m *metav1.ObjectMeta) k8s.Document {
		out.ID = kind + "/" + strings.TrimPrefix(m.Namespace+"/"+m.Name, "/")
		return k8s.Document{Kind: kind, Namespace: m.Namespace, Name: m.Name, File: out.Path()}
	}

	skipped := Normalize(object)
	var err error
	switch v := object.(type) {
	case *corev1.Namespace:
		out.Value, err = Namespace(named(kinds.Namespace, &v.ObjectMeta), v)
	case *corev1.Node:
		out.Value, out.Problem, err = Node(named(kinds.Node, &v.ObjectMeta), v, o)
	case *corev1.Pod:
		out.Value, _, err = Pod(named(kinds.Pod, &v.ObjectMeta), v, o)
	case *corev1.Service:
		var row *workload.Service
		if row, out.Problem, err = Service(named(kinds.Service, &v.ObjectMeta), v); err == nil {
			row.FromAPIServer = true
			out.Value = row
		}
	case *discoveryv1.EndpointSlice:
		out.Value, out.Problem, err = Slice(named(kinds.EndpointSlice, &v.ObjectMeta), v)
	default:
		err = fmt.Errorf("objects of the type %T are not read", v)
	}

	if err != nil {
		out.Value, out.Problem = nil, &ProblemsOf(err, out.Path())[0]
	} else if len(skipped) > 0 && out.Problem == nil {
		kind, key, _ := strings.Cut(out.ID, "/")
		out.Problem = new(out.Place().ignoredValue(skipped[0].Field, skipped[0].Cause+" and is ignored", "correct the field ("+kind+" "+key+")"))
	}
	return out
}

// FromServerJSON is FromServer for the text of an object.
func FromServerJSON(kind, key, text string, o Options) *Object {
	typed := NewTyped(kind)
	id := kind + "/" + key
	if err := json.Unmarshal([]byte(text), typed); err != nil {
		return &Object{ID: id, Problem: &source.Problem{File: source.Kubernetes + "/" + id, Text: err.Error()}}
	}
	return FromServer(typed, o)
}
