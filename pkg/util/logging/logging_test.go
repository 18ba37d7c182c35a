package logging

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLevelsChangeForExistingLoggers(t *testing.T) {
	var out strings.Builder
	l := New("api", "policy")
	root := l.Logger(&out, false)
	api, policy := root.With("module", "api"), root.With("module", "policy").WithGroup("g").With("k", 1)
	policy.Debug("hidden")
	require.NoError(t, l.SetLevels("policy=debug, warn"))
	policy.Debug("shown")
	api.Info("hidden")
	root.Info("hidden")
	require.Len(t, l.Lines(), 1)
	require.Equal(t, l.Lines()[0]+"\n", out.String())
	require.Contains(t, out.String(), "msg=shown module=policy")

	require.NoError(t, l.SetLevels("api=error"))
	for _, wrong := range []string{"", "info,loud", "info,polcy=debug", "=info", "api="} {
		require.ErrorContains(t, l.SetLevels(wrong), "is not known; give", wrong)
	}
	require.Equal(t, map[string]string{"agent": "warn", "api": "error", "policy": "debug"}, l.Levels())
}

func TestOnlyTheNewestLinesStayInMemory(t *testing.T) {
	l := New()
	for i := range 100 {
		l.Logger(io.Discard, true).Info("long", "i", i, "text", strings.Repeat("x", 2*maxLine))
	}
	require.Len(t, l.Lines(), maxLines/maxLine)
	require.Contains(t, l.Lines()[maxLines/maxLine-1], `"i":99`)
}
