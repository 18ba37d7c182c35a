package ingest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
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

// Mirror holds the objects of a Kubernetes API server; see pkg/k8s.
type Mirror interface {
	// Restore names an object of which a version is in force.
	Restore(kind, key string)
	// Kinds returns all objects. Namespaces come before pods.
	Kinds() []source.Kind
	// Subscribe makes the mirror give all changes to a sink.
	Subscribe(objects.Sink)
	// Accept gives up the objects that are source.Held.
	Accept()
}

// Endpoints are the pods of this node; pkg/endpointmanager has them.
type Endpoints interface {
	// Select returns the names of the pods for whose labels the function returns true.
	Select(func(labels.LabelArray) bool) []string
	// BuildAgain builds the selected pods again, after their policy has become readable.
	BuildAgain(func(labels.LabelArray) bool)
}

// Config of a Pipeline. It must not be changed after Open.
type Config struct {
	Options    objects.Options
	Mirror     Mirror // nil: no API server is read
	Tables     *tables.Tables
	Repository Repository
	Logger     *slog.Logger
	Now        func() time.Time // nil: time.Now
	Trail      func(Change)     // may be nil, and may be called from any goroutine

	Limits      budget.Limits
	PodPrefixes []netip.Prefix // beside those of the Nodes

	Boot     string // of the node; see lastgood.Index
	StateDir string // for the files that end with the boot; empty: none
	Drains   bool   // the caller runs RunDrains; it needs a StateDir
}

// Stored is what the last agent left, as pkg/source/filesource has read it.
type Stored struct {
	Store   *lastgood.Store
	Folders []string // the other sources
	Batch   *Batch   // their versions in force
	// Unknown is the time since which the objects in force are not known, if the index has no entry
	// for the API server.
	Unknown time.Time
}

// Batch is the state of the folders and of the policies of the REST API, as a change.
type Batch struct {
	Files   []File               // those whose objects have changed
	Lost    []LostVersion        // all
	Unknown map[string]time.Time // the folders of which it is not known what was in force

	Store     func(*lastgood.Index) error // writes the new texts, and adds the folders and policies to the index
	Committed func()
}

// Pipeline puts changes in force.
//
// Whoever commits holds its lock, also for Open and for the methods that report on commits. The methods of objects.Sink
// need no lock, nor do those that say that they take it, that they never wait, or that they may be called at any time.
type Pipeline struct {
	Config
	sync.Mutex
	pods Endpoints // nil: there are none

	disk         *lastgood.Store // nil before Open
	dirs         []string        // the folders
	retry        func()          // see Open
	serversPath  string          // see RunDrains; empty: none
	snapshotPath string          // see SaveSnapshot; empty: none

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

// New returns a pipeline that has nothing in force.
func New(cfg Config) *Pipeline {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Trail == nil {
		cfg.Trail = func(Change) {}
	}
	p := &Pipeline{
		Config:     cfg,
		changed:    make(chan struct{}, 1),
		inbox:      inbox{texts: map[string]map[string]string{}, changes: map[string]*string{}, versions: map[string]string{}},
		references: rows{},
	}
	for _, k := range kinds.All {
		p.inbox.texts[k.Name] = map[string]string{}
	}
	p.inbox.texts[kinds.EgressGateway.Name] = map[string]string{}
	return p
}

// Observe sets the pods whose policies come from the sources. Call it before Open.
func (p *Pipeline) Observe(pods Endpoints) { p.pods = pods }

// Open takes what the last agent had in force, and reads the stored objects of the API server. Nothing is put in
// force before the first Commit. retry asks for another Commit, and may be called from any goroutine.
func (p *Pipeline) Open(stored Stored, retry func()) {
	p.disk, p.dirs = stored.Store, stored.Folders
	p.folders = *stored.Batch
	p.retry = retry
	p.opened = p.Now()
	p.workloads = newWorkloads(p.Tables, p.Options)
	p.policies = newPolicies(p.Config)
	p.server = storedObjects{options: p.Options, all: map[string]*storedObject{}, pending: map[string]*pendingText{}}

	if p.StateDir != "" && p.HasMirror() {
		p.snapshotPath = filepath.Join(p.StateDir, "api-server.json.gz")
	}
	if p.StateDir != "" && p.Drains {
		p.serversPath = filepath.Join(p.StateDir, "servers.json")
		p.loadServers()
	}

	index := p.disk.Index()
	restored := map[string]*storedObject{}
	if p.HasMirror() {
		known := cmp.Or(index.Sources[source.Kubernetes], &lastgood.Source{Unknown: stored.Unknown})
		p.server.unknown = known.Unknown
		if p.disk.Outdated() && known.Unknown.IsZero() {
			// The kernel has newer policies than the disk, so the stored ones could open what these have closed.
			p.server.unknown = p.opened.UTC().Round(0)
		}
		for path, f := range known.With(p.storedGateways()).Files {
			if len(f.Versions) == 0 {
				continue
			}
			var err error
			restored[path], err = p.server.restore(path, f.Versions[0], p.disk, p.opened)
			if err != nil {
				p.Logger.Error("A version that was in force cannot be read", "file", path, "error", err)
			}
		}
	}

	files := slices.Concat(stored.Batch.Files, p.server.files(restored))
	p.server.accept(restored)
	for path := range restored {
		kind, key := ObjectAt(path)
		p.updateText(kind, key, new(source.Held), "")
	}

	p.workloads.apply(files, index.Shared)
	p.unpublished, _ = p.policies.stage(p.policies.resolve(files, isPolicyInput, index.Shared), nil)
	p.folders.Files = nil
	p.keys.assume(index.Keys)
}

func isPolicyInput(id string) bool { return !isWorkload(id) }

// HasMirror reports whether a Kubernetes API server is one of the sources. It never waits.
func (p *Pipeline) HasMirror() bool { return p.Mirror != nil }

// IsServer reports whether a path stands for the API server or for one of its objects. It never waits.
func (p *Pipeline) IsServer(path string) bool {
	return p.HasMirror() && strings.HasPrefix(path+"/", source.Kubernetes+"/")
}

// Subscribe tells the mirror which of its objects are in force, and takes its changes from then on.
func (p *Pipeline) Subscribe() {
	for path := range p.server.all {
		p.Mirror.Restore(ObjectAt(path))
	}
	p.Mirror.Subscribe(p)
}

// GoLive lets the workloads of the API server go to the tables without a Commit. Call it after the start.
func (p *Pipeline) GoLive() {
	p.live.Store(true)
	p.updateWorkloads(func(*workloads) {})
}

// Changed has a value when Follow has work.
func (p *Pipeline) Changed() <-chan struct{} { return p.changed }

// AwaitPolicies returns when the policies that the API server has sent so far are in force, or are
// known to be held back. Pods do not wait for the disk, so their rows can be ahead of them. It may be called at any time.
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

// Versions returns, by kind, the resource version up to which all changes of the API server are in
// the repository. The map must not be changed. It takes the lock.
func (p *Pipeline) Versions() map[string]string {
	p.Lock()
	defer p.Unlock()
	if len(p.versions) == 0 {
		return nil
	}
	return p.versions
}

// Policy returns the rules in force of a policy, or nil.
func (p *Pipeline) Policy(id string) []*policytypes.Policy {
	if t := p.policies.translated[id]; t != nil {
		return t.Policies
	}
	return nil
}

// References returns those in force. The next Commit changes them in place.
func (p *Pipeline) References() *k8s.References { return &p.policies.references }

// Services returns the Services and Ingresses as the policies know them, by namespace/name. The caller
// must not change them. It takes the lock.
func (p *Pipeline) Services() (map[string]*workload.Service, map[string]*workload.Ingress) {
	p.Lock()
	defer p.Unlock()
	if p.disk == nil {
		return nil, nil
	}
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
	text, _ = p.disk.Text(s.inForce.Version)
	return text
}
