package settings

import (
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

type values = map[string]string

// agent follows two settings.
type agent struct {
	*Settings
	rejects bool
	ranges  []netip.Prefix
}

func start(t *testing.T, dir, ranges string) *agent {
	a := &agent{Settings: Open(dir, values{"answer": "none", "ranges": ranges, "mtu": "0"}, slog.New(slog.DiscardHandler))}
	require.NoError(t, Follow(a.Settings, "answer", ParseDenyResponse, func(v bool) error { a.rejects = v; return nil }))
	require.NoError(t, Follow(a.Settings, "ranges", ParsePrefixes, func(v []netip.Prefix) error { a.ranges = v; return nil }))
	return a
}

func TestAChangeLastsUntilTheConfigurationChanges(t *testing.T) {
	dir := t.TempDir()
	first := start(t, dir, "")
	require.NoError(t, first.Change(values{"answer": "reject", "ranges": "10.0.0.0/8,fd00::/8"}))
	for _, a := range []*agent{first, start(t, dir, "")} {
		require.True(t, a.rejects)
		require.Len(t, a.ranges, 2)
		require.Equal(t, values{"answer": "reject", "ranges": "10.0.0.0/8,fd00::/8", "mtu": "0"}, a.All())
	}
	a := start(t, dir, "10.96.0.0/12")
	require.Len(t, a.ranges, 1)
	require.True(t, a.rejects, "the other change stays")
	require.Empty(t, start(t, dir, "").ranges, "the former configuration does not revive the change")
}

func TestAFailedChangeChangesNothing(t *testing.T) {
	dir := t.TempDir()
	a := start(t, dir, "")
	for says, wrong := range map[string]values{
		`"mtu" is not one of the settings that can change while the agent runs (answer, ranges)`: {"answer": "reject", "mtu": "1400"},
		`ranges: "10.0.0.1" is not a prefix`:                                                     {"answer": "reject", "ranges": "10.0.0.1"},
		`answer: "" is not known`:                                                                {"answer": ""},
	} {
		err := a.Change(wrong)
		require.ErrorIs(t, err, ErrRefused)
		require.ErrorContains(t, err, says)
	}
	require.NoError(t, os.Remove(dir))
	require.ErrorContains(t, a.Change(values{"answer": "reject"}), "check the data directory")
	require.False(t, a.rejects)
	require.Equal(t, "none", a.All()["answer"])
}

func TestAnUnusableFileLeavesTheConfiguredValues(t *testing.T) {
	for _, text := range []string{"", "null", "{", `{"version": 1}`, `{"version": 1, "changes": {"answer": {"value": "shout", "configured": "none"}}}`} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, FileName), []byte(text), 0o600))
		a := start(t, dir, "")
		require.Equal(t, "none", a.All()["answer"], text)
		require.NoError(t, a.Change(values{"answer": "reject"}), text)
		require.True(t, start(t, dir, "").rejects, text)
	}
}
