package services

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// withMembers returns clusters with a headless Service, and these hostnames here, in west and in north.
func withMembers(here, west, north string) *threeClusters {
	c := newThreeClusters()
	c.Services[0].Spec.ClusterIP = corev1.ClusterIPNone
	c.Slices[0].Labels[corev1.IsHeadlessService] = ""
	c.Slices[0].Endpoints[0].Hostname = &here
	c.west.EndpointSlices[0].Endpoints[0].Hostname = &west
	c.north.EndpointSlices[0].Endpoints[0].Hostname = &north
	return c
}

// inDNS returns the hostnames that CoreDNS would serve.
func inDNS(p Plan) (names []string) {
	for _, s := range p.Slices {
		for _, e := range s.Endpoints {
			if e.Hostname != nil && isReady(e.Conditions) {
				names = append(names, *e.Hostname)
			}
		}
	}
	slices.Sort(names)
	return names
}

func TestMembersKeepTheirNamesUnlessTheyCollide(t *testing.T) {
	require.Equal(t, []string{"north-0", "west-0"}, inDNS(withMembers("east-0", "west-0", "north-0").plan()))
	require.Equal(t, []string{"north-0"}, inDNS(withMembers("db-0", "db-0", "north-0").plan()))
	require.Empty(t, inDNS(withMembers("east-0", "db-0", "db-0").plan()))
}

func TestTheNameOfALocalMemberIsNotLentWhileItRestarts(t *testing.T) {
	c := withMembers("db-0", "db-0", "north-0")
	for range 2 {
		c.Slices = c.plan().Slices // without the local one
		require.Equal(t, []string{"north-0"}, inDNS(c.plan()))
	}
}

func TestAMemberLosesItsNameOnlyAsAnUnreadyPodWould(t *testing.T) {
	c := withMembers("east-0", "west-0", "north-0")
	c.west.Stale = true
	c.north.Probe = meshapi.Silent
	require.Equal(t, []string{"west-0"}, inDNS(c.plan()))

	c.Services[0].Spec.PublishNotReadyAddresses = true
	require.Equal(t, []string{"north-0", "west-0"}, inDNS(c.plan()))
}

func TestAnExportThatPublishesUnreadyMembersKeepsTheirNames(t *testing.T) {
	east, west := exporter(1, 100), exporter(2, 200)
	for _, c := range []Local{east, west} {
		c.Services[0].Spec.ClusterIP = corev1.ClusterIPNone
		c.Services[0].Spec.PublishNotReadyAddresses = true
	}
	west.Slices[0].Endpoints[0].Hostname = new("west-0")

	silent := seenAs("west", 2, west)
	silent.Probe = meshapi.Silent
	require.Equal(t, []string{"west-0"}, inDNS(settled(east, silent)))
}
