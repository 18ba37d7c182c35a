package services

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	mcs "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"github.com/weirnet/weir/pkg/mesh/servicemark"
)

const (
	// exportAnnotation is on an announcement, and holds an export as JSON.
	exportAnnotation = "weir.net/export"
	// exportsAnnotation is on a ServiceImport, and holds the peers' exports by their cluster.
	exportsAnnotation = "weir.net/exports"

	maxExports     = 1000 // of one peer; each takes a cluster IP here
	maxExportBytes = 16 << 10
)

// export is a valid ServiceExport with the properties of its Service. Other releases read its JSON, so fields may
// only be added.
type export struct {
	Name              string                `json:"name"`
	CreationTimestamp metav1.Time           `json:"created"` // only orders the exports; the oldest decides conflicts
	UID               types.UID             `json:"uid"`     // breaks ties; clusters may know each other by different names
	Spec              mcs.ServiceImportSpec `json:"spec"`
	Labels            map[string]string     `json:"labels,omitempty"`
	Annotations       map[string]string     `json:"annotations,omitempty"`
	PublishNotReady   bool                  `json:"publishNotReady,omitempty"`

	cluster string
	peer    *Peer // nil: it is this cluster's
	slices  []*discoveryv1.EndpointSlice
}

func byAge(a, b *export) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.UID, b.UID))
}

func exportOf(from *mcs.ServiceExport, s *corev1.Service) *export {
	spec := mcs.ServiceImportSpec{
		Type:                  mcs.ClusterSetIP,
		SessionAffinity:       s.Spec.SessionAffinity,
		SessionAffinityConfig: s.Spec.SessionAffinityConfig,
		IPFamilies:            s.Spec.IPFamilies,
		InternalTrafficPolicy: s.Spec.InternalTrafficPolicy,
		TrafficDistribution:   s.Spec.TrafficDistribution,
	}
	if isHeadless(s) {
		spec.Type = mcs.Headless
	}
	for _, p := range s.Spec.Ports {
		spec.Ports = append(spec.Ports, mcs.ServicePort{
			Name:        p.Name,
			Protocol:    p.Protocol,
			AppProtocol: p.AppProtocol,
			Port:        p.Port,
		})
	}

	return &export{
		Name:              from.Name,
		CreationTimestamp: from.CreationTimestamp,
		UID:               from.UID,
		Spec:              spec,
		Labels:            from.Spec.ExportedLabels,
		Annotations:       from.Spec.ExportedAnnotations,
		PublishNotReady:   s.Spec.PublishNotReadyAddresses,
	}
}

// check refuses an export that would spoil the ServiceImport for the other exporters too.
func (e *export) check() error {
	if len(validation.IsDNS1123Label(e.Name)) > 0 {
		return fmt.Errorf("%.70q is not the name of a Service", e.Name)
	}
	if e.Spec.Type != mcs.ClusterSetIP && e.Spec.Type != mcs.Headless {
		return fmt.Errorf("the type %.50q is not known; upgrade Weir in this cluster", e.Spec.Type)
	}
	if len(toJSON(e)) > maxExportBytes {
		return fmt.Errorf("its ports, exportedLabels and exportedAnnotations exceed %d bytes", maxExportBytes)
	}

	for _, p := range e.Spec.Ports {
		validName := p.Name == "" || len(validation.IsDNS1123Label(p.Name)) == 0
		validProtocol := slices.Contains([]corev1.Protocol{corev1.ProtocolTCP, corev1.ProtocolUDP, corev1.ProtocolSCTP}, p.Protocol)
		if !validName || !validProtocol || len(validation.IsValidPortNum(int(p.Port))) > 0 {
			return fmt.Errorf("its port %.70q has an invalid name, protocol or number", p.Name)
		}
	}

	spec := field.NewPath("spec")
	wrong := slices.Concat(
		metavalidation.ValidateLabels(e.Labels, spec.Child("exportedLabels")),
		apivalidation.ValidateAnnotations(e.Annotations, spec.Child("exportedAnnotations")),
	)
	if len(wrong) > 0 { // in the order of a map
		return slices.MinFunc(wrong, func(a, b *field.Error) int { return cmp.Compare(a.Error(), b.Error()) })
	}
	return nil
}

// announcement returns the slice by which peers learn of an export. It belongs to no Service, and kube-proxy
// does not watch slices with the label of headless Services.
func (e *export) announcement(namespace string, owners []metav1.OwnerReference) *discoveryv1.EndpointSlice {
	return &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: namespace,
			Name:      nameWithHash("export-" + e.Name),
			Labels: map[string]string{
				servicemark.Label:          servicemark.ClusterSet,
				discoveryv1.LabelManagedBy: manager,
				corev1.IsHeadlessService:   "",
			},
			Annotations:     map[string]string{exportAnnotation: toJSON(e)},
			OwnerReferences: owners,
		},
		AddressType: discoveryv1.AddressTypeIPv4,
	}
}

func parseExport(text string) (*export, error) {
	var e export
	if len(text) > maxExportBytes {
		return nil, fmt.Errorf("its export exceeds %d bytes", maxExportBytes)
	}
	if json.Unmarshal([]byte(text), &e) != nil {
		return nil, errors.New("its annotation " + exportAnnotation + " cannot be read")
	}
	return &e, e.check()
}

// exportsOf returns a peer's exports, with their slices.
func (p *Plan) exportsOf(peer *Peer, local Local) map[Key]*export {
	var found map[Key]*export
	var backends map[Key][]*discoveryv1.EndpointSlice
	if peer.Listed {
		found = p.announced(peer, local.Namespaces)
		backends = originals(peer.EndpointSlices)
	} else {
		found = remembered(peer, local.Imports)
		backends = copiesOf(peer, local.Slices, servicemark.ClusterSet, mcs.LabelServiceName)
	}

	for key, e := range found {
		e.cluster = peer.name()
		e.peer = peer
		e.slices = backends[key]
	}
	return found
}

// announced reads a peer's announcements in the namespaces that this cluster has too.
func (p *Plan) announced(peer *Peer, namespaces map[string]bool) map[Key]*export {
	out := map[Key]*export{}
	for _, s := range peer.EndpointSlices {
		text, ok := s.Annotations[exportAnnotation]
		if !ok || s.Labels[servicemark.Label] != servicemark.ClusterSet || !namespaces[s.Namespace] {
			continue
		}

		e, err := parseExport(text)
		if err != nil {
			p.refuse(peer, "EndpointSlice", KeyOf(s), err)
			continue
		}
		key := Key{Namespace: s.Namespace, Name: e.Name}
		if out[key] == nil || byAge(e, out[key]) < 0 {
			out[key] = e
		}
	}

	if len(out) > maxExports {
		keys := slices.SortedFunc(maps.Keys(out), func(a, b Key) int { return byAge(out[a], out[b]) })
		p.refuse(peer, "ServiceExport", keys[maxExports], fmt.Errorf("it and all newer ones exceed the limit of %d exports", maxExports))
		for _, key := range keys[maxExports:] {
			delete(out, key)
		}
	}
	return out
}

// remembered returns a peer's exports as an earlier plan has noted them.
func remembered(peer *Peer, imports []*mcs.ServiceImport) map[Key]*export {
	out := map[Key]*export{}
	for _, earlier := range imports {
		var byCluster map[string]*export
		if json.Unmarshal([]byte(earlier.Annotations[exportsAnnotation]), &byCluster) != nil {
			continue
		}
		if e := byCluster[peer.name()]; e != nil {
			out[KeyOf(earlier)] = e
		}
	}
	return out
}

func toJSON(v any) string {
	text, _ := json.Marshal(v) // exports have only strings and numbers
	return string(text)
}
