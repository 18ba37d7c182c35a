package speaker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	healthy     = Health{}
	deadAgent   = Health{AgentDead: true}
	blindAgent  = Health{AgentOutdated: true}
	withoutAPI  = Health{NoAPI: true}
	closedPort  = Health{Alone: true}
	cutOff      = Health{NoAPI: true, Alone: true}
	pulledCable = Health{Unplugged: true}
	lostAPeer   = Health{Unconfirmed: true}
)

// The rows are those of docs/load-balancers.md. A rival announces the address; nil: nobody says so.
func TestANodeGivesWayOnlyToOneThatServesTheAddress(t *testing.T) {
	type outcome struct {
		heldL2  Decision // for an address that it answers
		newL2   Decision // for one that the hash has just given to it, after it has asked
		bgp     Decision // at once
		bgpLate Decision // when it is overdue
	}
	serves := outcome{heldL2: Announce, newL2: Announce, bgp: Announce, bgpLate: Announce}
	keepsItsOwn := outcome{heldL2: Announce, newL2: GiveWay, bgp: Announce, bgpLate: Announce}
	leavesL2 := outcome{heldL2: GiveWay, newL2: GiveWay, bgp: Announce, bgpLate: Announce}
	leavesBGPLater := outcome{heldL2: GiveWay, newL2: GiveWay, bgp: Announce, bgpLate: GiveWay}
	leavesAtOnce := outcome{heldL2: GiveWay, newL2: GiveWay, bgp: GiveWay, bgpLate: GiveWay}

	for name, row := range map[string]struct {
		own   Health
		rival *Health
		want  outcome
	}{
		"a healthy node announces":                                    {healthy, nil, serves},
		"a healthy node takes over from an outdated one":              {healthy, &withoutAPI, serves},
		"a dead agent gives way to a current node":                    {deadAgent, &healthy, leavesBGPLater},
		"a dead agent keeps what nobody else announces":               {deadAgent, nil, serves},
		"with all agents dead, the addresses stay":                    {deadAgent, &deadAgent, keepsItsOwn},
		"an agent without the API server gives way":                   {blindAgent, &healthy, leavesBGPLater},
		"a node without the API server gives way":                     {withoutAPI, &healthy, leavesBGPLater},
		"a node without the API server keeps its only backend":        {withoutAPI, nil, serves},
		"with the API server down for all, the addresses stay":        {withoutAPI, &withoutAPI, keepsItsOwn},
		"a pulled cable gives way at once":                            {pulledCable, &healthy, leavesAtOnce},
		"a pulled cable keeps what nobody else announces":             {pulledCable, nil, serves},
		"a node that is cut off gives way":                            {cutOff, &healthy, leavesBGPLater},
		"a node that is cut off gives way to the only other one":      {cutOff, &closedPort, leavesBGPLater},
		"a node that is cut off while the API server is down":         {cutOff, &withoutAPI, leavesL2},
		"the others take over from it while the API server is down":   {withoutAPI, &cutOff, serves},
		"two nodes that are cut off take nothing from each other":     {cutOff, &cutOff, keepsItsOwn},
		"a control plane that is cut off leaves L2 to the workers":    {closedPort, &withoutAPI, leavesL2},
		"a port that is closed on all nodes moves nothing":            {closedPort, &closedPort, keepsItsOwn},
		"a port that is closed on one node does not concern BGP":      {closedPort, &healthy, leavesL2},
		"with the port closed, a dead agent still gives way":          {Health{AgentDead: true, Alone: true}, &closedPort, leavesBGPLater},
		"a node that has just lost a peer takes no answered address":  {lostAPeer, &healthy, leavesBGPLater},
		"a node that has just lost a peer takes an abandoned address": {lostAPeer, nil, serves},
	} {
		t.Run(name, func(t *testing.T) {
			decide := func(s Situation) Decision {
				s.Health = row.own
				s.Asked = true
				if row.rival != nil {
					s.Rival = &Rival{Standing: row.rival.Standing()}
				}
				return s.Decide()
			}
			assert.Equal(t, row.want, outcome{
				heldL2:  decide(Situation{Held: true}),
				newL2:   decide(Situation{}),
				bgp:     decide(Situation{BGP: true, Held: true}),
				bgpLate: decide(Situation{BGP: true, Held: true, Overdue: true}),
			})
		})
	}
}

func TestOnlyAHealthyNodeTakesAnAddressWithoutAsking(t *testing.T) {
	assert.Equal(t, Announce, Situation{Health: healthy}.Decide())
	for _, h := range []Health{deadAgent, blindAgent, withoutAPI, closedPort, cutOff, pulledCable, lostAPeer} {
		assert.Equal(t, Ask, Situation{Health: h}.Decide(), "%+v", h)
		assert.Equal(t, Announce, Situation{Health: h, Held: true}.Decide(), "%+v", h)
	}
}

func TestOneOfTwoEqualHoldersWithoutGossipGivesWay(t *testing.T) {
	decide := func(node, rival string, h Health, bgp bool) Decision {
		return Situation{Node: node, Health: h, BGP: bgp, Held: true, Rival: &Rival{Node: rival, Standing: h.Standing()}}.Decide()
	}

	for _, h := range []Health{closedPort, cutOff} {
		assert.Equal(t, Announce, decide("a", "b", h, false))
		assert.Equal(t, GiveWay, decide("b", "a", h, false))
		assert.Equal(t, Announce, decide("b", "a", h, true), "routers share an address")
	}
	assert.Equal(t, Announce, decide("b", "a", healthy, false), "the hash has chosen it")
}

func TestAWithdrawnRouteReturnsWithTheNodesHealthOrTheRivalsSilence(t *testing.T) {
	s := Situation{Health: deadAgent, BGP: true, Asked: true, Rival: &Rival{Standing: withoutAPI.Standing()}}
	assert.Equal(t, GiveWay, s.Decide(), "the API server has failed for all meanwhile")

	recovered := s
	recovered.Health = healthy
	recovered.Rival = &Rival{Standing: healthy.Standing()}
	assert.Equal(t, Announce, recovered.Decide())

	abandoned := s
	abandoned.Rival = nil
	assert.Equal(t, Announce, abandoned.Decide())
}

func TestTheBestRivalCountsForEachAddressAndProtocol(t *testing.T) {
	byL2, byBGP := Claim{Addr: address(80)}, Claim{Addr: address(80), BGP: true}
	best := BestRivals([]Rival{
		{Node: "outdated", Standing: withoutAPI.Standing(), Claims: []Claim{byL2, byBGP}},
		{Node: "alone", Standing: closedPort.Standing(), Claims: []Claim{byL2, byBGP}},
		{Node: "elsewhere", Standing: healthy.Standing(), Claims: []Claim{{Addr: address(81)}}},
	})
	require.Len(t, best, 3)
	assert.Equal(t, "outdated", best[byL2].Node)
	assert.Equal(t, "alone", best[byBGP].Node)
}

func TestARestartOfTheSpeakerDoesNotEndALag(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }

	behind := Lag{Inherited: true}
	assert.True(t, behind.TooLong(at(0), false, false), "the others have not answered yet")
	assert.True(t, behind.TooLong(at(1), false, true))
	assert.True(t, behind.TooLong(at(30), false, true))
	assert.False(t, behind.TooLong(at(31), true, true))
	assert.False(t, behind.TooLong(at(32), false, true), "a new lag begins at zero")

	allBehind := Lag{Inherited: true}
	allBehind.TooLong(at(0), false, false)
	assert.False(t, allBehind.TooLong(at(6), false, false))
}
