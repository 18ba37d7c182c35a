package connections

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	code = "service-masquerading"

	// The words of a node's record.
	wordEnforces    = "enforces"
	wordMasquerades = "masquerades"

	shortestPause = 200 * time.Millisecond // so that a client's second SYN gets through
	recheckPause  = time.Minute
	pauseFactor   = 100 // times the duration of a look at netfilter
	peerTimeout   = 10 * time.Second
	peerReaction  = 2 * time.Second // for the other nodes to read this one's record
)

// MasqueradeExchange holds a record for each node.
type MasqueradeExchange interface {
	Publish(ctx context.Context, record string) error
	// Watch reports all records by node, at first and after each change, until ctx ends.
	Watch(ctx context.Context, report func(map[string]string, error))
}

// MasqueradeWatcher decides whether Weir translates for the audited pods of a node.
type MasqueradeWatcher struct {
	Node      string
	Enforces  func() bool        // whether any namespace is enforced
	Peers     MasqueradeExchange // nil: the nodes share nothing
	Maps      *pinned.Maps
	Addresses *ipcache.IPCache
	Warnings  *health.Registry

	masquerades atomic.Bool

	mu        sync.Mutex // for one decision at a time
	published *string
	nextLook  time.Time
}

// Start continues the decision of the last agent. It includes BeforeEnforce.
func (w *MasqueradeWatcher) Start(ctx context.Context) {
	w.masquerades.Store(w.Maps.Config.Balanced(lxcmap.NodeID))
	w.BeforeEnforce(ctx)
}

// BeforeEnforce must run before the first pods leave audit.
func (w *MasqueradeWatcher) BeforeEnforce(ctx context.Context) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.nextLook = time.Time{}
	w.lookAtNetfilter()
	if !w.Enforces() {
		return
	}

	if !w.masquerades.Load() && w.Peers != nil { // a node with only servers has no evidence
		once, stop := context.WithTimeout(ctx, peerTimeout)
		defer stop()
		w.Peers.Watch(once, func(records map[string]string, _ error) {
			w.masquerades.CompareAndSwap(false, w.anyPeer(records, wordMasquerades))
			stop()
		})
	}

	w.apply(ctx, true, false)
	if w.masquerades.Load() && w.Peers != nil {
		wait.Sleep(ctx, peerReaction)
	}
}

// Run follows netfilter and the other nodes until ctx ends.
func (w *MasqueradeWatcher) Run(ctx context.Context) {
	var peerEnforces atomic.Bool
	var watch sync.WaitGroup
	defer watch.Wait()
	watchPeers := sync.OnceFunc(func() {
		peerEnforces.Store(w.Maps.Config.Balanced(lxcmap.NodeID)) // until the records say otherwise
		watch.Go(func() {
			w.Peers.Watch(ctx, func(records map[string]string, err error) {
				if err == nil {
					peerEnforces.Store(w.anyPeer(records, wordEnforces))
				}
			})
		})
	})

	decide := func() (ok bool) {
		w.mu.Lock()
		defer w.mu.Unlock()

		w.lookAtNetfilter()
		enforces := w.Enforces()
		if w.masquerades.Load() && !enforces && w.Peers != nil {
			watchPeers()
		}
		return w.apply(ctx, enforces, peerEnforces.Load())
	}

	for ; ctx.Err() == nil; wait.Sleep(ctx, shortestPause) {
		if !decide() {
			wait.Sleep(ctx, peerReaction)
		}
	}
}

// Masquerades reports whether kube-proxy was seen to masquerade pods. w may be nil.
func (w *MasqueradeWatcher) Masquerades() bool { return w != nil && w.masquerades.Load() }

// HidesPod reports whether a connection's client may be a pod behind the address of another node.
func (w *MasqueradeWatcher) HidesPod(c Connection) bool {
	id := w.Addresses.Lookup(c.Judged.From.Addr()).Identity
	return w.masquerades.Load() && identity.IsNode(id) && id != identity.ReservedHost
}

func (w *MasqueradeWatcher) isPod(a netip.Addr) bool {
	return identity.IsPod(w.Addresses.Lookup(a).Identity)
}

func (w *MasqueradeWatcher) anyPeer(records map[string]string, word string) bool {
	for node, record := range records {
		if node != w.Node && slices.Contains(strings.Fields(record), word) {
			return true
		}
	}
	return false
}

// lookAtNetfilter changes nothing without a connection from a local pod through a Service to another pod.
func (w *MasqueradeWatcher) lookAtNetfilter() {
	begin := time.Now()
	if begin.Before(w.nextLook) || w.Maps.Config.Balanced(lxcmap.NodeID) {
		return
	}

	services := ServiceTables{Services: w.Maps.Services, Backups: w.Maps.Backups}
	var found, masqueraded bool
	_ = nfct.Each(func(e nfct.Entry) { // adoption reports the error
		client, backend := e.Original.From.Addr(), e.Reply.From.Addr()
		hidden := e.Reply.To.Addr() != client
		if masqueraded || (found && !hidden) {
			return // this entry cannot change the answer
		}
		if backend == e.Original.To.Addr() || backend == client {
			return // no Service, or a pod that calls itself
		}

		if w.isPod(client) && w.isPod(backend) && services.IsClusterIP(e.Original) {
			found = true
			masqueraded = hidden
		}
	})

	pause := shortestPause
	if found {
		w.masquerades.Store(masqueraded)
		pause = recheckPause
	}
	w.nextLook = time.Now().Add(max(pause, min(pauseFactor*time.Since(begin), recheckPause)))
}

// apply sets the kernel's flag, the node's record and the warning. It reports whether all went well.
func (w *MasqueradeWatcher) apply(ctx context.Context, enforces, peerEnforces bool) bool {
	masquerades := w.masquerades.Load()
	balanced := masquerades && (enforces || peerEnforces)
	err := errors.Join(w.Maps.Config.SetBalanced(lxcmap.NodeID, balanced), w.publish(ctx, enforces, masquerades))

	warning := health.Warning{
		Code: code,
		Text: "kube-proxy masquerades the connections of pods to cluster IPs, ",
		Next: "turn its masqueradeAll off and check its clusterCIDR, or see https://weirnet.github.io/weir/chained/#if-kube-proxy-masquerades-pods",
	}
	switch {
	case !masquerades:
		w.Warnings.Clear(code, "")
		return err == nil
	case err != nil:
		warning.Text += "and a change of mode may cut them, because the other nodes cannot be told: " + err.Error()
	case balanced:
		warning.Text += "so Weir chooses the backends of audited pods too while any namespace is enforced"
	case w.Peers == nil:
		warning.Text += "and a change of mode cuts those between nodes until all agents have it, because identityStore is not crd"
	default:
		warning.Text += "so the ingress flows of their backends show a node or the world as the client"
	}
	w.Warnings.Set(warning)
	return err == nil
}

func (w *MasqueradeWatcher) publish(ctx context.Context, enforces, masquerades bool) error {
	var words []string
	if enforces {
		words = append(words, wordEnforces)
	}
	if masquerades {
		words = append(words, wordMasquerades)
	}
	record := strings.Join(words, " ")
	if w.Peers == nil || (w.published != nil && *w.published == record) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	err := w.Peers.Publish(ctx, record)
	if err == nil {
		w.published = &record
	}
	return err
}
