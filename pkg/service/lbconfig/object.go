package lbconfig

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	strictjson "sigs.k8s.io/json"
)

// Kind is a kind of the group cilium.io.
type Kind struct {
	Name, Resource string
	newSpec        func() Spec
}

// Kinds lists the kinds that configure load balancer addresses. The pools come first.
var Kinds = []Kind{
	{"CiliumLoadBalancerIPPool", "ciliumloadbalancerippools", func() Spec { return &Pool{} }},
	{"CiliumL2AnnouncementPolicy", "ciliuml2announcementpolicies", func() Spec { return &L2Policy{} }},
	{"CiliumBGPClusterConfig", "ciliumbgpclusterconfigs", func() Spec { return &BGPCluster{} }},
	{"CiliumBGPPeerConfig", "ciliumbgppeerconfigs", func() Spec { return &PeerConfig{} }},
	{"CiliumBGPAdvertisement", "ciliumbgpadvertisements", func() Spec { return &Advertisements{} }},
}

// Spec is a pointer to the spec of one of the Kinds.
type Spec interface {
	// complete checks the fields and fills in the defaults.
	complete() error
}

// Parse reads a spec in JSON. Its error names the unsupported fields, or the first wrong one.
func (k Kind) Parse(text []byte) (Spec, error) {
	if len(text) == 0 {
		text = []byte("{}")
	}
	spec := k.newSpec()
	unknown, err := strictjson.UnmarshalStrict(text, spec, strictjson.DisallowUnknownFields)
	if err != nil {
		return nil, fmt.Errorf("spec: %s; correct the value", strings.TrimPrefix(err.Error(), "json: "))
	}

	var paths []string
	for _, err := range unknown {
		if field, ok := errors.AsType[strictjson.FieldError](err); ok {
			paths = append(paths, "spec."+field.FieldPath())
		}
	}
	if len(unknown) > 0 {
		return nil, fmt.Errorf("%s: not supported; remove it, or see https://weirnet.github.io/weir/load-balancers/#refused-objects", strings.Join(paths, ", "))
	}

	if err := spec.complete(); err != nil {
		return nil, fmt.Errorf("spec.%w", err)
	}
	return spec, nil
}

// Object is an object of one of the Kinds, as the API server has it.
type Object struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              json.RawMessage `json:"spec"`
	Status            struct {
		Conditions []metav1.Condition `json:"conditions"`
	} `json:"status"`
}

// LastGoodAnnotation holds the newest valid spec of an object, so that all nodes fall back to the same one.
const LastGoodAnnotation = "weir.net/last-good-spec"

const lastGoodVersion = 1

type lastGood struct {
	Version int             `json:"version"`
	UID     types.UID       `json:"uid"` // a copy of the object must not inherit the spec
	Spec    json.RawMessage `json:"spec"`
}

// Resolved is an object with the version of its spec that counts.
type Resolved struct {
	Object
	Kind     Kind
	InForce  Spec   // nil: it has never been valid
	LastGood string // InForce as the value of LastGoodAnnotation
	Problem  string // of the present spec; empty: it is InForce
}

// Resolve parses an object. remembered is an earlier LastGood, for an object that has lost its annotation.
func (k Kind) Resolve(o Object, remembered string) Resolved {
	spec, err := k.Parse(o.Spec)
	if err == nil {
		text, _ := json.Marshal(lastGood{lastGoodVersion, o.UID, o.Spec}) // the spec is JSON
		return Resolved{Object: o, Kind: k, InForce: spec, LastGood: string(text)}
	}

	problem := fmt.Sprintf("%.2000s", err)
	for _, text := range []string{o.Annotations[LastGoodAnnotation], remembered} {
		var last lastGood
		if json.Unmarshal([]byte(text), &last) != nil || last.Version != lastGoodVersion || last.UID != o.UID {
			continue
		}
		if spec, err := k.Parse(last.Spec); err == nil {
			return Resolved{Object: o, Kind: k, InForce: spec, LastGood: text, Problem: problem + "; the last good version stays in force"}
		}
	}
	return Resolved{Object: o, Kind: k, Problem: problem + "; until then the object has no effect"}
}
