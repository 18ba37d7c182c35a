package services

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	mcs "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

const releasedEast, releasedWest = "mesh/east.json", "mesh/west.json"

func TestReleasedCopiesAndImportsArePlannedAgain(t *testing.T) {
	formats.EachWith(t, releasedEast, func(t *testing.T, f formats.Fixture) {
		view := meshapi.View{
			Peer:         formats.Objects[*meshapi.WeirPeer](f, releasedEast, meshapi.PeerKind)[0],
			CheckAddress: func(netip.Addr) error { return nil },
		}
		t.Run("from the copies alone", func(t *testing.T) { assertReleasedPlan(t, f, view) })

		view.Listed = true
		view.Services = formats.Objects[*corev1.Service](f, releasedWest, "Service")
		view.EndpointSlices = formats.Objects[*discoveryv1.EndpointSlice](f, releasedWest, "EndpointSlice")
		t.Run("from the objects of the peer", func(t *testing.T) { assertReleasedPlan(t, f, view) })
	})
}

func releasedLocal(f formats.Fixture) Local {
	return Local{
		Services:   formats.Objects[*corev1.Service](f, releasedEast, "Service"),
		Slices:     formats.Objects[*discoveryv1.EndpointSlice](f, releasedEast, "EndpointSlice"),
		Namespaces: map[string]bool{"default": true},
		Exports:    formats.Objects[*mcs.ServiceExport](f, releasedEast, "ServiceExport"),
		Imports:    formats.Objects[*mcs.ServiceImport](f, releasedEast, "ServiceImport"),
	}
}

func assertReleasedPlan(t *testing.T, f formats.Fixture, view meshapi.View) {
	peers := []Peer{{View: view, Probe: meshapi.Answering}}
	global := PlanGlobal(releasedLocal(f), peers)
	set := PlanClusterSet(releasedLocal(f), peers)
	assert.Empty(t, global.Refused)
	assert.Empty(t, set.Refused)

	released := releasedLocal(f)
	moveStandbyToAnnotations(released.Slices)
	dropNamesOfPeerPods(released.Slices)
	require.True(t, slices.ContainsFunc(released.Slices, func(s *discoveryv1.EndpointSlice) bool { return s.Annotations["weir.net/standby"] != "" }))
	assertPlanned(t, released.Slices, append(global.Slices, set.Slices...), func(s *discoveryv1.EndpointSlice) any { return []any{s.Ports, s.Endpoints} })
	assertPlanned(t, released.Services, set.Services, func(s *corev1.Service) any { return s.Spec.Ports })
	assertPlanned(t, released.Imports, set.Imports, func(i *mcs.ServiceImport) any { return i.Spec })
}

// moveStandbyToAnnotations gives the slices of 0.5.0 today's form.
func moveStandbyToAnnotations(all []*discoveryv1.EndpointSlice) {
	for _, s := range all {
		var waiting []string
		for _, e := range s.Endpoints {
			if c := e.Conditions; s.Labels[meshapi.PeerLabel] != "" && !*c.Ready && *c.Serving && !*c.Terminating {
				*c.Serving = false
				waiting = append(waiting, e.Addresses[0])
			}
		}
		annotate(s, "weir.net/standby", waiting)
	}
}

// dropNamesOfPeerPods removes the targetRef that releases up to 0.6.0 gave a peer's backends.
func dropNamesOfPeerPods(all []*discoveryv1.EndpointSlice) {
	for _, s := range all {
		for i, e := range s.Endpoints {
			if valueOf(e.TargetRef).Kind == "PeerPod" {
				s.Endpoints[i].TargetRef = nil
			}
		}
	}
}

// assertPlanned compares the planned objects with those that the released operator has written.
func assertPlanned[T metav1.Object](t *testing.T, released, planned []T, content func(T) any) {
	describe := func(objects []T) map[Key][]any {
		out := map[Key][]any{}
		for _, o := range objects {
			if o.GetLabels()[servicemark.Label] != "" {
				isExport := func(owner metav1.OwnerReference) bool { return owner.Kind == "ServiceExport" } // new since 0.5.0
				peers := slices.DeleteFunc(slices.Clone(o.GetOwnerReferences()), isExport)
				out[KeyOf(o)] = []any{o.GetLabels(), o.GetAnnotations(), peers, content(o)}
			}
		}
		return out
	}

	require.NotEmpty(t, describe(released))
	assert.Equal(t, describe(released), describe(planned))
}
