package hostpolicy

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
)

func TestAPolicyThatTheKernelCannotEnforceIsReportedInEveryMode(t *testing.T) {
	for _, mode := range []Mode{Off, Audit, Enforce} {
		k := newKernel(t)
		k.failure = errors.New("no program may be loaded")
		config := k.agent(Settings{Mode: Enforce, DataDir: t.TempDir()}).Config // that agent never starts
		config.Mode, config.Unsupported = mode, true
		e, err := New(config)
		require.NoError(t, err)
		e.Start(t.Context())
		var scope upkeep.Scope
		require.NoError(t, e.Repair(t.Context(), scope, &upkeep.Result{}))
		require.Empty(t, e.Warnings.List(), "without a policy")

		label(e, "edge")
		put(t, e, "edge", 22)
		warnings := e.Warnings.List()
		require.Len(t, warnings, 1)
		require.Equal(t, health.BreaksEnforcement, warnings[0].Breaks)
		require.Contains(t, warnings[0].Text, "not enforced, because the kernel")
		view, err := e.View()
		require.NoError(t, err)
		require.Nil(t, view.Policy)
		require.Contains(t, view.Reason, "the kernel")
		require.False(t, e.Enforces())
	}
}
