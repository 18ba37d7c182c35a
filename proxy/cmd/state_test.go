package cmd

import (
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
)

func TestAStateFileThatCannotBeWrittenIsCounted(t *testing.T) {
	p := &proxy{options: options{stateDir: t.TempDir()}, log: slog.New(slog.DiscardHandler), guard: guard.New(nil)}
	p.save(policyFile, wire.Policy{})
	require.Zero(t, p.guard.Problems()[wire.StateUnsaved])

	p.stateDir = filepath.Join(p.stateDir, policyFile) // not even root can write below a file
	p.save(policyFile, wire.Policy{})
	require.EqualValues(t, 1, p.guard.Problems()[wire.StateUnsaved])
}
