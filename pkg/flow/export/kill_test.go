package export

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/health"
)

// exportUntilKilled keeps an exporter busy, and prints the number of lines again and again. If
// the test dies, the broken pipe ends the process.
func exportUntilKilled(t *testing.T, settings string) {
	r := &rig{Exporter: &Exporter{Settings: settings, Flows: ring.New(&flow.Origin{}, 4096), Warnings: health.New()}}
	go r.Run(t.Context())
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); time.Sleep(time.Millisecond) {
		written, _ := r.put(200).Counts()
		fmt.Println(written)
	}
}

func TestAKilledProcessLeavesNoBrokenLineButTheLast(t *testing.T) {
	const variable = "WEIR_TEST_EXPORT_SETTINGS"
	if settings := os.Getenv(variable); settings != "" {
		exportUntilKilled(t, settings)
		return
	}
	path, settings := t.TempDir()+"/flows", t.TempDir()+"/settings"
	require.NoError(t, os.WriteFile(settings, []byte("exports: [{path: "+path+", maxSizeMB: 1, maxFiles: 3, compress: true}]"), 0o600))
	var names []string
	for round := range 8 { // each process goes on with the files of the killed one
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env, child.Stderr = append(os.Environ(), variable+"="+settings), os.Stderr
		progress, err := child.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, child.Start())
		for written := 0; written <= 70*round; {
			_, err := fmt.Fscanln(progress, &written)
			require.NoError(t, err)
		}
		require.NoError(t, child.Process.Kill())
		require.EqualError(t, child.Wait(), "signal: killed")

		names, _ = filepath.Glob(path + "*")
		for _, name := range names {
			for line := range strings.Lines(unpacked(t, name)) {
				unfinished := name == path && !strings.HasSuffix(line, "\n")
				require.True(t, unfinished || json.Valid([]byte(line)), "%s: %s", name, line)
			}
		}
	}
	require.GreaterOrEqual(t, len(names), 3, "the files were not rotated")
}
