package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"time"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// FileName is that of the stored peers in the data directory.
const FileName = "mesh-peers.json"

const (
	fileVersion = 1
	checkEvery  = 2 * time.Second // of the last contacts, while there is a peer
)

// server is the client of pkg/k8s.
type server interface {
	WatchPeers(ctx context.Context, hadPeers bool, report func([]meshapi.WeirPeer, []meshapi.WeirPeerNode, error))
}

// Config of a Watcher. All fields are required.
type Config struct {
	Cluster  string // the name of this one
	DataDir  string
	Server   server
	Tables   *tables.Tables
	Changed  func([]*workload.Peer) // gets the rows before the tables do, maybe unchanged
	Warnings *health.Registry
	Logger   *slog.Logger
}

// Watcher keeps the peers in the tables. It is safe for concurrent use.
type Watcher struct {
	cfg      Config
	answered chan struct{} // closed by the first report
	wake     chan struct{}

	mu       sync.Mutex
	peers    []peer // the oldest first
	contacts map[string]contact
	unread   error
	outdated lastContacts // of the peers whose import has stopped
	observer func(outdated []string)

	started  bool                // the tables have the nodes of this cluster
	changed  bool                // peers differs from the tables
	networks statedb.Revision    // of the nodes against which the tables' peers were checked
	refused  map[string][]string // see admit
	stored   storedPeers
	unsaved  error
}

type storedPeers struct {
	Version  int          `json:"version"`
	Peers    []peer       `json:"peers"`
	Outdated lastContacts `json:"outdated,omitempty"`
}

// New reads the peers of the last agent, and sends no request.
func New(cfg Config) *Watcher {
	w := &Watcher{cfg: cfg, answered: make(chan struct{}), wake: make(chan struct{}, 1)}
	var file storedPeers
	if damage := atomicfile.Load(w.path(), func(text []byte) error { return json.Unmarshal(text, &file) }); damage != nil {
		cfg.Logger.Warn("The peers of the cluster are unknown until the API server tells them", "error", damage)
		return w
	}
	w.stored = file
	w.peers = file.Peers
	w.outdated = file.Outdated
	w.changed = len(w.peers) > 0
	return w
}

func (w *Watcher) path() string { return filepath.Join(w.cfg.DataDir, FileName) }

// Run follows the API server and the nodes of this cluster until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	w.mu.Lock()
	hadPeers := len(w.peers) > 0
	w.mu.Unlock()

	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { w.cfg.Server.WatchPeers(ctx, hadPeers, w.take) })

	for {
		var nodesChanged <-chan struct{}
		var due <-chan time.Time
		if changed, busy := w.apply(); busy {
			nodesChanged, due = changed, time.After(checkEvery)
		}

		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		case <-nodesChanged:
		case <-due:
		}
	}
}

// AwaitAnswer returns when the API server has told the peers, or has failed to.
func (w *Watcher) AwaitAnswer(ctx context.Context) error {
	select {
	case <-w.answered:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// Start writes the peers into the tables. Call it once these have the nodes of this cluster.
func (w *Watcher) Start() {
	w.mu.Lock()
	w.started = true
	w.mu.Unlock()
	w.apply()
	wait.Signal(w.wake)
}

// take notes a report of the server.
func (w *Watcher) take(objects []meshapi.WeirPeer, nodes []meshapi.WeirPeerNode, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer wait.Signal(w.wake)
	select {
	case <-w.answered:
	default:
		close(w.answered)
	}

	former := w.contacts
	w.contacts, w.unread = nil, err // after an outage, the operator gets its full time again
	if err != nil {
		return
	}

	w.contacts = map[string]contact{}
	for _, o := range objects {
		w.contacts[o.Name] = former[o.Name].next(o.Status, time.Now())
	}
	if peers := gather(objects, nodes); !reflect.DeepEqual(peers, w.peers) {
		w.peers, w.changed = peers, true
	}
}

// apply renews the file, the tables and the warnings. The channel closes when a node changes.
// busy is false if only a report can bring further work.
func (w *Watcher) apply() (nodesChanged <-chan struct{}, busy bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.started {
		return nil, false
	}

	w.findOutdated(time.Now())
	w.unsaved = w.save() // first, so that the next agent knows all ranges that are in force

	t := w.cfg.Tables
	txn := t.DB.ReadTxn()
	revision, nodesChanged := t.NodeNetworks(txn)
	if w.changed || (len(w.peers) > 0 && revision != w.networks) {
		var rows []*workload.Peer
		rows, w.refused = admit(w.cfg.Cluster, statedb.Collect(t.Nodes.All(txn)), w.peers)
		w.cfg.Changed(rows)
		t.SetPeers(rows)
		w.changed, w.networks = false, revision
	}

	w.warn(time.Now())
	return nodesChanged, len(w.peers) > 0 || w.unsaved != nil
}

// save writes the peers if they have changed. Without peers there is no file.
func (w *Watcher) save() error {
	if reflect.DeepEqual(w.peers, w.stored.Peers) && w.outdated.equal(w.stored.Outdated) {
		return nil
	}

	file := storedPeers{fileVersion, w.peers, w.outdated}
	if len(w.peers) == 0 {
		if err := os.Remove(w.path()); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	} else {
		text, _ := json.Marshal(file) // all its values can be encoded
		if err := atomicfile.WriteSync(w.path(), text, 0o600); err != nil {
			return fmt.Errorf("write %s: %w", w.path(), err)
		}
	}
	w.stored = file
	return nil
}
