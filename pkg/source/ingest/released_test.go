package ingest

import (
	"log/slog"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func TestReleasedServersOpenWhole(t *testing.T) {
	const name = "defaults/run/state/servers.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		var written struct{ Boot string }
		f.Decode(name, &written)
		rows, err := tables.New(statedb.New(), nil)
		require.NoError(t, err)

		p := New(Config{Boot: written.Boot, Logger: slog.New(slog.DiscardHandler)})
		p.workloads = newWorkloads(rows, p.Options)
		p.serversPath = f.Path(name)
		p.loadServers()

		p.workloads.servers.unsaved = true
		f.RequireRewritten(name, func() error {
			p.saveServers()
			return nil
		})
	})
}
