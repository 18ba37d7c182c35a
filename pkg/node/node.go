package node

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// resync is how often everything is read again without an event, and how soon a broken
// subscription is renewed.
const resync = 30 * time.Second

// addressBook is ipcache.
type addressBook interface {
	UpsertMetadata(prefix netip.Prefix, src ipcache.Source, resource string, m ipcache.Metadata)
	RemoveMetadata(prefix netip.Prefix, resource string)
}

// addresses is the kernel.
type addresses interface {
	list() ([]netip.Addr, error)
	changes(ctx context.Context) (<-chan struct{}, error)
	close()
}

// Config of a Node. All fields but Cluster, Filter, PodBook and the functions are required.
type Config struct {
	Logger  *slog.Logger
	Name    string // of the local node, as in the Node and Pod objects
	Cluster string // label of every pod
	Filter  *labels.Filter
	Tables  *tables.Tables
	Book    addressBook
	PodBook addressBook // for the addresses of pods; nil: Book
	// Former returns the labels of the identity that the last agent left for an address;
	// nil: none.
	Former func(netip.Addr) labels.LabelArray
	// OnAddresses is called with the node's own addresses, sorted, in Start and after
	// every change.
	OnAddresses func([]netip.Addr)
	// OnPods is called with the former and present addresses of changed pods on other nodes,
	// after Book has got the change.
	OnPods func([]netip.Addr)
	// OnHostLabels is called with the labels of the identity host when an API server comes to this
	// node or leaves it.
	OnHostLabels func(labels.LabelArray)
}

// Node follows the local node and its surroundings.
type Node struct {
	cfg    Config
	kernel addresses
	stop   context.CancelFunc
	worker sync.WaitGroup
	moved  chan struct{} // see AddressesChanged

	mu    sync.Mutex
	local []netip.Addr // sorted

	telling sync.Mutex // guards cfg.Filter and the rest of this block
	keep    bool       // pods keep the keys that their identities have
	mixed   bool       // some pods may have other identities than cfg.Filter gives
	started bool       // all rows were told once
	serves  bool       // an API server has an address of this node
	changes *tables.Changes
	told    map[string]*said // by resource
	nodes   []string         // resources that are updated together

	sets map[string]labels.LabelArray // of the pods of one update, by their Key

	networks uint64 // the revision of Tables.NodeNetworks that nodes is derived from

	relabelled func(pod *workload.Pod, from, to labels.LabelArray) // see ObserveLabels
}

// New opens the network namespace of the calling thread, which must be the
// node's. Stop closes it.
func New(cfg Config) (*Node, error) {
	k, err := openKernel()
	if err != nil {
		return nil, err
	}
	return newNode(cfg, k), nil
}

func newNode(cfg Config, k addresses) *Node {
	if cfg.OnAddresses == nil {
		cfg.OnAddresses = func([]netip.Addr) {}
	}
	return &Node{cfg: cfg, kernel: k, moved: make(chan struct{}, 1), told: map[string]*said{}}
}

// Name returns the local node's name.
func (n *Node) Name() string { return n.cfg.Name }

// Addresses returns the addresses of the node's own namespace, sorted, without
// loopback and the Services on kube-ipvs0.
func (n *Node) Addresses() []netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.local)
}

// AddressesChanged returns a channel for one reader, which has a value after Addresses has changed.
func (n *Node) AddressesChanged() <-chan struct{} { return n.moved }

// Start reads everything once and updates the ipcache, then follows changes until Stop.
func (n *Node) Start(context.Context) error {
	ctx, cancel := context.WithCancel(context.Background())
	moved, err := n.kernel.changes(ctx) // before the first read, so that no change is missed
	if err == nil {
		err = n.readAddresses()
	}
	if err == nil {
		n.changes, err = n.cfg.Tables.Changes()
	}
	if err != nil {
		cancel()
		return err
	}
	n.cfg.OnAddresses(n.Addresses())
	more := n.tell(true)
	n.stop = cancel
	n.worker.Add(1)
	go func() {
		defer n.worker.Done()
		n.run(ctx, moved, more)
	}()
	return nil
}

// Stop ends the worker and closes the namespace. The ipcache keeps its entries.
func (n *Node) Stop() {
	if n.stop != nil {
		n.stop()
		n.worker.Wait()
		n.changes.Close()
	}
	n.kernel.close()
}

func (n *Node) run(ctx context.Context, moved <-chan struct{}, more [3]<-chan struct{}) {
	tick := time.NewTicker(resync)
	defer tick.Stop()
	for {
		read := false
		select {
		case <-ctx.Done():
			return
		case _, ok := <-moved:
			if read = true; !ok {
				moved = nil
			}
		case <-tick.C:
			if read = true; moved == nil {
				moved = n.follow(ctx)
			}
		case <-more[0]:
		case <-more[1]:
		case <-more[2]:
		}
		if ctx.Err() != nil {
			return
		}
		if read {
			before := n.Addresses()
			if err := n.readAddresses(); err != nil {
				n.cfg.Logger.Warn("Addresses of the node are not up to date; reading them again soon", "error", err)
			} else if now := n.Addresses(); !slices.Equal(before, now) {
				if !slices.Equal(routable(before), routable(now)) { // in chained mode, each pod adds a link-local one
					n.cfg.Logger.Info("Addresses of the node changed", "addresses", routable(now))
				}
				n.cfg.OnAddresses(now)
				wait.Signal(n.moved)
			}
		}
		more = n.tell(read)
	}
}

func (n *Node) follow(ctx context.Context) <-chan struct{} {
	moved, err := n.kernel.changes(ctx)
	if err != nil {
		n.cfg.Logger.Warn("Changes of the node's addresses are noticed late", "error", err, "every", resync)
		return nil
	}
	return moved
}

func (n *Node) readAddresses() error {
	found, err := n.kernel.list()
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.local = found
	return nil
}
