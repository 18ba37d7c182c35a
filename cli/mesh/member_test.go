package mesh

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

func joined(t *testing.T, a, b *side) *Plan {
	t.Helper()
	plan, err := decide(a, b)
	require.NoError(t, err)
	a.peers = []meshapi.WeirPeer{plan.peer(1)}
	b.peers = []meshapi.WeirPeer{plan.peer(0)}
	return plan
}

func TestANewJoinAcceptsTheNodesOfAnAutoscalerAndSaysSo(t *testing.T) {
	east, west := ordinary("east", 1), ordinary("west", 2)
	east.internal[0] = netip.MustParseAddr("198.19.16.11")
	east.singleOperator = true

	plan := joined(t, east, west)
	assert.True(t, covers(plan.Members[0].NodeCIDRs, netip.MustParseAddr("198.19.21.7")))
	assert.Regexp(t, `east: its new nodes are accepted in 198.19.0.0/16.*east: it has a single operator`, fmt.Sprint(plan.Notes))
}

func TestARebuiltClusterReplacesItsPeerUnderTheSameNames(t *testing.T) {
	east, west := ordinary("a", 1), ordinary("b", 2)
	east.Name, west.Name = "east", "west"
	require.False(t, joined(t, east, west).Replaces())

	east.Name = ""
	east.names = []string{"east"}
	rebuilt := ordinary("b", 2)
	rebuilt.uid = "new"

	plan := joined(t, east, rebuilt)
	assert.Equal(t, []string{"east", "west"}, []string{plan.Members[0].Name, plan.Members[1].Name})
	assert.True(t, plan.Replaces())
	assert.True(t, plan.AddsPods())
}

func TestARepeatedJoinFollowsTheKubeconfigUnlessAUserHasChosen(t *testing.T) {
	const old, moved, given = "https://west", "https://moved", "https://given"
	ofFormerRelease := func(p *meshapi.WeirPeer) { delete(p.Annotations, foundAnnotation) }

	for name, c := range map[string]struct {
		flag  []string
		later func(*meshapi.WeirPeer)
		want  []string
	}{
		"found":                 {want: []string{moved}},
		"given by the flag":     {flag: []string{given}, want: []string{given}},
		"edited in the object":  {later: func(p *meshapi.WeirPeer) { p.Spec.Servers = []string{given} }, want: []string{given}},
		"of 0.5.0, and failing": {later: ofFormerRelease, want: []string{moved, old}},
		"of 0.5.0, and working": {want: []string{old}, later: func(p *meshapi.WeirPeer) {
			ofFormerRelease(p)
			p.Status.State = meshapi.Connected
		}},
	} {
		t.Run(name, func(t *testing.T) {
			east, west := ordinary("east", 1), ordinary("west", 2)
			west.Servers = c.flag
			joined(t, east, west)
			if c.later != nil {
				c.later(&east.peers[0])
			}

			west.Servers = nil
			west.foundServers = []string{moved}
			assert.Equal(t, c.want, joined(t, east, west).Members[1].Servers)
		})
	}
}

func TestAJoinWithoutAPathNamesThePortsOrTheRoutes(t *testing.T) {
	for settings, want := range map[string]string{
		"routing=native":                     "routes for 10.1.0.0/16 to the nodes of east",
		"routing=vxlan":                      "UDP port 8472",
		"routing=vxlan encryption=wireguard": "UDP ports 51870 and 51871",
	} {
		east, west := ordinary("east", 1), ordinary("west", 2)
		east.set(settings)
		west.set(settings)
		assert.Contains(t, joined(t, east, west).pathNeeds(), want)
	}
}

func TestTheObjectsForSeveralPeersAreEachPrintedOnce(t *testing.T) {
	with := func(name string, net int) *Plan { return joined(t, ordinary("east", 1), ordinary(name, net)) }
	objects, err := Objects(with("west", 2), with("north", 3))
	require.NoError(t, err)

	var names []string
	for _, o := range objects {
		require.NotContains(t, names, o.String())
		names = append(names, o.String())
	}
	assert.Subset(t, names, []string{"CustomResourceDefinition weirpeers.weir.net", "WeirPeer west", "WeirPeer north"})

	_, err = Objects(with("west", 2), with("north", 2))
	assert.ErrorContains(t, err, "the pods of west (10.2.0.0/16) overlap those of north")
}
