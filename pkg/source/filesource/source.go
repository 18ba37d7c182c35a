package filesource

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/source/lastgood"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
)

// Config of a Source. The pipeline has the settings that both need.
type Config struct {
	Dirs     []string         // folders to watch
	DataDir  string           // durable: last good versions, policies put through the API
	Warnings *health.Registry // nil: no warnings
	Logger   *slog.Logger

	HostPolicyRefusal func() string // why Put refuses new and changed host policies, with the next step; nil or empty: it takes them
}

// Source reads the folders, and gives their objects to a pipeline.
type Source struct {
	cfg      Config
	pipeline *ingest.Pipeline
	kick     chan struct{} // asks Run for a look

	// The lock of the pipeline guards what follows, so there is one scan at a time.
	started time.Time
	store   *lastgood.Store // nil before the first scan
	upgrade bool            // the last agent was an older one that had no index
	former  []string        // files of an older agent that are being taken over
	folders []*folder
	api     map[string]*file   // policies put through the API, by resource id
	inForce map[string][]entry // as the pipeline has them, by path
	wake    time.Duration      // after the last scan
}

// New returns a source that has read nothing yet.
func New(cfg Config, pipeline *ingest.Pipeline) *Source {
	if cfg.Warnings == nil {
		cfg.Warnings = health.New()
	}
	cfg.Dirs = slices.Clone(cfg.Dirs)
	for i, dir := range cfg.Dirs {
		cfg.Dirs[i] = filepath.Clean(dir)
	}
	return &Source{cfg: cfg, pipeline: pipeline, api: map[string]*file{}, started: time.Now(), kick: make(chan struct{}, 1)}
}

// Problems lists the problems that a person must correct, in the order of files.
func (s *Source) Problems() []source.Problem {
	s.pipeline.Lock()
	defer s.pipeline.Unlock()
	if s.store == nil {
		return nil
	}
	return slices.Concat(s.pipeline.ServerProblems(), s.wrong(), s.pipeline.Problems())
}

// Scan looks at the folders once and applies the changes. The first scan also reads the
// stored versions and marks the tables as synced. If changes of the folders cannot be stored, their
// former state stays in force, and Run tries again.
func (s *Source) Scan() error {
	s.pipeline.Lock()
	defer s.pipeline.Unlock()
	err := s.scan("")
	if err != nil && s.store != nil && s.pipeline.CanStartAsStored() {
		err = s.pipeline.StartAsStored()
		s.tell()
	}
	return err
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
// label keys or prefixes do not hold back the others, unless a folder is accepted, which is all or nothing.
func (s *Source) scanWith(accept string, api map[string]*file) error {
	defer s.tell()
	return s.pipeline.Commit(s.request(accept, api))
}

func (s *Source) request(accept string, api map[string]*file) ingest.Request {
	now := s.pipeline.Now()
	return ingest.Request{AllOrNothing: accept != "", Accept: accept == source.Kubernetes, Look: func(mustWait func(*objects.Object) bool) *ingest.Batch {
		l := &look{now: now, options: s.pipeline.Options, upgrade: s.upgrade, mustWait: mustWait, balanced: sync.OnceValue(s.balancedIDs)}
		next := make([]*folder, len(s.folders))
		for i, f := range s.folders {
			l.accept = f.path == accept
			next[i] = l.folder(f)
		}
		s.wake = cmp.Or(l.wake, rescan)
		return s.batch(next, api, s.entries(next, api))
	}}
}

// entry holds the objects of a file that are in force.
type entry struct {
	path     string
	contents *manifest.Contents // nil: they cannot be read
	firm     bool               // see objects.Object.Held
	rest     bool               // see objects.Object.Leftover
}

// batch returns a state of the folders as a change for the pipeline.
func (s *Source) batch(folders []*folder, api map[string]*file, entries []entry) *ingest.Batch {
	next := byPath(entries)
	b := &ingest.Batch{
		Unknown: map[string]time.Time{},
		Store:   func(x *lastgood.Index) error { return s.keep(x, folders, api) },
		Committed: func() {
			s.folders, s.api, s.inForce, s.upgrade = folders, api, next, false
			s.dropFormer()
		},
	}
	for path, now := range next {
		if !slices.Equal(s.inForce[path], now) {
			b.Files = append(b.Files, replacement(path, s.inForce[path], now))
		}
	}
	for path, old := range s.inForce {
		if next[path] == nil {
			b.Files = append(b.Files, replacement(path, old, nil))
		}
	}
	addLost := func(dir, path string, f *file) {
		for _, v := range f.versions {
			if v.contents == nil {
				b.Lost = append(b.Lost, ingest.LostVersion{Version: v.Version, Source: dir, File: path})
			}
		}
	}
	for _, f := range folders {
		if !f.unknown.IsZero() {
			b.Unknown[f.path] = f.unknown
		}
		for _, path := range slices.Sorted(maps.Keys(f.files)) {
			addLost(f.path, path, f.files[path])
		}
	}
	for _, id := range slices.Sorted(maps.Keys(api)) {
		addLost("", "", api[id])
	}
	return b
}

// byPath returns the readable entries.
func byPath(entries []entry) map[string][]entry {
	out := map[string][]entry{}
	for _, e := range entries {
		if e.contents != nil {
			out[e.path] = append(out[e.path], e)
		}
	}
	return out
}

func replacement(path string, old, now []entry) ingest.File {
	f := ingest.File{Path: path}
	for _, e := range old {
		f.Former = append(f.Former, e.contents.Order...)
	}
	for _, e := range now {
		for _, o := range e.contents.List() {
			o.File, o.Held, o.Leftover, o.Position = path, e.firm, e.rest, int32(len(f.Objects))
			f.Objects = append(f.Objects, o)
		}
	}
	return f
}

// keep writes the new texts to disk, and adds all versions to an index.
func (s *Source) keep(x *lastgood.Index, folders []*folder, api map[string]*file) error {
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
	return nil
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

// ErrNoSource says that the agent does not read a folder.
var ErrNoSource = errors.New("no such source")

// Accept accepts the present content of a folder: objects that are no longer in it are
// deleted, and its subfolders count.
func (s *Source) Accept(dir string) (source.Folder, error) {
	s.pipeline.Lock()
	defer s.pipeline.Unlock()
	dir = filepath.Clean(dir)
	i, isServer := slices.IndexFunc(s.folders, func(f *folder) bool { return f.path == dir }), s.pipeline.IsServer(dir)
	if i < 0 && !(isServer && dir == source.Kubernetes && s.store != nil) {
		return source.Folder{}, fmt.Errorf("%w: %s", ErrNoSource, dir)
	}
	if isServer {
		s.pipeline.Mirror.Accept()
	}
	if err := s.pipeline.RetryWhileWaiting(func() error { return s.scan(dir) }); err != nil {
		return source.Folder{}, err
	}
	if s.ask(); isServer {
		return s.pipeline.ServerStatus(), nil
	}
	return s.folderStatus(s.folders[i]), nil
}

// OutsideAddrs returns the addresses of a host in lab/outside.yaml of the folders; none if
// no host has the name. No policy depends on these files, so they are read at each call.
func (s *Source) OutsideAddrs(name string) ([]netip.Addr, error) {
	for _, dir := range s.cfg.Dirs {
		hosts, err := manifest.Outside(filepath.Join(dir, "lab", "outside.yaml"))
		if err != nil {
			return nil, err
		}
		for _, h := range hosts {
			if h.Name == name {
				return h.Addrs, nil
			}
		}
	}
	return nil, nil
}
