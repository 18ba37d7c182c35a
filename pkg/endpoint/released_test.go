package endpoint

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedRecordsOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		names, dir := f.Names("/endpoint.json"), f.Path("run/state/endpoints")
		records, bad, err := ReadAll(dir, f.BootID())
		require.NoError(t, err)
		require.Empty(t, bad)
		require.Len(t, records, len(names))
		for i, record := range records {
			require.Equal(t, "shop", record.Pod.Namespace)
			record.extra = nil // unknown fields would be written back
			f.RequireRewritten(names[i], func() error { return writeRecord(dir, record) })
		}
	})
}

func TestReleasedSettingsOfPodsOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		book, damage, err := OpenSettings(filepath.Join(f.Path("data"), SettingsDir))
		require.NoError(t, err)
		require.Nil(t, damage)
		settings, _ := book.Of(Pod{Namespace: "shop", Name: "job", UID: "uid-job"})
		require.True(t, settings.Audit)
		f.RequireRewritten("data/settings/endpoints.json", book.write)
	})
}
