package k8s

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

func releasedPolicy(t *testing.T, f formats.Fixture, name string) *types.Policy {
	objects, err := Decode(f.Original(name), name)
	require.NoError(t, err)
	policies, err := TranslateAll(objects, Options{})
	require.NoError(t, err)
	require.Len(t, policies, 1)
	return policies[0]
}

func TestAReleasedEmergencySwitchIsRecognised(t *testing.T) {
	const name = "policies/allow-all.yaml"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		assert.True(t, allowall.Is(releasedPolicy(t, f, name).Resource))
	})
}

func TestAReleasedSupplementNamesItsPolicy(t *testing.T) {
	const name = "policies/supplement.yaml"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		assert.Equal(t, "team", releasedPolicy(t, f, name).Supplements)
	})
}
