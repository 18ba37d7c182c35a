package sharing

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
)

// UsedDir is below the data directory. It has an empty folder for each kind of store that may
// have endpoints of this node.
const UsedDir = "stores"

// leaveWithin is how long an agent tries to leave a store. The lease of a node in etcd ends after the same time.
const leaveWithin = 15 * time.Minute

// Used is the record of the stores that may have endpoints of this node.
type Used struct{ DataDir string }

func (u Used) path(kind string) string { return filepath.Join(u.DataDir, UsedDir, kind) }

// Add records a kind. Call it before the first write to that store.
func (u Used) Add(kind string) error { return atomicfile.DirSync(u.path(kind), 0o700) }

// Has reports whether a kind is recorded.
func (u Used) Has(kind string) bool {
	_, err := os.Stat(u.path(kind))
	return err == nil
}

// Leave removes the endpoints of this node from a store that it no longer uses. They would not
// follow the pods any more, and would outrank the Pod objects on the nodes that still use the store.
func (u Used) Leave(ctx context.Context, kind string, open func() (store.Store, error), warnings *health.Registry, log *slog.Logger) {
	defer warnings.Clear(codeLeft, kind)
	trying, stop := context.WithTimeout(ctx, leaveWithin)
	var running sync.WaitGroup
	defer func() { stop(); running.Wait() }()
	var s store.Store
	remove := func() (err error) {
		if s == nil {
			opened, err := open()
			if err != nil {
				return err
			}
			s = opened
			running.Go(func() { s.Run(trying, store.Unread{}) })
		}
		call, cancel := context.WithTimeout(trying, callTimeout)
		defer cancel()
		return s.Publish(call, nil)
	}
	begun, err := time.Now(), remove()
	for ; err != nil && wait.Sleep(trying, retryAfter); err = remove() {
		if time.Since(begun) > firstList {
			warnings.Set(health.Warning{Code: codeLeft, Subject: kind, Since: begun, Breaks: health.BreaksEnforcement,
				Text: fmt.Sprintf("the pods of this node are still in its former store (%s), so nodes that use that store may give them old labels: %v", kind, err),
				Next: "keep the settings and rights for that store until all nodes have left it, or change the other nodes now"})
		}
	}
	if ctx.Err() != nil {
		return // the next agent goes on
	}
	if err != nil {
		log.Warn("The pods of this node stay in its former store", "store", kind, "error", err)
	}
	if err := os.Remove(u.path(kind)); err != nil {
		log.Warn("The next agent will leave the former store again", "store", kind, "error", err)
	}
}
