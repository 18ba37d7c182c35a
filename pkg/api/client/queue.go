//go:build linux

package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
)

// ErrQueueFull says that the delete queue has reached its limit.
var ErrQueueFull = errors.New("the delete queue is full")

// DeleteOrQueue removes the endpoint of an attachment. If the agent cannot be reached or
// is starting, the request goes into the queue below runDir, and queued is true. The
// agent carries out the queue before it accepts deletions directly. While DeleteOrQueue
// holds the queue's lock, it asks the agent once more; the agent needs the same lock to
// open its API. So no request is lost.
func (c *Client) DeleteOrQueue(ctx context.Context, runDir, containerID, ifName string) (queued bool, err error) {
	_, err = c.DeleteContainer(ctx, containerID, ifName)
	if !away(err) {
		return false, err
	}
	dir := filepath.Join(runDir, v1.QueueDir)
	lock, err := lockShared(ctx, dir)
	if err != nil {
		return false, err
	}
	defer lock.Close()
	if _, err = c.DeleteContainer(ctx, containerID, ifName); !away(err) {
		return false, err
	}
	r := v1.QueuedDelete{Version: v1.QueueVersion, ContainerID: containerID, Interface: ifName, Queued: time.Now().UTC()}
	if err := enqueue(dir, r); err != nil {
		return false, fmt.Errorf("queue the deletion of %s %s: %w", containerID, ifName, err)
	}
	return true, nil
}

// lockShared takes the queue's lock as a writer. An agent holds the lock only for
// moments.
func lockShared(ctx context.Context, dir string) (*os.File, error) {
	if err := atomicfile.Dir(dir, 0o750); err != nil {
		return nil, fmt.Errorf("make the delete queue: %w", err)
	}
	f, err := atomicfile.OpenLock(filepath.Join(dir, v1.QueueLock))
	if err != nil {
		return nil, fmt.Errorf("open the delete queue's lock: %w", err)
	}
	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB)
		if err == nil {
			return f, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, unix.EINTR) {
			f.Close()
			return nil, fmt.Errorf("lock the delete queue %s: %w", dir, err)
		}
		if !wait.Sleep(ctx, 10*time.Millisecond) {
			f.Close()
			return nil, fmt.Errorf("wait for the agent, which replays the delete queue %s: %w", dir, ctx.Err())
		}
	}
}

// enqueue writes the request to a temporary name and renames it.
func enqueue(dir string, r v1.QueuedDelete) error {
	if err := r.Check(); err != nil {
		return err
	}
	path := filepath.Join(dir, r.FileName())
	if queued, err := os.ReadFile(path); err != nil {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return err
		}
		if len(entries) >= v1.QueueEntries {
			return fmt.Errorf("%w: %d entries in %s; start weir-agent, which carries them out", ErrQueueFull, len(entries), dir)
		}
	} else if err := atomicfile.CheckVersion(path, queued, v1.QueueVersion); err != nil {
		return fmt.Errorf("%w; start weir-agent and try again", err)
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return atomicfile.WriteShared(path, v1.QueueTemp, append(text, '\n'))
}
