package speaker

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyAWholeFileOfThisBootAndVersionCounts(t *testing.T) {
	dir := t.TempDir()
	writer, reader := OpenFile[string](dir, PlanFile), OpenFile[string](dir, PlanFile)
	require.NoError(t, writer.Write("good"))
	for _, want := range []bool{true, false} {
		renewed, err := reader.Read()
		require.NoError(t, err)
		require.Equal(t, want, renewed)
	}
	for text, want := range map[string]string{"{": "damaged", "{}": "damaged", `{"version":2,"content":"new"}`: "newer format"} {
		require.NoError(t, os.WriteFile(writer.path, []byte(text), 0o600))
		_, err := reader.Read()
		require.ErrorContains(t, err, want)
		require.Equal(t, "good", reader.Content)
	}
	writer.boot = "former"
	require.NoError(t, writer.Write("old"))
	_, err := reader.Read()
	require.NoError(t, err)
	require.Empty(t, reader.Content)
}
