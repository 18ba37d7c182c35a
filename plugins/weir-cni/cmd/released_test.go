package cmd

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedChainedConfigurationsOpenWhole(t *testing.T) {
	const dropIn = "cni/net/90-weir.conf"
	formats.EachWith(t, dropIn, func(t *testing.T, f formats.Fixture) {
		var merged struct{ Plugins []json.RawMessage }
		f.Decode("cni/00-00-weir.conflist", &merged)
		for _, text := range [][]byte{f.Original(dropIn), merged.Plugins[1]} {
			var conf NetConf
			require.NoError(t, json.Unmarshal(text, &conf))
			formats.RequireWhole(t, text, conf)
		}
	})
}

func TestAReleasedConfigurationForAuditOpensWhole(t *testing.T) {
	const name = "chained/audit.conflist"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		var merged struct{ Plugins []json.RawMessage }
		f.Decode(name, &merged)

		var conf NetConf
		require.NoError(t, json.Unmarshal(merged.Plugins[1], &conf))
		formats.RequireWhole(t, merged.Plugins[1], conf)
	})
}
