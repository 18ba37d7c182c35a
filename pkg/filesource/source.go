package filesource

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/filesource/lastgood"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// policies is the part of the repository that this package needs.
type policies interface {
	ReplaceByResource(resource string, ps []*policytypes.Policy) (revision uint64, err error)
	DeleteByResource(resource string) (revision uint64, err error)
	HoldPrefixes(ps []*policytypes.Policy) (release func())
	Revision() uint64
}

// Config of a Source.
type Config struct {
	Options
	Dirs     []string // folders to watch
	Mirror   Mirror   // of an API server; nil: none
	DataDir  string   // durable: last good versions, policies put through the API
	StateDir string   // the agent's state directory, with a copy of the index and the files of older agents; empty: none
	Boot     string   // of the node; see lastgood.Index
	Tables   *tables.Tables
	Policies policies
	Warnings *health.Registry // nil: no warnings
	Logger   *slog.Logger
	Changed  func(Change) // called for every file whose objects in force changed; may be nil
}

// Endpoints are the pods of this node; pkg/endpointmanager has them.
type Endpoints interface {
	// Select returns the names of the pods for whose labels the function returns true.
	Select(func(labels.LabelArray) bool) []string
	// BuildAgain builds the selected pods again, after their policy has become readable.
	BuildAgain(func(labels.LabelArray) bool)
}

// Source applies the folders to the tables and the repository.
type Source struct {
	cfg     Config
	pods    Endpoints  // nil: there are none
	ids     Identities // nil: there are none
	lost    atomic.Pointer[[]Lost]
	refused atomic.Pointer[[]refusedObject]
	kick    chan struct{} // asks Run for a look
	now     func() time.Time

	mu       sync.Mutex // one scan at a time; guards what follows
	started  time.Time
	store    *lastgood.Store // nil before the first scan
	upgrade  bool            // the last agent was an older one that had no index
	former   []string        // files of an older agent that are being taken over
	folders  []*folder
	api      map[string]*file     // policies put through the API, by resource id
	unstored map[string]*unstored // by path
	merger   *merger
	current  *Snapshot
	keys     []string // filtered label keys that all identities have, sorted
	wanted   []string // the keys that the identities have or are getting
	requests int      // that wait for keys without the lock
	// Results of the last scan.
	problems []source.Problem
	unkept   error      // why changes cannot be stored, so that they are not in force
	unhold   func()     // releases the prefixes of those changes, which stay for the next attempt; may be nil
	waiting  *keysError // why changes wait for the identities of pods
	wake     time.Duration
	synced   bool
	// The Version of each kind of the mirror that has one: at the last look, and in force.
	looked, versions map[string]string
}

// New returns a source that has read nothing yet.
func New(cfg Config) *Source {
	if cfg.Warnings == nil {
		cfg.Warnings = health.New()
	}
	cfg.Dirs = slices.Clone(cfg.Dirs)
	for i, dir := range cfg.Dirs {
		cfg.Dirs[i] = filepath.Clean(dir)
	}
	return &Source{cfg: cfg, merger: &merger{options: cfg.Options}, current: &Snapshot{}, api: map[string]*file{}, started: time.Now(),
		kick: make(chan struct{}, 1), now: time.Now}
}

// Observe sets the pods whose policies come from the sources. Call it before the first
// scan.
func (s *Source) Observe(pods Endpoints) { s.pods = pods }

// Problems lists the problems that a person must correct, in the order of files.
func (s *Source) Problems() []source.Problem {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.problems
}

// Scan looks at the folders once and applies the changes. The first scan also reads the
// stored versions and marks the tables as synced. If changes cannot be stored, the former
// state stays in force, and Run tries again.
func (s *Source) Scan() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.scan("")
	if err == nil || s.synced || s.unkept == nil && s.waiting == nil || !s.allKnown() {
		return err
	}
	snap, problems := s.merger.merge(s.merger.join(s.entries(s.folders, s.api)))
	s.assumeKeys(snap.namedKeys(nil))
	return s.enforce(s.folders, s.api, snap, problems, findLost(s.folders, s.api, snap, s.started))
}

// allKnown reports whether the agent can continue after a failed scan: every folder has
// either known objects in force, or is recorded as unknown, so that new pods are refused.
func (s *Source) allKnown() bool {
	return !slices.ContainsFunc(s.folders, func(f *folder) bool { return f.unknown.IsZero() && s.store.Index().Sources[f.path] == nil })
}

// scan looks at the folders. If accept is not empty, the present content of that folder
// is accepted.
func (s *Source) scan(accept string) error {
	if err := s.open(); err != nil {
		return err
	}
	return s.scanWith(accept, s.api)
}

// scanWith does the same as scan, with a new set of policies of the API. Files that wait for
// label keys do not hold back the others, unless a folder is accepted, which is all or nothing.
func (s *Source) scanWith(accept string, api map[string]*file) error {
	s.waiting = nil
	now, inForce := s.now(), s.unstored
	err := s.put(s.lookAll(now, accept), api)
	if err == nil && s.waiting == nil {
		s.versions = s.looked
	}
	if s.waiting != nil && s.synced {
		s.unstored = inForce
	}
	if s.waiting != nil && s.synced && accept == "" {
		return s.put(s.lookAll(now, ""), api)
	}
	return err
}

// lookAll returns the new state of the folders.
func (s *Source) lookAll(now time.Time, accept string) []*folder {
	l := &look{now: now, options: s.cfg.Options, upgrade: s.upgrade, missing: s.waiting, balanced: sync.OnceValue(s.balancedIDs)}
	next := make([]*folder, len(s.folders))
	for i, f := range s.folders {
		l.accept = f.path == accept
		if !f.mirrored {
			next[i] = l.folder(f)
			continue
		}
		kinds := s.cfg.Mirror.Kinds()
		s.unstored, s.looked = l.unstored(s.unstored, kinds), versionsOf(kinds)
		next[i] = l.mirror(f, kinds)
	}
	if s.wake = l.wake; s.wake == 0 {
		s.wake = rescan
	}
	return next
}

// put stores changes on disk and then puts them in force. If they cannot be stored, the
// former state stays in force.
func (s *Source) put(folders []*folder, api map[string]*file) error {
	entries := s.entries(folders, api)
	var err error
	if list, few := s.merger.few(s.current, entries); few && s.nothingLost(folders, api) {
		err = s.putFew(folders, api, list)
	} else {
		err = s.putAll(folders, api, s.merger.join(entries))
	}
	if err == nil {
		s.releaseKeys()
	}
	return err
}

// putAll does the work of put by merging all files.
func (s *Source) putAll(folders []*folder, api map[string]*file, j joined) error {
	next := *s.merger // merge replaces the maps, so s.merger stays as it is
	snap, problems := next.merge(j)
	lost := findLost(folders, api, snap, s.started)
	if len(lost) == 0 && s.mustStartAsStored(folders, api, snap) {
		s.waiting = &keysError{cause: errStarting}
		return s.waiting
	}
	release, err := s.prepare(folders, api, j, s.current, snap, snap.namedKeys(nil), len(lost) > 0)
	if err != nil {
		return err
	}
	defer release()
	*s.merger = next
	return s.enforce(folders, api, snap, problems, lost)
}

// mustStartAsStored reports whether the first scan has found changes of policies with prefixes.
// Only an agent that enforces the former versions can order such a change with its prefixes.
func (s *Source) mustStartAsStored(folders []*folder, api map[string]*file, snap *Snapshot) bool {
	if s.synced || s.ids == nil || !s.ids.Restored() || !s.allKnown() {
		return false
	}
	entries := s.entries(s.folders, s.api)
	if maps.Equal(contentsOf(entries), contentsOf(s.entries(folders, api))) {
		return false
	}
	former := *s.merger
	stored, _ := former.merge(former.join(entries))
	_, _, versions := changedPolicies(stored, snap)
	return slices.ContainsFunc(versions, (*policytypes.Policy).NeedsPrefixes) && len(findLost(s.folders, s.api, stored, s.started)) == 0
}

func contentsOf(entries []entry) map[*contents]bool {
	set := make(map[*contents]bool, len(entries))
	for _, e := range entries {
		set[e.contents] = true
	}
	return set
}

// prepare does what must come before the change from old to snap is in force: the identities
// get the keys that its policies name, the kernel gets their prefixes, then it is stored. lost
// says that objects are lost after the change. Call release once the change is in force.
func (s *Source) prepare(folders []*folder, api map[string]*file, j joined, old, snap *Snapshot, keys []string, lost bool) (release func(), err error) {
	if lost { // they may name any of the keys
		keys = union(keys, s.keys)
	}
	if err = s.gainKeys(snap, keys, lost); err == nil {
		_, _, versions := changedPolicies(old, snap)
		if release = s.cfg.Policies.HoldPrefixes(versions); s.unhold != nil {
			s.unhold()
			s.unhold = nil
		}
		if err = s.keep(folders, api, j, keys); err != nil {
			s.unhold = release
			if s.unkept == nil {
				s.cfg.Logger.Error("Changes of the sources cannot be stored, so they do not come into force", "error", err)
			}
		}
		s.unkept = err
	}
	if err != nil {
		if s.synced {
			s.tell()
		}
		return nil, err
	}
	s.upgrade = false
	s.dropFormer()
	return release, nil
}

// nothingLost reports whether every object in force can be read, now and at the last scan.
func (s *Source) nothingLost(folders []*folder, api map[string]*file) bool {
	before := s.lost.Load()
	return before != nil && len(*before) == 0 && len(findLost(folders, api, s.current, s.started)) == 0
}

// enforce puts the stored changes in force.
func (s *Source) enforce(folders []*folder, api map[string]*file, snap *Snapshot, problems []source.Problem, lost []Lost) error {
	s.folders, s.api = folders, api
	s.problems = append(s.wrong(), problems...)
	found := s.nowFound(lost)
	closed := append(slices.Clone(found), lost...) // until the policies are in force
	s.lost.Store(&closed)
	err := s.apply(s.current, snap)
	if err == nil {
		s.tellChanges(s.current, snap)
		s.current = snap
		s.current.PodOrder = nil // only commands need it
	} else {
		s.merger.files = nil // the next scan merges all files
	}
	s.lost.Store(&lost)
	s.tell()
	if len(found) > 0 && s.pods != nil {
		s.pods.BuildAgain(func(ls labels.LabelArray) bool {
			return slices.ContainsFunc(found, func(l Lost) bool { return l.selects(ls) })
		})
	}
	return err
}

// nowFound returns the objects that were lost at the last scan and are not lost any more.
func (s *Source) nowFound(lost []Lost) []Lost {
	before := s.lost.Load()
	if before == nil {
		return nil
	}
	return filter(*before, func(l Lost) bool {
		return !slices.ContainsFunc(lost, func(o Lost) bool { return o.Object == l.Object && o.File == l.File })
	})
}

// keep writes the changes to disk.
func (s *Source) keep(folders []*folder, api map[string]*file, j joined, keys []string) error {
	x := &lastgood.Index{Boot: s.cfg.Boot, Keys: keys, Sources: map[string]*lastgood.Source{}, API: map[string]*lastgood.File{}}
	for _, f := range folders {
		for path, one := range f.files {
			for i := range one.versions {
				v := &one.versions[i]
				if v.text == "" {
					continue
				}
				kept, err := s.store.Put(path, []byte(v.text))
				if err != nil {
					return err
				}
				v.Name, v.Sum, v.text = kept.Name, kept.Sum, ""
			}
		}
		x.Sources[f.path] = f.index()
	}
	for id, one := range api {
		x.API[id] = indexed(one.versions)
	}
	x.Shared = j.shared()
	if s.store.Is(x) {
		return nil
	}
	return s.store.Commit(x)
}

// entries returns the objects in force of every file.
func (s *Source) entries(folders []*folder, api map[string]*file) []entry {
	var out []entry
	add := func(path string, f *file) {
		for i, v := range f.versions {
			out = append(out, entry{path: path, contents: v.contents, firm: f.state != source.StateGood, rest: i > 0 || f.state == source.StateGone})
		}
	}
	for _, f := range folders {
		for path, one := range f.files {
			add(path, one)
		}
	}
	for id, one := range api {
		add(s.store.APIPath(id), one)
	}
	for path, u := range s.unstored {
		if u.contents != nil {
			out = append(out, entry{path: path, contents: u.contents})
		}
	}
	return out
}

// wrong lists the problems of folders and files.
func (s *Source) wrong() []source.Problem {
	var out []source.Problem
	for _, f := range s.folders {
		if f.missing != "" {
			out = append(out, source.Problem{File: f.path, Text: f.missing})
		}
		for _, dir := range slices.Sorted(maps.Keys(f.held)) {
			out = append(out, source.Problem{File: dir, Text: f.held[dir].why + "; its former objects stay in force; if the change is intended: " + f.command()})
		}
		for _, path := range slices.Sorted(maps.Keys(f.files)) {
			out = append(out, f.files[path].problems...)
		}
	}
	return out
}

// changedPolicies returns the ids of the policies that are new or changed and of those that are
// gone, and the old and new versions of them all.
func changedPolicies(old, snap *Snapshot) (put, gone []string, versions []*policytypes.Policy) {
	for id, ps := range snap.Policies {
		if !reflect.DeepEqual(ps, old.Policies[id]) {
			put, versions = append(put, id), append(append(versions, old.Policies[id]...), ps...)
		}
	}
	for id, ps := range old.Policies {
		if _, still := snap.Policies[id]; !still {
			gone, versions = append(gone, id), append(versions, ps...)
		}
	}
	return put, gone, versions
}

// apply writes the difference between two snapshots: policies first, so that a
// pod never appears before the policy of the same change.
func (s *Source) apply(old, snap *Snapshot) error {
	put, gone, _ := changedPolicies(old, snap)
	var errs []error
	for _, id := range put {
		_, err := s.cfg.Policies.ReplaceByResource(id, snap.Policies[id])
		errs = append(errs, err)
	}
	txn := s.cfg.Tables.Write()
	defer txn.Abort()
	diff(old.Namespaces, snap.Namespaces, txn.PutNamespace, func(n *workload.Namespace) { txn.DeleteNamespace(n.Name) })
	diff(old.nodes(), snap.nodes(), txn.PutNode, func(n *workload.Node) { txn.DeleteNode(n.Name) })
	diff(old.Pods, snap.Pods, txn.PutPod, func(p *workload.Pod) { txn.DeletePod(p.Namespace, p.Name) })
	diff(orZero(old.References).Services, orZero(snap.References).Services, txn.PutService, func(s *workload.Service) { txn.DeleteService(s.Namespace, s.Name) })
	for _, id := range gone {
		_, err := s.cfg.Policies.DeleteByResource(id)
		errs = append(errs, err)
	}
	if !s.synced {
		txn.MarkSynced()
		s.synced = true
	}
	txn.Commit()
	return errors.Join(errs...)
}

// diff calls put for rows that are new or changed and del for rows that are gone.
func diff[T any](old, new map[string]*T, put, del func(*T)) {
	for k, v := range new {
		if o, ok := old[k]; !ok || !reflect.DeepEqual(o, v) {
			put(v)
		}
	}
	for k, v := range old {
		if _, still := new[k]; !still {
			del(v)
		}
	}
}

// ErrNoSource says that the agent does not read a folder.
var ErrNoSource = errors.New("no such source")

// Accept accepts the present content of a folder: objects that are no longer in it are
// deleted, and its subfolders count.
func (s *Source) Accept(dir string) (source.Folder, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	dir = filepath.Clean(dir)
	i := slices.IndexFunc(s.folders, func(f *folder) bool { return f.path == dir })
	if i < 0 {
		return source.Folder{}, fmt.Errorf("%w: %s", ErrNoSource, dir)
	}
	if s.folders[i].mirrored {
		s.cfg.Mirror.Accept()
	}
	if err := s.retryForKeys(func() error { return s.scan(dir) }); err != nil {
		return source.Folder{}, err
	}
	s.ask()
	return s.folderStatus(s.folders[i]), nil
}
