package cache

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedIdentitiesOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		require.Contains(t, string(f.Original("data/identities.json")), "\n{", "the sample has appended lines")
		requireIdentitiesOpenWhole(t, f)
	})
}

func TestReleasedIdentitiesOfSharedPrefixesOpenWhole(t *testing.T) {
	const name = "policies/data/identities.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		require.Contains(t, string(f.Original(name)), labels.SharedPrefixLabels(netip.MustParsePrefix("20.0.0.0/32")).Key())
		requireIdentitiesOpenWhole(t, f.Sub("policies"))
	})
}

func requireIdentitiesOpenWhole(t *testing.T, f formats.Fixture) {
	type entry struct {
		ID     uint32
		Labels string
	}
	var want struct {
		Next       map[string]uint32
		Identities []entry
	}
	lines := bytes.Split(f.Original("data/identities.json"), []byte("\n"))
	require.NoError(t, json.Unmarshal(lines[0], &want))
	for _, line := range lines[1:] {
		var e entry
		require.NoError(t, json.Unmarshal(line, &e))
		want.Identities = append(want.Identities, e)
	}
	n, err := newNumbers(Config{Dir: f.Path("data"), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	state, _ := n.contents()
	var have []entry
	for _, r := range state.records {
		have = append(have, entry{uint32(r.ID), r.Labels})
	}
	require.ElementsMatch(t, want.Identities, have)
	require.Greater(t, uint32(state.next["local"]), want.Next["local"])
	require.ElementsMatch(t, slices.Collect(maps.Keys(want.Next)), slices.Collect(maps.Keys(state.next)))
}
