package mesh

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/kubeclient"
)

func TestAJoinWaitsForANewProbeWithFullPackets(t *testing.T) {
	for name, c := range map[string]struct {
		interval string
		results  []string // of each question in turn
		problems int
		checked  bool
	}{
		"a hole after an old success": {interval: "1ms", results: []string{"ok", "ok", "mtu-hole"}, problems: 1, checked: true},
		"a success after an old hole": {interval: "1ms", results: []string{"mtu-hole", "mtu-hole", "ok"}, checked: true},
		"a lost probe proves nothing": {interval: "1ms", results: []string{"ok", "ok", "lost", "lost", "mtu-hole"}, problems: 1, checked: true},
		"no probes":                   {interval: "0s", results: []string{"ok"}},
	} {
		t.Run(name, func(t *testing.T) {
			east := ordinary("east", 1)
			east.set("node-probe=" + c.interval)

			asked := 0
			east.Agents = map[string]Agent{"n1": func(context.Context, ...string) ([]byte, error) {
				round := time.Unix(int64(asked/2), 0)
				probe := gen.NodeProbe{Path: "pods", Result: c.results[asked], Time: round}
				asked++
				return json.Marshal([]gen.Node{{Name: "n1@west", Probes: []gen.NodeProbe{probe}}})
			}}

			problems, checked := joined(t, east, ordinary("west", 2)).CheckFullPackets(t.Context(), time.Minute, func(string) {})
			assert.Len(t, problems, c.problems)
			assert.Equal(t, c.checked, checked)
		})
	}
}

func TestStatusWarnsOfAgentsThatAreDownOrCannotReadThePeers(t *testing.T) {
	var p Peer
	p.AddHealth(Survey{
		API:     &kubeclient.Client{Context: "west"},
		nodes:   4,
		unready: []string{"n1"},
		statuses: map[string]gen.Status{
			"n2": {Components: []gen.Component{{Name: "mesh-unread"}}},
			"n3": {Components: []gen.Component{{Name: "source-held"}}},
		},
	}, "west")

	require.Len(t, p.Warnings, 2)
	assert.Contains(t, p.Warnings[0], "in west, no agent is ready on n1")
	assert.Contains(t, p.Warnings[1], "in west, the agent on n2 reports mesh-unread")
	assert.Contains(t, fmt.Sprint(p.Unchecked), "1 of 4 agents of west")
	assert.Empty(t, p.Problems)
}

func TestServicesWithoutOtherBackendsAreNamed(t *testing.T) {
	ready := Backends{Ready: 1}
	p := Peer{Services: []Service{
		{Name: "shop/both", Local: ready, OfPeer: ready},
		{Name: "shop/dead", OfPeer: Backends{NotReady: 1}},
		{Name: "shop/remote", OfPeer: Backends{Standby: 1}},
		{Name: "shop/third", ofOtherPeers: ready},
	}}

	assert.Equal(t, []string{"the Service shop/dead has no ready backend, here or from a peer; check its pods"}, withoutBackends(p.Services))
	assert.Equal(t, []string{`the Service shop/remote of the context "east" loses its last ready backends`}, losingLastBackends(p.Services, "east"))

	p.AddVerdicts(nil, nil)
	assert.Contains(t, fmt.Sprint(p.Unchecked), "admit the clients of shop/remote (")
}
