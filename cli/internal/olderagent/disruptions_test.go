package olderagent

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/internal/chained"
)

func TestAnOlderAgentAsksForALookupInItsRule(t *testing.T) {
	all := []gen.Disruption{
		{Rule: "egress: default deny; " + lookupHint},
		{Rule: "egress: default deny"},
		{Rule: "other words", NeedsLookup: true},
	}
	MarkLookups(all)

	require.True(t, all[0].NeedsLookup)
	require.False(t, all[1].NeedsLookup)
	require.True(t, all[2].NeedsLookup)
}

func TestAgentsKeepTheHintThatOlderCLIsSearchFor(t *testing.T) {
	require.Equal(t, lookupHint, chained.LookupHint)
}
