package announce

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/service/speaker"
)

func TestEgressGroupsOutliveARestartOnlyIfTheFeatureIsOn(t *testing.T) {
	dir := t.TempDir()
	groups := []speaker.EgressGroup{{Name: "bank", Candidates: []string{"n1"}}}
	require.NoError(t, speaker.OpenFile[speaker.Served](dir, speaker.ServedFile).Write(speaker.Served{Egress: groups}))

	off := NewSpeaker(dir, nil)
	off.Update(nil, false)
	served, _ := off.collect()
	require.Empty(t, served.Egress)

	on := NewSpeaker(dir, nil)
	on.KeepEgress()
	on.Update(nil, false)
	served, _ = on.collect()
	require.Equal(t, groups, served.Egress)

	on.OfferEgress(nil)
	served, changed := on.collect()
	require.True(t, changed)
	require.Empty(t, served.Egress)
}

func TestAnEarlyOfferWithdrawsNoService(t *testing.T) {
	s := NewSpeaker(t.TempDir(), nil)
	s.OfferEgress([]speaker.EgressGroup{{Name: "bank"}})

	served, changed := s.collect()
	require.False(t, changed)
	require.Nil(t, served.Addresses, "Run writes no file then")
}
