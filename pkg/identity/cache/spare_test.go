package cache

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnAFullDiskNewNumbersOutliveTheAgentInTheSpareFile(t *testing.T) {
	cfg := Config{Dir: t.TempDir(), Spare: filepath.Join(t.TempDir(), FileName)}
	c := open(t, cfg)
	before := take(t, c, app("before"))

	full := errors.New("no space left on device")
	file := c.numbers.file
	file.add = func(string, []byte) error { return full }
	file.write = func(path string, data []byte) error {
		if path == file.path {
			return full
		}
		return replace(path, data)
	}
	during := take(t, c, app("during"))

	next := open(t, cfg)
	require.Equal(t, before, next.NumberOf(app("before")))
	require.Equal(t, during, next.NumberOf(app("during")))

	after := take(t, next, app("after"))
	require.NoFileExists(t, cfg.Spare, "the disk has room again")
	last := open(t, cfg)
	require.Equal(t, during, last.NumberOf(app("during")))
	require.Equal(t, after, last.NumberOf(app("after")))
}
