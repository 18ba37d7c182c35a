package k8s

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
	"github.com/weirnet/weir/pkg/policy/learning"
	table "github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// kind says where the server has the objects of a kind, and how they are read.
type kind struct {
	name, group, resource string
	versions              []string // the first one that the server has is read
	// trim returns the fields that Weir reads, apart from the metadata. It is nil for policies
	// and CIDR groups: they keep all fields, so that an unknown one is refused. It is also nil
	// for workloads, which come as protobuf.
	trim func(object []byte) (fields, error)
}

type fields = map[string]any

var kinds = func() (all []kind) {
	for _, k := range table.All {
		all = append(all, kindOf(k))
	}
	return all
}()

func kindOf(k table.Kind) kind {
	return kind{name: k.Name, group: k.Group, resource: k.Resource, versions: k.Versions}
}

// info is the zero value for Weir's own kinds.
func (k kind) info() table.Kind { return table.Named(k.name) }

// isPolicy is true for the kinds of policies and for CIDR groups.
func (k kind) isPolicy() bool { return k.info().Stored }

// isWorkload is true for the kinds that a reflector follows. The others are listed jointly.
func (k kind) isWorkload() bool { return k.trim == nil && !k.isPolicy() }

func (k kind) path(version string) string {
	return table.Kind{Group: k.group, Resource: k.resource}.Path(version)
}

// qualified returns the name for kubectl: "networkpolicies.networking.k8s.io".
func (k kind) qualified() string { return strings.TrimSuffix(k.resource+"."+k.group, ".") }

// metadata is the part of an object's metadata that Weir reads.
type metadata struct {
	Namespace       string                  `json:"namespace,omitempty"`
	Name            string                  `json:"name"`
	UID             string                  `json:"uid,omitempty"`
	ResourceVersion string                  `json:"resourceVersion,omitempty"`
	Deleted         string                  `json:"deletionTimestamp,omitempty"`
	Labels          map[string]string       `json:"labels,omitempty"`
	Annotations     map[string]string       `json:"annotations,omitempty"`
	Owners          []metav1.OwnerReference `json:"ownerReferences,omitempty"`

	beginsRollout bool // see BeginsRollout
}

func (m metadata) key() string { return strings.TrimPrefix(m.Namespace+"/"+m.Name, "/") }

// metadataOf does not decode the object into a struct, whose field would also match a key such
// as "Metadata". The author of a custom resource could then pose as another namespace.
func metadataOf(object []byte) (m metadata, all map[string]json.RawMessage, err error) {
	if err = json.Unmarshal(object, &all); err == nil {
		err = json.Unmarshal(all["metadata"], &m)
	}
	return m, all, err
}

// read returns the metadata of an object and its trimmed text. The text stays the same while
// only other fields change, such as the status of a policy.
func (k kind) read(version string, object []byte) (metadata, string, error) {
	m, all, err := metadataOf(object)
	out := fields{}
	if k.isPolicy() {
		for name, value := range all {
			out[name] = value
		}
		delete(out, "status")
		m.beginsRollout = k.info().HasStatus && beginsRollout(all)
	} else if err == nil {
		out, err = k.trim(object)
	}
	if err != nil {
		return m, "", fmt.Errorf("decoding %s %s: %w", k.name, m.key(), err)
	}
	kept := m
	kept.ResourceVersion = ""
	kept.UID, kept.Annotations, kept.Owners = trimmedFields(m.UID, m.Annotations, m.Owners)
	out["apiVersion"], out["kind"], out["metadata"] = path.Join(k.group, version), k.name, kept
	text, err := json.Marshal(out)
	return m, string(text), err
}

func readsAnnotation(key string) bool {
	return strings.HasPrefix(key, "weir.dev/") || key == "kubernetes.io/ingress-bandwidth" || key == "kubernetes.io/egress-bandwidth" ||
		key == objects.ForwardingAnnotation || key == workload.SourceRangesAnnotation || key == egress.FailoverAnnotation || key == learning.Annotation ||
		key == servicemark.StandbyAnnotation || slices.Contains(objects.TunnelAnnotations, key)
}

// typed decodes an object into a struct that has only the fields that Weir reads. The full type
// would fail on values that the server accepts from any user, such as a time in the year 10000.
func typed[T any](trim func(*T) fields) func([]byte) (fields, error) {
	return func(object []byte) (fields, error) {
		var v T
		if err := json.Unmarshal(object, &v); err != nil {
			return nil, err
		}
		return trim(&v), nil
	}
}
