package services

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	mcs "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"
)

// merge returns the properties of an import from its exports, of which the oldest comes first. Ports and IP
// families are united; in all else the oldest decides.
func merge(exports []*export) mcs.ServiceImportSpec {
	spec := exports[0].Spec
	spec.IPs = nil
	spec.Ports = []mcs.ServicePort{}
	spec.IPFamilies = nil

	for _, e := range exports {
		for _, p := range e.Spec.Ports {
			if !slices.ContainsFunc(spec.Ports, func(older mcs.ServicePort) bool { return clash(older, p) }) {
				spec.Ports = append(spec.Ports, p)
			}
		}
		for _, family := range e.Spec.IPFamilies {
			known := family == corev1.IPv4Protocol || family == corev1.IPv6Protocol
			if known && !slices.Contains(spec.IPFamilies, family) {
				spec.IPFamilies = append(spec.IPFamilies, family)
			}
		}
	}
	return spec
}

// clash reports whether one Service cannot have both ports. A port without a name must be the only one.
func clash(a, b mcs.ServicePort) bool {
	return a.Name == b.Name || a.Name == "" || b.Name == "" || (a.Port == b.Port && a.Protocol == b.Protocol)
}

// properties are those in which exports can differ.
var properties = []struct {
	name   string
	reason mcs.ServiceExportConditionReason
	equal  func(a, b *export) bool
}{
	{"type", mcs.ServiceExportReasonTypeConflict, func(a, b *export) bool { return a.Spec.Type == b.Spec.Type }},
	{"ports", mcs.ServiceExportReasonPortConflict, func(a, b *export) bool { return sameMembers(a.Spec.Ports, b.Spec.Ports) }},
	{"ipFamilies", mcs.ServiceExportReasonIPFamilyConflict, func(a, b *export) bool { return sameMembers(a.Spec.IPFamilies, b.Spec.IPFamilies) }},
	{"sessionAffinity", mcs.ServiceExportReasonSessionAffinityConflict, func(a, b *export) bool {
		return a.Spec.SessionAffinity == b.Spec.SessionAffinity
	}},
	{"sessionAffinityConfig", mcs.ServiceExportReasonSessionAffinityConfigConflict, func(a, b *export) bool {
		return reflect.DeepEqual(a.Spec.SessionAffinityConfig, b.Spec.SessionAffinityConfig)
	}},
	{"internalTrafficPolicy", mcs.ServiceExportReasonInternalTrafficPolicyConflict, func(a, b *export) bool {
		return valueOf(a.Spec.InternalTrafficPolicy) == valueOf(b.Spec.InternalTrafficPolicy)
	}},
	{"trafficDistribution", mcs.ServiceExportReasonTrafficDistributionConflict, func(a, b *export) bool {
		return valueOf(a.Spec.TrafficDistribution) == valueOf(b.Spec.TrafficDistribution)
	}},
	{"exportedLabels", mcs.ServiceExportReasonLabelsConflict, func(a, b *export) bool { return maps.Equal(a.Labels, b.Labels) }},
	{"exportedAnnotations", mcs.ServiceExportReasonAnnotationsConflict, func(a, b *export) bool { return maps.Equal(a.Annotations, b.Annotations) }},
}

// sameMembers compares two lists without duplicates.
func sameMembers[T any](a, b []T) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(x T) bool {
		return !slices.ContainsFunc(b, func(y T) bool { return reflect.DeepEqual(x, y) })
	})
}

// conflictOf returns the condition Conflict, which is the same for all exports.
func conflictOf(exports []*export) metav1.Condition {
	oldest := exports[0]
	var reasons, differences []string
	for _, property := range properties {
		i := slices.IndexFunc(exports, func(e *export) bool { return !property.equal(oldest, e) })
		if i >= 0 {
			reasons = append(reasons, string(property.reason))
			differences = append(differences, property.name+" in "+exports[i].cluster)
		}
	}

	if reasons == nil {
		return condition(mcs.ServiceExportConditionConflict, false, mcs.ServiceExportReasonNoConflicts, "all exports agree")
	}
	message := fmt.Sprintf("the oldest export, in %s, takes precedence; these differ from it: %s", oldest.cluster, strings.Join(differences, ", "))
	return condition(mcs.ServiceExportConditionConflict, true, strings.Join(reasons, ","), message)
}

func condition[T, R ~string](kind T, holds bool, reason R, message string) metav1.Condition {
	status := metav1.ConditionFalse
	if holds {
		status = metav1.ConditionTrue
	}
	return metav1.Condition{
		Type:    string(kind),
		Status:  status,
		Reason:  string(reason),
		Message: message,
	}
}
