package repository

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedRuleNumbersOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		rules, damage := openRules(f.Path("run/state"), nil)
		require.Nil(t, damage)
		rules.dirty = true
		f.RequireRewritten("run/state/rules.json", rules.flush)
	})
}

func TestReleasedL7SetsOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		sets, damage := openSets(f.Path("run/state"), nil)
		require.Nil(t, damage)
		sets.dirty = true
		f.RequireRewritten("run/state/l7sets.json", sets.flush)
	})
}
