package repository

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedNumbersOfRulesWithAServiceOpenWhole(t *testing.T) {
	const name = "cluster/run/state/rules.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		rules, damage := openRules(f.Path("cluster/run/state"), nil)
		require.Nil(t, damage)
		rules.dirty = true
		f.RequireRewritten(name, rules.flush)
	})
}
