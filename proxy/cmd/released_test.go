package cmd

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/testutils/formats"
	"github.com/weirnet/weir/proxy/podnames"
)

func TestReleasedStateOpensWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		p := &proxy{options: options{stateDir: f.Path("run/state/proxy")}, log: slog.New(slog.DiscardHandler), boot: f.BootID()}
		policy, _ := load[wire.Policy](p, policyFile)
		f.RequireRewritten("run/state/proxy/policy.json", func() error { p.save(policyFile, policy); return nil })
	})

	const name = "run/state/proxy/names.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		p := &proxy{options: options{stateDir: f.Path("run/state/proxy")}, log: slog.New(slog.DiscardHandler), boot: f.BootID()}
		records, _ := load[[]podnames.NodeRecord](p, namesFile)
		f.RequireRewritten(name, func() error { p.save(namesFile, records); return nil })
	})
}

func TestReleasedAnswersOfPodsOpenWhole(t *testing.T) {
	const name = "run/state/proxy/answers.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		p := &proxy{options: options{stateDir: f.Path("run/state/proxy")}, log: slog.New(slog.DiscardHandler), boot: f.BootID()}
		answers, _ := load[answersState](p, answersFile)
		f.RequireRewritten(name, func() error { p.save(answersFile, answers); return nil })
	})
}

func TestStateOfANewerProxyIsRefusedAndLeftAlone(t *testing.T) {
	const newer = `{"version":2,"boot":"b","content":"of another type"}`
	for _, name := range []string{policyFile, namesFile} {
		var log bytes.Buffer
		p := &proxy{options: options{stateDir: t.TempDir()}, log: slog.New(slog.NewTextHandler(&log, nil)), boot: "b"}
		p.root.Path = t.TempDir()
		path := filepath.Join(p.stateDir, name)
		require.NoError(t, os.WriteFile(path, []byte(newer), 0o600))
		require.ErrorContains(t, p.start(), path)
		_, ok := load[wire.Policy](p, name) // as a draining proxy does
		require.False(t, ok)
		require.Contains(t, log.String(), path)
		p.save(name, wire.Policy{})
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, newer, string(text))
	}
}
