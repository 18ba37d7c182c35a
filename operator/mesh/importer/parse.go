package importer

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/source/objects"
)

const (
	maxLabelSetBytes = 16 << 10
	maxTextLength    = 400 // of a text in a status or a log

	keysAnnotation = "weir.dev/encryption" // of a WeirNode
	identityPrefix = "i-"                  // of a WeirIdentity's name
)

// parseWhole decodes an object without its bulkiest metadata. Like all parsers here, it ignores
// unknown fields, which a newer peer may have.
func parseWhole[T any](text []byte) (*T, error) {
	v := new(T)
	if err := utiljson.Unmarshal(text, v); err != nil {
		return nil, err
	}

	meta := any(v).(metav1.Object)
	meta.SetManagedFields(nil)
	delete(meta.GetAnnotations(), corev1.LastAppliedConfigAnnotation)
	return v, nil
}

// node is a Node.
type node struct {
	uid                types.UID
	internal, external []netip.Addr // external has none of internal
	podCIDRs           []string     // they count only without a pool
	silent             bool
}

func parseNode(text []byte) (node, error) {
	var o struct {
		Metadata struct {
			UID types.UID `json:"uid"`
		} `json:"metadata"`
		Spec struct {
			PodCIDRs []string `json:"podCIDRs"`
		} `json:"spec"`
		Status struct {
			Addresses  []corev1.NodeAddress `json:"addresses"`
			Conditions []struct {
				Type   corev1.NodeConditionType `json:"type"`
				Status corev1.ConditionStatus   `json:"status"`
			} `json:"conditions"`
		} `json:"status"`
	}
	if err := utiljson.Unmarshal(text, &o); err != nil {
		return node{}, err
	}

	n := node{uid: o.Metadata.UID, podCIDRs: o.Spec.PodCIDRs}
	for _, c := range o.Status.Conditions {
		if c.Type == corev1.NodeReady {
			n.silent = c.Status == corev1.ConditionUnknown
		}
	}

	lists := map[corev1.NodeAddressType]*[]netip.Addr{corev1.NodeInternalIP: &n.internal, corev1.NodeExternalIP: &n.external}
	for _, a := range o.Status.Addresses {
		addr, isUsable := objects.ParseServerAddress(a.Address) // the agents of the Node's cluster warn of the others
		if list := lists[a.Type]; list != nil && isUsable {
			*list = append(*list, addr)
		}
	}
	n.external = slices.DeleteFunc(n.external, func(a netip.Addr) bool { return slices.Contains(n.internal, a) })
	return n, nil
}

// agent is a WeirNode.
type agent struct {
	pooled   bool
	podCIDRs []string // granted from the pool
	keys     string
}

func parseAgent(text []byte) (agent, error) {
	var o struct {
		Metadata struct {
			Annotations map[string]string `json:"annotations"`
		} `json:"metadata"`
		Spec struct {
			Pool string `json:"pool"`
		} `json:"spec"`
		Status v1alpha1.NodeStatus `json:"status"`
	}
	if err := utiljson.Unmarshal(text, &o); err != nil {
		return agent{}, err
	}

	keys := o.Metadata.Annotations[keysAnnotation]
	if len(keys) > encryption.MaxRecordBytes {
		return agent{}, fmt.Errorf("its public keys have more than %d bytes", encryption.MaxRecordBytes)
	}
	return agent{pooled: o.Spec.Pool != "", podCIDRs: o.Status.PodCIDRs, keys: keys}, nil
}

func parseSlice(text []byte) (v1alpha1.SliceSpec, error) {
	var o struct {
		Spec v1alpha1.SliceSpec `json:"spec"`
	}
	err := utiljson.Unmarshal(text, &o)

	// Descriptions and copies stand in for Pod objects, which only the pods' own cluster has.
	for i := range o.Spec.Endpoints {
		o.Spec.Endpoints[i].Description = v1alpha1.Description{}
	}
	return v1alpha1.SliceSpec{Node: o.Spec.Node, Endpoints: o.Spec.Endpoints}, err
}

// labelSet is a peer's WeirIdentity as it is called here.
type labelSet struct {
	name string // store.SetName
	key  string // labels.LabelArray.Key, which takes a third of the memory
}

// notOfPods are the sources of labels that would make a pod pass rules for something else. Unknown
// sources are not among them, because no rule of this release gives them a meaning.
var notOfPods = []string{labels.SourceReserved, labels.SourceCIDR, labels.SourceCIDRGroup, labels.SourceFQDN, labels.SourceNode, labels.SourceAny}

func parseLabelSet(peer string, text []byte) (labelSet, error) {
	var o struct {
		Metadata struct {
			Name string `json:"name"`
		} `json:"metadata"`
		Spec struct {
			Labels []string `json:"labels"`
		} `json:"spec"`
	}
	if err := utiljson.Unmarshal(text, &o); err != nil {
		return labelSet{}, err
	}

	set, err := labels.ParseArray(o.Spec.Labels...)
	switch {
	case err != nil:
		return labelSet{}, err
	case len(set.Key()) > maxLabelSetBytes:
		return labelSet{}, fmt.Errorf("its labels have more than %d bytes", maxLabelSetBytes)
	case o.Metadata.Name != identityPrefix+store.SetName(set):
		return labelSet{}, errors.New("its name is not the hash of its labels")
	}
	for _, l := range set {
		if slices.Contains(notOfPods, l.Source) {
			return labelSet{}, fmt.Errorf("no pod may have the label %s", l)
		}
	}

	// A selector without a source would also match the cluster's key under another one.
	set = slices.DeleteFunc(set, func(l labels.Label) bool { return l.Key == labels.KeyCluster })
	set = set.With(labels.New(labels.SourceK8s, labels.KeyCluster, peer))
	return labelSet{name: store.SetName(set), key: set.Key()}, nil
}

// number is a WeirIdentity of this cluster.
type number struct {
	id      identity.NumericIdentity
	cluster string // in its labels
	peer    string // empty unless it is a copy
	uid     types.UID
	owner   types.UID
}

func parseNumber(text []byte) (number, error) {
	o, err := parseWhole[v1alpha1.WeirIdentity](text)
	if err != nil {
		return number{}, err
	}
	return numberOf(o), nil
}

func numberOf(o *v1alpha1.WeirIdentity) number {
	n := number{id: identity.NumericIdentity(o.Spec.Number), peer: o.Labels[meshapi.PeerLabel], uid: o.UID, owner: ownerOf(o)}
	for _, text := range o.Spec.Labels {
		if name, ok := strings.CutPrefix(text, labels.SourceK8s+":"+labels.KeyCluster+"="); ok {
			n.cluster = name
		}
	}
	return n
}

// ownerOf returns the UID of a copy's WeirPeer.
func ownerOf(o metav1.Object) types.UID {
	for _, owner := range o.GetOwnerReferences() {
		if owner.Kind == meshapi.PeerKind {
			return owner.UID
		}
	}
	return ""
}

// printable makes a peer's text fit for a status, a log and a terminal.
func printable(text string) string {
	text = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text)
	if len(text) > maxTextLength {
		return strings.ToValidUTF8(text[:maxTextLength], "") + "..."
	}
	return text
}
