package relay

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/hubble/peer"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/util/wait"
)

// retry is the pause before a lost agent is called again.
const retry = 500 * time.Millisecond

// Relay implements the services Observer, Flows and History. It is safe for concurrent use.
type Relay struct {
	observerpb.UnimplementedObserverHandler // debug events

	// NewClient makes the client of a node. It may be replaced before the first Set.
	NewClient func(transport.Target) *transport.Client

	timeout time.Duration
	union   *union // nil: the relay keeps no history
	memory  memory

	mu    sync.Mutex
	nodes map[string]*node
	added chan struct{} // closed and replaced when a node is added
}

// node is an agent at one address.
type node struct {
	*transport.Client
	name string
	life context.Context // ends when the node is removed or gets another address
	end  context.CancelFunc
}

// New returns a relay without nodes. It waits for the answer of a node up to timeout.
func New(timeout time.Duration) *Relay {
	return &Relay{
		NewClient: transport.NewClient,
		timeout:   timeout,
		memory:    newMemory(history.MemoryShare()),
		nodes:     map[string]*node{},
		added:     make(chan struct{}),
	}
}

// Set replaces the nodes, which are given by name. Streams of unchanged nodes go on.
func (r *Relay) Set(targets map[string]transport.Target) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, n := range r.nodes {
		if t, stays := targets[name]; !stays || t != n.Target {
			n.end()
			n.Close()
			delete(r.nodes, name)
		}
	}
	for name, t := range targets {
		if r.nodes[name] == nil {
			n := &node{Client: r.NewClient(t), name: name}
			n.life, n.end = context.WithCancel(context.Background())
			r.nodes[name] = n
			close(r.added)
			r.added = make(chan struct{})
		}
	}
}

// list returns the nodes sorted by name, and a channel that is closed when one is added.
func (r *Relay) list() ([]*node, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Values(r.nodes), func(a, b *node) int { return cmp.Compare(a.name, b.name) }), r.added
}

// noNodes is the answer of a relay without nodes. An empty answer would look like a quiet cluster.
func noNodes() error {
	return connect.NewError(connect.CodeUnavailable, errors.New("the relay knows no node yet; look at its log and at --peer-service"))
}

// Discover takes the nodes from the Peer service of an agent until ctx ends. They are called
// with the certificates and server name of service. While that agent is away, the nodes stay.
func (r *Relay) Discover(ctx context.Context, service transport.Target, log *slog.Logger) {
	agent := transport.NewClient(service)
	defer agent.Close()
	for warned := (time.Time{}); ctx.Err() == nil; wait.Sleep(ctx, retry) {
		if err := r.watchPeers(ctx, agent, log); ctx.Err() == nil && time.Since(warned) > time.Minute {
			warned = time.Now()
			log.Warn("Cannot read the list of nodes; the relay tries again", "peer-service", service.Address, "error", err)
		}
	}
}

func (r *Relay) watchPeers(ctx context.Context, agent *transport.Client, log *slog.Logger) error {
	stream, err := agent.Notify(ctx, &peerpb.NotifyRequest{})
	if err != nil {
		return err
	}
	defer stream.Close()
	initial, _ := strconv.Atoi(stream.ResponseHeader().Get(transport.PeersHeader))
	targets := map[string]transport.Target{}
	for stream.Receive() {
		p, t := stream.Msg(), agent.Target
		if !strings.HasPrefix(p.Address, "unix://") { // a socket is that of the agent that answers
			t.Address = p.Address
		}
		if targets[p.Name] = t; p.Type == peerpb.ChangeNotificationType_PEER_DELETED {
			delete(targets, p.Name)
		}
		if initial--; initial <= 0 {
			r.Set(targets)
			log.Info("Read the list of nodes", "nodes", len(targets))
		}
	}
	return stream.Err()
}
