package regenerator

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestOnlyBuildsOfTheSameStateShareItsLines(t *testing.T) {
	one := Resolved{Entries: policy.MapState{{Identity: 1}: {}}, Derived: &atomic.Value{}}
	other := Resolved{Entries: policy.MapState{{Identity: 2}: {L7: 1}}}
	require.Same(t, &one.derive().lines()[0], &one.derive().lines()[0])
	require.Zero(t, one.derive().sets())
	require.Equal(t, []types.L7SetID{1}, other.derive().sets())
	require.Equal(t, endpoint.KernelLines(other.Entries), other.derive().lines())
}
