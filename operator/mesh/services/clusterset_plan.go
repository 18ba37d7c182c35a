package services

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	mcs "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"github.com/weirnet/weir/pkg/mesh/servicemark"
)

var errForeignImport = errors.New("another controller has made a ServiceImport with this name; delete that one")

// clusterSetPlanner makes one plan.
type clusterSetPlanner struct {
	Plan
	services map[Key]*corev1.Service
	imports  map[Key]*mcs.ServiceImport
	exports  map[Key]*mcs.ServiceExport
	peers    []metav1.OwnerReference
}

// ownersOf lets the objects of an import last as long as any peer, or this cluster's own export.
func (c *clusterSetPlanner) ownersOf(key Key) []metav1.OwnerReference {
	own := c.exports[key]
	if own == nil {
		return c.peers
	}
	return append(slices.Clip(c.peers), metav1.OwnerReference{
		APIVersion: mcs.GroupVersion.String(),
		Kind:       mcs.ServiceExportKindName,
		Name:       own.Name,
		UID:        own.UID,
	})
}

// PlanClusterSet plans the objects of the Multi-Cluster Services API.
func PlanClusterSet(local Local, peers []Peer) Plan {
	c := &clusterSetPlanner{services: byKey(local.Services), imports: byKey(local.Imports), exports: byKey(local.Exports)}
	c.Conditions = map[Key][]metav1.Condition{}
	for i := range peers {
		c.peers = append(c.peers, peers[i].owners()...)
	}

	exports := map[Key][]*export{}
	own := originals(local.Slices)
	peers = refusingOwnServers(peers, own)
	name := ownName(local, peers)
	for _, from := range local.Exports {
		key := KeyOf(from)
		if e := c.accept(from); e != nil && local.Namespaces[key.Namespace] {
			e.cluster = name
			e.slices = own[key]
			exports[key] = append(exports[key], e)
			c.Slices = append(c.Slices, e.announcement(key.Namespace, c.ownersOf(key)))
		}
	}
	for i := range peers {
		for key, e := range c.exportsOf(&peers[i], local) {
			exports[key] = append(exports[key], e)
		}
	}

	for key, all := range exports {
		slices.SortStableFunc(all, byAge)
		c.addImport(key, all)
	}
	return c.Plan
}

// unnamed stands for a cluster that has never had a name.
const unnamed = "local"

// ownName returns what the peers call this cluster, so that a pod has the same DNS name in each of them.
// While no peer knows the cluster, its last name stays.
func ownName(local Local, peers []Peer) string {
	var names []string
	for i := range peers {
		if name := peers[i].Peer.Status.KnownAs; name != "" {
			names = append(names, name)
		}
	}
	if names != nil {
		return slices.Min(names)
	}

	for _, s := range local.Slices {
		isOwnCopy := s.Labels[servicemark.Label] != "" && s.Labels[servicemark.PeerLabel] == ""
		if last := s.Labels[mcs.LabelSourceCluster]; isOwnCopy && last != "" && last != unnamed {
			return last
		}
	}
	if len(local.JoinedNames) > 0 {
		return local.JoinedNames[0]
	}
	return unnamed
}

// accept sets the conditions Valid and Ready of a ServiceExport, and returns nil unless it is ready.
func (c *clusterSetPlanner) accept(from *mcs.ServiceExport) *export {
	const valid, ready = mcs.ServiceExportConditionValid, mcs.ServiceExportConditionReady
	key := KeyOf(from)
	invalid := func(reason mcs.ServiceExportConditionReason, message string) *export {
		c.Conditions[key] = []metav1.Condition{
			condition(valid, false, reason, message),
			condition(ready, false, mcs.ServiceExportReasonFailed, "the export is not valid"),
		}
		return nil
	}

	service := c.services[key]
	switch {
	case service == nil:
		return invalid(mcs.ServiceExportReasonNoService, "the namespace has no Service with this name")
	case service.Spec.Type == corev1.ServiceTypeExternalName:
		return invalid(mcs.ServiceExportReasonInvalidServiceType, "a Service of the type ExternalName cannot be exported")
	case service.Labels[servicemark.Label] != "":
		return invalid(mcs.ServiceExportReasonInvalidServiceType, "the Service of a ServiceImport cannot be exported again")
	}
	e := exportOf(from, service)
	if err := e.check(); err != nil {
		return invalid("InvalidExport", err.Error())
	}

	readiness := condition(ready, true, mcs.ServiceExportReasonReady, "peers can import the Service")
	if c.hasForeignImport(key) {
		readiness = condition(ready, false, mcs.ServiceExportReasonFailed, errForeignImport.Error())
		e = nil
	}
	c.Conditions[key] = []metav1.Condition{condition(valid, true, mcs.ServiceExportReasonValid, "the Service can be exported"), readiness}
	return e
}

func (c *clusterSetPlanner) hasForeignImport(key Key) bool {
	return c.imports[key] != nil && c.imports[key].Labels[servicemark.Label] == ""
}

// addImport adds the objects for the exports of one Service, of which the oldest comes first.
func (c *clusterSetPlanner) addImport(key Key, exports []*export) {
	if c.hasForeignImport(key) {
		for _, e := range exports { // only those of peers
			c.refuse(e.peer, "ServiceExport", key, errForeignImport)
		}
		return
	}
	if slices.ContainsFunc(exports, func(e *export) bool { return e.peer == nil }) {
		c.Conditions[key] = append(c.Conditions[key], conflictOf(exports))
	}

	spec := merge(exports)
	derived := c.derivedService(key, spec)
	c.Services = append(c.Services, derived)

	// The API server chooses the addresses, so a new Service has them only in the next plan.
	ready := condition(mcs.ServiceImportConditionReady, false, mcs.ServiceImportReasonPending,
		"the Service "+derived.Name+" does not exist yet; if that lasts, run weir mesh status")
	if stored := c.services[KeyOf(derived)]; stored != nil && stored.Labels[servicemark.Label] != "" {
		ready = takeAddresses(&spec, stored)
		served := *derived
		served.Spec.IPFamilies = spec.IPFamilies
		c.addBackends(key, &served, exports)
	}
	c.Imports = append(c.Imports, c.serviceImport(key, spec, exports, ready))
}

// derivedService returns the Service that holds the address of an import. It has no selector. Its name depends
// on the type, because a Service cannot gain or lose a cluster IP.
func (c *clusterSetPlanner) derivedService(key Key, from mcs.ServiceImportSpec) *corev1.Service {
	spec := corev1.ServiceSpec{
		IPFamilyPolicy:        new(corev1.IPFamilyPolicyPreferDualStack),
		SessionAffinity:       cmp.Or(from.SessionAffinity, corev1.ServiceAffinityNone),
		SessionAffinityConfig: from.SessionAffinityConfig,
		InternalTrafficPolicy: cmp.Or(from.InternalTrafficPolicy, new(corev1.ServiceInternalTrafficPolicyCluster)),
		TrafficDistribution:   from.TrafficDistribution,
	}
	if from.Type == mcs.Headless {
		spec.ClusterIP = corev1.ClusterIPNone
	}
	for _, p := range from.Ports {
		spec.Ports = append(spec.Ports, corev1.ServicePort{
			Name:        p.Name,
			Protocol:    p.Protocol,
			AppProtocol: p.AppProtocol,
			Port:        p.Port,
			TargetPort:  intstr.FromInt32(p.Port),
		})
	}

	return &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:       key.Namespace,
			Name:            nameWithHash("import-"+key.Name, string(from.Type)),
			Labels:          map[string]string{servicemark.Label: servicemark.ClusterSet, mcs.LabelServiceName: key.Name},
			OwnerReferences: c.ownersOf(key),
		},
		Spec: spec,
	}
}

// takeAddresses limits an import to the IP families of its derived Service, and returns its condition Ready.
func takeAddresses(spec *mcs.ServiceImportSpec, derived *corev1.Service) metav1.Condition {
	exported := spec.IPFamilies
	spec.IPFamilies = nil
	for i, family := range derived.Spec.IPFamilies {
		if !slices.Contains(exported, family) {
			continue
		}
		spec.IPFamilies = append(spec.IPFamilies, family)
		if !isHeadless(derived) && i < len(derived.Spec.ClusterIPs) {
			spec.IPs = append(spec.IPs, derived.Spec.ClusterIPs[i])
		}
	}

	if spec.IPFamilies == nil {
		return condition(mcs.ServiceImportConditionReady, false, mcs.ServiceImportReasonIPFamilyNotSupported,
			"this cluster has no IP family of the exported Services")
	}
	return condition(mcs.ServiceImportConditionReady, true, mcs.ServiceImportReasonReady, "the Service "+derived.Name+" has the backends")
}

// addBackends gives a derived Service the backends of all exports.
func (c *clusterSetPlanner) addBackends(key Key, derived *corev1.Service, exports []*export) {
	own := share{rank: rankOrdinary}
	var peers []share
	for _, e := range exports {
		to := target{
			service:  derived,
			labels:   map[string]string{servicemark.Label: servicemark.ClusterSet, mcs.LabelServiceName: key.Name, mcs.LabelSourceCluster: e.cluster},
			owners:   c.ownersOf(key),
			usesPort: func(p discoveryv1.EndpointPort) bool { return e.serves(p, derived) },
		}
		if e.peer != nil {
			imported := c.importShare(e.peer, key, e.slices, to)
			imported.publishNotReady = e.PublishNotReady
			peers = append(peers, imported)
			continue
		}

		for _, original := range e.slices {
			if s := to.slice("", original); s != nil {
				s.Endpoints = original.Endpoints
				own.slices = append(own.slices, s)
				c.Slices = append(c.Slices, s)
			}
		}
	}
	c.addShares(own, peers)
}

// serves reports whether a port of the export's backends serves the derived Service. It does not if an older
// export has given its name to another number.
func (e *export) serves(p discoveryv1.EndpointPort, derived *corev1.Service) bool {
	i := slices.IndexFunc(e.Spec.Ports, func(own mcs.ServicePort) bool { return own.Name == valueOf(p.Name) })
	return i >= 0 && slices.ContainsFunc(derived.Spec.Ports, func(merged corev1.ServicePort) bool {
		return merged.Name == valueOf(p.Name) && merged.Protocol == protocolOf(p) && merged.Port == e.Spec.Ports[i].Port
	})
}

func (c *clusterSetPlanner) serviceImport(key Key, spec mcs.ServiceImportSpec, exports []*export, ready metav1.Condition) *mcs.ServiceImport {
	var clusters []string
	ofPeers := map[string]*export{}
	for _, e := range exports {
		clusters = append(clusters, e.cluster)
		if e.peer != nil {
			ofPeers[e.cluster] = e
		}
	}
	slices.Sort(clusters)

	status := mcs.ServiceImportStatus{EndpointSliceObjects: mcs.EndpointSliceObjectsPresent, Conditions: []metav1.Condition{ready}}
	for _, name := range slices.Compact(clusters) {
		status.Clusters = append(status.Clusters, mcs.ClusterStatus{Cluster: name})
	}
	return &mcs.ServiceImport{
		TypeMeta: metav1.TypeMeta{APIVersion: mcs.GroupVersion.String(), Kind: mcs.ServiceImportKindName},
		ObjectMeta: metav1.ObjectMeta{
			Namespace:       key.Namespace,
			Name:            key.Name,
			Labels:          with(exports[0].Labels, servicemark.Label, servicemark.ClusterSet),
			Annotations:     with(exports[0].Annotations, exportsAnnotation, toJSON(ofPeers)),
			OwnerReferences: c.ownersOf(key),
		},
		Spec:   spec,
		Status: status,
	}
}

// with returns a copy of a map with one more entry.
func with(m map[string]string, key, value string) map[string]string {
	out := map[string]string{}
	maps.Copy(out, m)
	out[key] = value
	return out
}
