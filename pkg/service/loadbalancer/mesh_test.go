package loadbalancer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/mesh/servicemark"
	"github.com/weirnet/weir/pkg/workload"
)

// usedBy returns the backends of a Service's first frontend after an update, or "unchanged".
func usedBy(p *Planner, name string) string {
	for _, c := range p.Update() {
		if c.New.Name == name {
			return strings.ReplaceAll(fmt.Sprint(c.New.Frontends[0].Backends.Used()), ":80", "")
		}
	}
	return "unchanged"
}

func sliceOf(peer string, e workload.ServiceEndpoint) *workload.EndpointSlice {
	return &workload.EndpointSlice{OfMesh: peer != "", Peer: peer, Ports: http(80), Endpoints: endpoints{e}}
}

func TestANodePrefersTheBackendsThatItReaches(t *testing.T) {
	const local, ready, standby = "10.0.0.1", "10.2.0.1", "10.3.0.1"
	for name, c := range map[string]struct {
		local        workload.Condition
		proved, want []string
	}{
		"all that are ready":                       {workload.Ready, []string{ready, standby}, []string{local, ready}},
		"none without a path":                      {workload.Ready, []string{standby}, []string{local}},
		"a ready peer before one on standby":       {workload.NotReady, []string{ready, standby}, []string{ready}},
		"standby before an unproved path":          {workload.NotReady, []string{standby}, []string{standby}},
		"standby before a terminating backend":     {workload.Terminating, []string{standby}, []string{standby}},
		"a terminating one before an unproved one": {workload.Terminating, nil, []string{local}},
		"an unproved one as the last resort":       {workload.NotReady, nil, []string{ready}},
	} {
		t.Run(name, func(t *testing.T) {
			all, s := cluster()
			s.Slices = []*workload.EndpointSlice{
				sliceOf("", workload.ServiceEndpoint{Addr: ip(local), Condition: c.local}),
				sliceOf("west", workload.ServiceEndpoint{Addr: ip(ready)}),
				sliceOf("north", workload.ServiceEndpoint{Addr: ip(standby), Condition: workload.NotReady, Standby: true}),
			}
			p := NewPlanner(all)
			p.Update()

			p.SetProvedPaths(func(a netip.Addr) bool { return slices.Contains(c.proved, a.String()) })
			require.Equal(t, fmt.Sprint(c.want), usedBy(p, "web"))
		})
	}
}

func TestAnImportFollowsTheOwnExportWithoutAnOperator(t *testing.T) {
	all, exported := cluster()
	exported.Slices = []*workload.EndpointSlice{sliceOf("", workload.ServiceEndpoint{Addr: ip("10.0.0.1")})}
	copied := *exported.Slices[0]
	copied.OfMesh = true

	imported := &workload.Service{Namespace: "x", Name: "import", Ports: exported.Ports}
	imported.ClusterIPs = ips("10.96.0.2")
	imported.Labels = map[string]string{servicemark.Label: servicemark.ClusterSet, servicemark.ImportLabel: "web"}
	imported.Slices = []*workload.EndpointSlice{&copied, sliceOf("west", workload.ServiceEndpoint{Addr: ip("10.2.0.1")})}
	all.Services = append(all.Services, imported)
	p := NewPlanner(all)
	require.Equal(t, "[10.0.0.1 10.2.0.1]", usedBy(p, "import"))

	rolledOut := *exported
	rolledOut.Slices = []*workload.EndpointSlice{sliceOf("", workload.ServiceEndpoint{Addr: ip("10.0.0.7")})}
	p.SetService("x/web", &rolledOut)
	require.Equal(t, "[10.0.0.7 10.2.0.1]", usedBy(p, "import"))
}

func TestAnOutdatedPeerServesOnlyWithoutOtherReadyBackends(t *testing.T) {
	for local, want := range map[workload.Condition]string{workload.Ready: "[10.0.0.1]", workload.Terminating: "[10.2.0.1]"} {
		all, s := cluster()
		s.Slices = []*workload.EndpointSlice{
			sliceOf("", workload.ServiceEndpoint{Addr: ip("10.0.0.1"), Condition: local}),
			sliceOf("west", workload.ServiceEndpoint{Addr: ip("10.2.0.1"), Preferred: true}),
		}
		p := NewPlanner(all)
		require.Equal(t, "[10.2.0.1]", usedBy(p, "web"))

		p.SetOutdatedPeers([]string{"west"})
		require.Equal(t, want, usedBy(p, "web"))
	}
}
