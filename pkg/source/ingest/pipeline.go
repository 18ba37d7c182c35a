package ingest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/budget"
	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/lastgood"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Repository is the part of pkg/policy/repository that this package needs.
type Repository interface {
	ReplaceByResource(resource string, ps []*policytypes.Policy) (revision uint64, err error)
	DeleteByResource(resource string) (revision uint64, err error)
	HoldPrefixes(ps []*policytypes.Policy) (release func())
	Revision() uint64
}

// batchRepository is a Repository that takes many objects at once, without a copy of all policies for each.
type batchRepository interface {
	ReplaceAll(changes map[string][]*policytypes.Policy) (revision uint64, err error)
}

// placingRepository is a Repository whose prefixes take time to reach the kernel.
type placingRepository interface {
	Hold(ps []*policytypes.Policy) (release, cancel func())
	AwaitPrefixes(ctx context.Context, ps []*policytypes.Policy) error
}

// Config of a Pipeline. Only Identities and Kinds may be nil.
type Config struct {
	Options    objects.Options
	Store      *lastgood.Store
	Tables     *tables.Tables
	Repository Repository
	Logger     *slog.Logger
	Now        func() time.Time

	Limits      budget.Limits
	PodPrefixes []netip.Prefix // beside those of the Nodes

	// These files end with the boot. An empty name turns the feature off.
	ServersFile  string // see RunDrains
	SnapshotFile string // see SaveSnapshot

	Boot       string               // of the node
	Folders    []string             // the other sources
	Identities Identities           // nil: there are none
	Kinds      func() []source.Kind // of the API server; nil: there is none
	// Unknown is the time since which the objects in force are not known, if the index has no entry
	// for the API server.
	Unknown time.Time
	// BuildAgain builds the selected pods, after their policy has become readable.
	BuildAgain func(func(labels.LabelArray) bool)
	Trail      func(Change) // may be called from any goroutine
	Retry      func()       // asks for another Commit; may be called from any goroutine
}

// Batch is the state of the folders and of the policies of the REST API, as a change.
type Batch struct {
	Files   []File               // those whose objects have changed
	Lost    []LostVersion        // all
	Unknown map[string]time.Time // the folders of which it is not known what was in force

	Store     func(*lastgood.Index) error // writes the new texts, and adds the folders and policies to the index
	Committed func()
}

// Pipeline puts changes in force. Its owner calls one method at a time, except those of
// objects.Sink and those that say that they never wait.
type Pipeline struct {
	cfg       Config
	opened    time.Time
	workloads *workloads
	inbox     inbox
	snapshot  snapshot
	changed   chan struct{}

	live     atomic.Bool // workloads of the API server go to the tables at once
	complete atomic.Bool
	lost     atomic.Pointer[[]Lost]
	blockers atomic.Pointer[[]blocker]

	policies   *policies
	server     storedObjects
	folders    Batch // the last committed one
	references rows  // not committed yet
	keys       keyState

	started     bool
	unpublished map[string]versions // not in the repository yet
	versions    map[string]string
	waiting     *KeysError   // why changes wait for the identities of pods
	late        *PrefixError // why changes wait for the ipcache
	wasLate     bool         // they did so at the last Commit too
	unstored    error        // why changes of the folders or of the REST API cannot be stored
	holds       []func()     // cancel the holds on the prefixes of all these changes, which stay for the next attempt
	newStatus   bool         // see StatusChanged
}

// Open reads what the last agent had in force; stored has that of the folders. Nothing is put in
// force before the first Commit.
func Open(cfg Config, stored *Batch) *Pipeline {
	p := &Pipeline{
		cfg:        cfg,
		opened:     cfg.Now(),
		workloads:  newWorkloads(cfg.Tables, cfg.Options),
		changed:    make(chan struct{}, 1),
		inbox:      inbox{texts: map[string]map[string]string{}, changes: map[string]*string{}, versions: map[string]string{}},
		policies:   newPolicies(cfg),
		folders:    *stored,
		references: rows{},
		keys:       keyState{ids: cfg.Identities},
		server:     storedObjects{options: cfg.Options, all: map[string]*storedObject{}, pending: map[string]*pendingText{}},
	}
	for _, k := range kinds.All {
		p.inbox.texts[k.Name] = map[string]string{}
	}
	p.inbox.texts[kinds.EgressGateway.Name] = map[string]string{}

	if cfg.ServersFile != "" {
		p.loadServers()
	}

	index := cfg.Store.Index()
	restored := map[string]*storedObject{}
	if cfg.Kinds != nil {
		known := cmp.Or(index.Sources[source.Kubernetes], &lastgood.Source{Unknown: cfg.Unknown})
		p.server.unknown = known.Unknown
		if cfg.Store.Outdated() && known.Unknown.IsZero() {
			// The kernel has newer policies than the disk, so the stored ones could open what these have closed.
			p.server.unknown = p.opened.UTC().Round(0)
		}
		for path, f := range known.With(p.storedGateways()).Files {
			if len(f.Versions) == 0 {
				continue
			}
			var err error
			restored[path], err = p.server.restore(path, f.Versions[0], cfg.Store, p.opened)
			if err != nil {
				cfg.Logger.Error("A version that was in force cannot be read", "file", path, "error", err)
			}
		}
	}

	files := slices.Concat(stored.Files, p.server.files(restored))
	p.server.accept(restored)
	for path := range restored {
		kind, key := ObjectAt(path)
		p.updateText(kind, key, new(source.Held), "")
	}

	p.workloads.apply(files, index.Shared)
	p.unpublished, _ = p.policies.stage(p.policies.resolve(files, isPolicyInput, index.Shared), nil)
	p.folders.Files = nil
	p.keys.assume(index.Keys)
	return p
}

func isPolicyInput(id string) bool { return !isWorkload(id) }

// StoredPaths returns the objects of the API server of which a version is in force.
func (p *Pipeline) StoredPaths() []string { return slices.Collect(maps.Keys(p.server.all)) }

// GoLive lets the workloads of the API server go to the tables without a Commit. Call it after the start.
func (p *Pipeline) GoLive() {
	p.live.Store(true)
	p.updateWorkloads(func(*workloads) {})
}

// Changed has a value when Follow has work.
func (p *Pipeline) Changed() <-chan struct{} { return p.changed }

// AwaitPolicies returns when the policies that the API server has sent so far are in force, or are
// known to be held back. It may be called at any time.
func (p *Pipeline) AwaitPolicies(ctx context.Context) error {
	p.inbox.mu.Lock()
	done := cmp.Or(p.inbox.queued, p.inbox.taken)
	p.inbox.mu.Unlock()
	if done == nil {
		return nil
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("a change of policies is still being applied: %w", ctx.Err())
	}
}

// Started reports whether the tables are in sync.
func (p *Pipeline) Started() bool { return p.started }

// Complete reports whether the sources were read and no object of theirs is lost. It never waits.
func (p *Pipeline) Complete() bool { return p.complete.Load() }

// Versions returns, by kind, the resource version up to which all changes of the API server are in force.
func (p *Pipeline) Versions() map[string]string { return p.versions }

// Policy returns the rules in force of a policy, or nil.
func (p *Pipeline) Policy(id string) []*policytypes.Policy {
	if t := p.policies.translated[id]; t != nil {
		return t.Policies
	}
	return nil
}

// References returns those in force. The next Commit changes them in place.
func (p *Pipeline) References() *k8s.References { return &p.policies.references }

// Services returns the Services and Ingresses as the policies know them, by namespace/name.
func (p *Pipeline) Services() (map[string]*workload.Service, map[string]*workload.Ingress) {
	return maps.Clone(p.policies.references.Services), maps.Clone(p.policies.ingresses)
}

// StoredText returns the text in force of an object of the API server, or nil.
func (p *Pipeline) StoredText(path string) (text []byte) {
	s := p.server.all[path]
	if s == nil || s.inForce == nil {
		return nil
	}
	if s.inForce.text != "" {
		return []byte(s.inForce.text)
	}
	text, _ = p.cfg.Store.Text(s.inForce.Version)
	return text
}
