package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
)

// DeleteQueue is the agent's side of the queue of CNI deletions. A plugin that finds no
// agent ready for deletions takes the lock, asks the agent once more and then queues.
// Drain opens the API under the same lock, so no request is lost in between.
type DeleteQueue struct {
	dir  string
	log  *slog.Logger
	lock *os.File
}

// ReplayResult counts what a replay did.
type ReplayResult struct {
	Done   int // deleted and taken off the queue
	Failed int // kept for the next call
	Bad    int // unreadable, set aside
}

// NewDeleteQueue returns the queue of a run directory.
func NewDeleteQueue(runDir string, log *slog.Logger) *DeleteQueue {
	return &DeleteQueue{dir: filepath.Join(runDir, v1.QueueDir), log: log}
}

// take locks the queue, which waits for writers to finish. It makes the folder if it is
// missing.
func (q *DeleteQueue) take(ctx context.Context) error {
	if q.lock != nil {
		return errors.New("lock the delete queue: this agent has locked it already")
	}
	if err := atomicfile.Dir(q.dir, 0o750); err != nil {
		return fmt.Errorf("make the delete queue: %w", err)
	}
	f, err := atomicfile.OpenLock(filepath.Join(q.dir, v1.QueueLock))
	if err != nil {
		return fmt.Errorf("open the delete queue's lock: %w", err)
	}
	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			q.lock = f
			return nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, unix.EINTR) {
			f.Close()
			return fmt.Errorf("lock the delete queue %s: %w", q.dir, err)
		}
		if !wait.Sleep(ctx, 10*time.Millisecond) {
			f.Close()
			return fmt.Errorf("lock the delete queue %s: %w; find the process that holds the lock %s", q.dir, ctx.Err(), f.Name())
		}
	}
}

// release lets plugins queue again.
func (q *DeleteQueue) release() {
	if q.lock != nil {
		q.lock.Close()
		q.lock = nil
	}
}

// request is one file of the queue.
type request struct {
	path string
	v1.QueuedDelete
}

// Drain calls del for every request, oldest first, and removes the requests that
// succeeded, until every request was tried. Then it calls open while the queue is locked;
// from then on plugins ask the agent directly. Plugins may queue while del runs. A
// request that cannot be read is set aside; a failed one stays for the next call. Drain
// fails only if the queue itself cannot be used.
func (q *DeleteQueue) Drain(ctx context.Context, del func(context.Context, v1.QueuedDelete) error, open func()) (res ReplayResult, err error) {
	tried := map[string]bool{}
	for {
		todo, err := q.pending(ctx, tried, &res, open)
		if err != nil || len(todo) == 0 {
			return res, err
		}
		for _, r := range todo {
			tried[r.path] = true
			if err := ctx.Err(); err != nil {
				return res, fmt.Errorf("replay the delete queue: %w", err)
			}
			if err := del(ctx, r.QueuedDelete); err != nil {
				res.Failed++
				q.log.Warn("queued CNI deletion failed; the agent tries again", "container", r.ContainerID, "interface", r.Interface, "error", err)
				continue
			}
			if err := os.Remove(r.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return res, fmt.Errorf("remove a finished request from the delete queue: %w", err)
			}
			delete(tried, r.path) // if it is queued again, it is a new request
			res.Done++
		}
	}
}

// Retry repeats the requests that Drain has left, with pauses of a second to a minute, until none
// is left or ctx ends.
func (q *DeleteQueue) Retry(ctx context.Context, del func(context.Context, v1.QueuedDelete) error) {
	pauses := wait.Backoff{First: time.Second, Limit: time.Minute}
	for pauses.Sleep(ctx) {
		if res, err := q.Drain(ctx, del, func() {}); err == nil && res.Failed == 0 {
			return
		}
	}
}

// pending lists the requests that were not tried yet, oldest first. If there are none, it
// calls open.
func (q *DeleteQueue) pending(ctx context.Context, tried map[string]bool, res *ReplayResult, open func()) ([]request, error) {
	if err := q.take(ctx); err != nil {
		return nil, err
	}
	defer q.release()
	q.bringOut()
	entries, err := os.ReadDir(q.dir)
	if err != nil {
		return nil, fmt.Errorf("list the delete queue: %w", err)
	}
	var todo []request
	for _, e := range entries {
		path := filepath.Join(q.dir, e.Name())
		switch {
		case e.Name() == v1.QueueLock || atomicfile.IsAside(e.Name()) || tried[path]:
		case strings.HasPrefix(e.Name(), v1.QueueTemp):
			os.Remove(path) // its writer died; no writer is alive while the lock is held
		default:
			r, err := readRequest(path)
			if err != nil {
				res.Bad++
				q.log.Error("queued CNI deletion cannot be read; the agent deletes the endpoint when it finds that the interface is missing", "error", err)
				tried[path] = true
				continue
			}
			todo = append(todo, request{path, r})
		}
	}
	slices.SortFunc(todo, func(a, b request) int { return a.Queued.Compare(b.Queued) })
	if len(todo) == 0 {
		open()
	}
	return todo, nil
}

// bringOut sets aside the damaged requests that older versions moved into a subfolder.
func (q *DeleteQueue) bringOut() {
	bad := filepath.Join(q.dir, v1.QueueBadDir)
	entries, _ := os.ReadDir(bad) // usually there is none
	for _, e := range entries {
		path := filepath.Join(q.dir, e.Name())
		if _, err := os.Lstat(path); err == nil || os.Rename(filepath.Join(bad, e.Name()), path) != nil {
			continue
		}
		_, _ = atomicfile.SetAside(path) // if this fails, the next start tries again
	}
	os.Remove(bad) // fails while something is left in it
}

// readRequest sets a damaged request aside, and leaves that of a newer plugin in its place.
func readRequest(path string) (r v1.QueuedDelete, err error) {
	damage := atomicfile.Load(path, func(b []byte) error {
		if err = atomicfile.CheckVersion(path, b, v1.QueueVersion); err != nil {
			return nil
		}
		r.Version = 1 // if the file names none
		if err := json.Unmarshal(b, &r); err != nil {
			return err
		}
		return r.Check()
	})
	if damage != nil {
		return r, damage
	}
	return r, err
}
