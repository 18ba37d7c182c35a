package api

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// HoldRunDir locks the run directory until the result is closed or the process ends. The
// lock shows that an agent is running, even while it has no socket yet. The CNI plugin
// tests the lock without taking it, so it never prevents an agent from starting.
func HoldRunDir(dir string) (io.Closer, error) {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, fmt.Errorf("make the run directory: %w", err)
	}
	path := filepath.Join(dir, v1.AgentLock)
	f, err := atomicfile.OpenLock(path)
	if err != nil {
		return nil, fmt.Errorf("open the lock of the run directory: %w", err)
	}
	err = atomicfile.Acquire(func() error {
		return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart})
	})
	if err == nil {
		return f, nil
	}
	f.Close()
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		return nil, fmt.Errorf("run directory %s is in use by another agent; stop it. To run two agents, give the second another --run-dir", dir)
	}
	return nil, fmt.Errorf("lock the run directory %s: %w", path, err)
}
