package sharing

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const (
	callTimeout = 10 * time.Second // of one call to the store
	retryAfter  = 500 * time.Millisecond
	firstList   = 3 * time.Second  // longest wait of the start for the store
	longestList = time.Minute      // the same, while its list is arriving
	numberWait  = 2 * time.Second  // longest wait for the shared number of new labels
	publishWait = 4 * time.Second  // longest wait of a new pod; a store that is back is read again within 3 s
	slowAfter   = 30 * time.Second // numbers that differ for longer cause a warning
)

// addressBook is node.Ports, which passes the changes on to the ipcache.
type addressBook interface {
	UpsertMetadata(prefix netip.Prefix, src ipcache.Source, resource string, m ipcache.Metadata)
	RemoveMetadata(prefix netip.Prefix, resource string)
}

// Config of a Sharing. All fields but Grace and those after it are required.
type Config struct {
	Logger     *slog.Logger
	Warnings   *health.Registry
	Node       string
	Pools      []netip.Prefix // of this node's pods
	Store      store.Store
	Source     ipcache.Source // of the store's entries
	Tables     *tables.Tables
	Identities *cache.Cache
	Book       addressBook
	OnPods     func([]netip.Addr) // gets the addresses whose pod has changed, after Book
	File       string             // keeps the pods of other nodes for the next agent; it ends with the boot
	Grace      time.Duration      // 0: 30 seconds

	// PublishedFile keeps the published pods of this node in the same way; empty: none.
	PublishedFile string

	// RequirePrefixes says that every node gets its pod prefixes from the cluster, so one without any has no pods.
	RequirePrefixes bool
	// IgnorePrefixes says that another plugin gives the addresses, maybe from outside the prefixes of the nodes.
	IgnorePrefixes bool
	// Describe says that the Pod objects come only from the API server, so that entries can stand in for them.
	Describe bool
}

// Sharing connects the node to a store. Its methods may be called from any goroutine.
type Sharing struct {
	cfg       Config
	numbers   numbers
	listed    chan struct{} // closed by the first Replace
	published chan struct{} // closed by the first Publish that succeeds
	compare   chan struct{} // wakes RunNumbers
	claimer   writer
	publisher writer

	mu       sync.Mutex                          // guards the rest; it is taken before the locks of numbers and Book
	remotes  map[string]*remote                  // by their names as owners in the ipcache
	waiting  map[string]bool                     // resources of remotes whose labels are not known
	refused  map[string]bool                     // resources of remotes with an address of another node
	former   map[netip.Addr]*remote              // addresses that only the last agent knew; nil: it has not saved the pod
	unsaved  bool                                // remotes or former differ from Config.File
	places   places                              // of the nodes
	doubted  bool                                // the next Replace begins a grace period
	graceTo  time.Time                           // end of the grace period; zero: there is none
	replaced bool                                // the grace period is that of a replaced store
	losses   int                                 // calls of Lost
	lostAt   time.Time                           // of the last one; zero: all is written again
	tellTo   time.Time                           // until then a warning names it
	claimed  map[string]identity.NumericIdentity // by name of the set, since the last loss
	tried    map[string]labels.LabelArray        // the sets of the last round of claims, while beginning is true
	written  map[store.Key]store.Endpoint        // by the last Publish
	visible  map[netip.Addr][]string             // names of the sets that the store may have for the addresses of this node
	rewrite  bool                                // the store may differ from written
	behind   int                                 // endpoints that are not in the store as they are
	wrote    chan struct{}                       // closed after each round of writes
	shared   bool                                // see Status.Shared
	compared bool                                // setShared was called
	rows     func() []*endpoint.Row              // of RunWrites
	observe  []func(bool)

	unsavedOwn bool // written differs from Config.PublishedFile

	relabelled map[string]*relabelling // by resource; each has a remote
	urgent     map[string]urgentSet    // by name

	located locator // has all remotes
}

// New makes the cache take its numbers from the store. It starts nothing.
func New(cfg Config) *Sharing {
	cfg.Grace = cmp.Or(cfg.Grace, store.Grace)
	s := &Sharing{
		cfg: cfg, listed: make(chan struct{}), published: make(chan struct{}), compare: make(chan struct{}, 1), wrote: make(chan struct{}),
		claimer: writer{wake: make(chan struct{}, 1)}, publisher: writer{wake: make(chan struct{}, 1)},
		numbers: numbers{byID: map[identity.NumericIdentity]*number{}, byName: map[string]*number{}},
		remotes: map[string]*remote{}, waiting: map[string]bool{}, refused: map[string]bool{}, former: map[netip.Addr]*remote{}, claimed: map[string]identity.NumericIdentity{},
		visible: map[netip.Addr][]string{}, doubted: true, rewrite: true,
		relabelled: map[string]*relabelling{}, urgent: map[string]urgentSet{},
	}
	cfg.Identities.Share(&s.numbers)
	cfg.Tables.Published = s.pod
	return s
}

// Run follows the store and the nodes until ctx ends.
func (s *Sharing) Run(ctx context.Context) {
	var following sync.WaitGroup
	defer following.Wait()
	nodesChanged := s.readNodes()
	following.Go(func() { s.cfg.Store.Run(ctx, s) })
	tick := time.NewTicker(retryAfter)
	defer tick.Stop()
	defer s.save()
	defer s.savePublished()
	described := false
	for nextSave := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-nodesChanged:
			nodesChanged = s.readNodes()
		case <-tick.C:
			s.endGrace()
			s.reviewRelabelled()
			if now := s.describes(); now != described {
				described = now
				wait.Signal(s.publisher.wake)
			}
			s.warn()
			s.savePublished()
			if begun := time.Now(); !begun.Before(nextSave) {
				s.save()
				nextSave = begun.Add(50 * time.Since(begun)) // a large cluster is saved less often
			}
		}
	}
}

// AwaitList waits a short time for the content of the store, and longer while that is arriving.
// The agent starts without it too, but must then give all pods provisional numbers, and change them later.
func (s *Sharing) AwaitList(ctx context.Context) {
	for waited := firstList; ; waited += firstList {
		select {
		case <-s.listed:
			return
		case <-ctx.Done():
			return
		case <-time.After(firstList):
		}

		if status := s.cfg.Store.Status(); !status.Listing || waited >= longestList {
			s.cfg.Logger.Warn("The shared store does not answer yet; the pods of other nodes keep their former identities", "error", status.Problem)
			s.assumePublished()
			return
		}
	}
}

// Renumberer is the work of other packages for RunNumbers.
type Renumberer struct {
	Renumber func(context.Context) error // see relabel.Mover
	// InKernel returns the numbers in the kernel's maps.
	InKernel func() []identity.NumericIdentity
}

// RunNumbers moves the sets of this node to their shared numbers until ctx ends. Start it when
// the numbers that only the last agent used are released.
func (s *Sharing) RunNumbers(ctx context.Context, r Renumberer) {
	s.cfg.Identities.NarrowBusy(r.InKernel())                      // while the store is away too, a new sandbox must get the number of the last one
	for _, first := range []chan struct{}{s.listed, s.published} { // the claims may keep this node's numbers
		select {
		case <-first:
		case <-ctx.Done():
			return
		}
	}
	s.cfg.Identities.NarrowBusy(r.InKernel())
	var since time.Time // of the disagreement
	var err error       // of the last Renumber, which must be repeated until it has succeeded
	for {
		differ := s.cfg.Identities.Disagreement()
		if differ > 0 {
			s.setShared(false)
			if since = cmp.Or(since, time.Now()); time.Since(since) > cache.DefaultRest {
				s.cfg.Identities.NarrowBusy(r.InKernel())
			}
			err = r.Renumber(ctx)
			differ = s.cfg.Identities.Disagreement()
		} else if err != nil {
			err = r.Renumber(ctx)
		}
		again := 10 * retryAfter // the cache takes a provisional number without telling
		if differ == 0 {
			since = time.Time{}
			s.setShared(true)
			s.cfg.Warnings.Clear(codeNumbers, "")
		} else if again = retryAfter; time.Since(since) > slowAfter {
			s.cfg.Warnings.Set(health.Warning{Code: codeNumbers, Since: since, Next: "weir identity list; weir endpoint list",
				Text: fmt.Sprintf("this node still has %s that the shared store uses differently; policies are enforced: %v", spell.Count(differ, "identity number"), cmp.Or(err, errStillInUse))})
		}
		select {
		case <-ctx.Done():
			return
		case <-s.compare:
		case <-time.After(again):
		}
	}
}

// Observe calls f after the first comparison with the store, and after each change of
// Status.Shared. Call it before Run.
func (s *Sharing) Observe(f func(shared bool)) { s.observe = append(s.observe, f) }

func (s *Sharing) setShared(agree bool) {
	s.mu.Lock()
	was, first := s.shared, !s.compared
	s.compared = true
	s.shared = agree && s.lostAt.IsZero()
	now := s.shared
	s.mu.Unlock()
	if now != was || first {
		s.cfg.Logger.Info("The state of the identity numbers has changed", "shared", now)
		for _, f := range s.observe {
			f(now)
		}
	}
}
