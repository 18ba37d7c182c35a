package encryption

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/test/box"
)

// deepenQueues lets wireguard-go lose no packet while it waits for a CPU, until stop. Unlike the kernel's
// WireGuard, it is a process, and its usual queues hold only half a second of the test's traffic.
func (s *site) deepenQueues(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for _, n := range s.Boxes {
		for slot, pid := range n.Record.WireGuardPIDs {
			if pid == 0 {
				continue
			}
			box.Sh(t, n.Node(), "ip link set %s txqueuelen 10000", wireguard.Name(slot))

			// Each new key brings new sockets.
			running.Go(func() {
				for assert.NoError(t, enlargeSockets(pid)) {
					if !wait.Sleep(ctx, 100*time.Millisecond) {
						return
					}
				}
			})
		}
	}
	return func() { cancel(); running.Wait() }
}

// enlargeSockets gives each socket of a process a large receive buffer.
func enlargeSockets(pid int) error {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(process) }()

	files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	for _, file := range files {
		number, _ := strconv.Atoi(file.Name())
		if fd, err := unix.PidfdGetfd(process, number, 0); err == nil { // it may have been closed since
			_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20) // some files are no sockets
			_ = unix.Close(fd)
		}
	}
	return err
}
