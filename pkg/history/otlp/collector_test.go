//go:build soak

package otlp

import (
	"bytes"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history"
)

func TestTheCollectorsReceiverGetsEveryRowAcrossAnOutage(t *testing.T) {
	program := filepath.Join(t.TempDir(), "collector")
	out, err := exec.CommandContext(t.Context(), "go", "build", "-C", "../../../test/collector", "-o", program).CombinedOutput()
	require.NoError(t, err, "%s", out)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, free.Close())

	var rows history.Set
	var dump bytes.Buffer
	e := Exporter{URL: "http://" + free.Addr().String() + "/v1/logs", Rows: rows.Rows, Warnings: health.New()}
	for day := range 2 {
		see(&rows, uint16(700*(day+1)), 24*day)
		e.round(t.Context())
		require.Len(t, e.Warnings.List(), 1)

		collector := exec.CommandContext(t.Context(), program, free.Addr().String())
		collector.Stdout, collector.Stderr = &dump, os.Stderr
		input, err := collector.StdinPipe()
		require.NoError(t, err)
		require.NoError(t, collector.Start())
		require.Eventually(t, func() bool { e.round(t.Context()); return len(e.Warnings.List()) == 0 }, 2*time.Minute, 100*time.Millisecond)
		require.NoError(t, input.Close())
		require.NoError(t, collector.Wait())
	}
	require.True(t, history.IsDump(dump.Bytes()))
	received, err := history.ReadDump(&dump)
	require.NoError(t, err)
	require.Equal(t, rows.Rows(), received.Rows())
}
