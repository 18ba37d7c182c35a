package transport

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

type writes chan string

func (w writes) Write(data []byte) (int, error) { w <- string(data); return len(data), nil }

func TestWritesArriveJoinedAndWholeWithoutAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got, long := make(writes, 2), strings.Repeat("x", 40<<10)
		w := NewBatchWriter(got)
		for _, text := range []string{"a", long, long, "b"} {
			_, err := io.WriteString(w, text)
			require.NoError(t, err)
		}
		require.Equal(t, []string{"a" + long, long + "b"}, []string{<-got, <-got})
	})
}

func TestAFailedFlushFailsTheNextWrite(t *testing.T) {
	r, closed := io.Pipe()
	require.NoError(t, r.Close())
	w := NewBatchWriter(closed)
	_, _ = w.Write([]byte("a"))
	require.ErrorIs(t, w.Flush(), io.ErrClosedPipe)
	_, err := w.Write([]byte("b"))
	require.ErrorIs(t, err, io.ErrClosedPipe)
}
