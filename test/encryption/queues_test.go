package encryption

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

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
				for assert.NoError(t, box.EnlargeSockets(pid)) {
					if !wait.Sleep(ctx, 100*time.Millisecond) {
						return
					}
				}
			})
		}
	}
	return func() { cancel(); running.Wait() }
}
