package filesource

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/source/lastgood"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// formerPolicies is the folder below the state directory in which agents without a data
// directory stored the policies of the API.
const formerPolicies = "policies"

// Restore reads the stored versions, and subscribes the pipeline to its mirror. Call it before the mirror runs,
// and call Scan only once the mirror is in sync or the pipeline has restored a snapshot.
func (s *Source) Restore() error {
	s.pipeline.Lock()
	defer s.pipeline.Unlock()
	err := s.open()
	if err == nil && s.pipeline.HasMirror() {
		s.pipeline.Subscribe()
	}
	return err
}

// open reads what was in force when the last agent ended.
func (s *Source) open() error {
	if s.store != nil {
		return nil
	}
	store, err := lastgood.Open(lastgood.Config{Dir: s.cfg.DataDir, StateDir: s.pipeline.StateDir, Logger: s.cfg.Logger})
	if err != nil {
		return err
	}
	x := store.Index()
	s.upgrade = store.New() && s.formerAgent()
	var unknown time.Time
	if store.Lost() || s.upgrade { // otherwise it is a first install, or a source is new in the configuration
		unknown = s.started.UTC().Round(0)
	}
	for _, dir := range s.cfg.Dirs {
		known := cmp.Or(x.Sources[dir], &lastgood.Source{Flat: s.upgrade, Unknown: unknown})
		s.folders = append(s.folders, s.known(store, dir, known, x.Boot == s.pipeline.Boot))
	}
	for id, f := range x.API {
		s.api[id] = s.readVersions(f, store.APIPath(id), store.APIText)
	}
	if store.Lost() || store.New() {
		for _, text := range store.Found() {
			s.adopt(store, text)
		}
	}
	s.takeOver(store)
	s.store = store

	entries := s.entries(s.folders, s.api)
	for i := range entries { // nothing was looked at yet
		entries[i].firm = true
	}
	stored := ingest.Stored{Store: store, Folders: s.cfg.Dirs, Batch: s.batch(s.folders, s.api, entries), Unknown: unknown}
	s.inForce = byPath(entries)
	s.pipeline.Open(stored, s.ask)
	return nil
}

// known returns the state of a folder from the index.
func (s *Source) known(store *lastgood.Store, dir string, x *lastgood.Source, sameBoot bool) *folder {
	f := &folder{path: dir, dirs: map[string]lastgood.Identity{}, files: map[string]*file{}, flat: x.Flat, unknown: x.Unknown}
	for d, id := range x.Dirs {
		if f.dirs[d] = (lastgood.Identity{}); sameBoot {
			f.dirs[d] = id
		}
	}
	for path, known := range x.Files {
		f.files[path] = s.readVersions(known, path, store.Text)
	}
	return f
}

// readVersions reads the versions of a file that were in force. Of a text that cannot be
// read, only the index entry is known.
func (s *Source) readVersions(x *lastgood.File, path string, read func(lastgood.Version) ([]byte, error)) *file {
	f := &file{state: source.StateGood}
	for _, known := range x.Versions {
		v := version{Version: known}
		text, err := read(known)
		if err == nil {
			v.contents, err = manifest.Parse(text, path, s.pipeline.Options)
		}
		if v.err = err; err != nil {
			v.contents = nil
			s.cfg.Logger.Error("A version that was in force cannot be read", "file", path, "error", err)
		} else if known.Only != nil {
			ids := map[string]bool{}
			for _, id := range known.Only {
				ids[id] = true
			}
			v.contents = v.contents.Only(ids)
		}
		f.versions = append(f.versions, v)
	}
	if f.state = lostOr(f, source.StateGood); f.state == source.StateLost {
		f.since = s.started
	}
	return f
}

// formerAgent reports whether an agent that kept no index ran here.
func (s *Source) formerAgent() bool {
	if s.pipeline.StateDir == "" {
		return false
	}
	records, _ := filepath.Glob(filepath.Join(s.pipeline.StateDir, "endpoints", "*")) // fails for a bad pattern only
	_, policies := os.Stat(filepath.Join(s.pipeline.StateDir, formerPolicies))
	_, rules := os.Stat(filepath.Join(s.pipeline.StateDir, "rules.json"))
	return len(records) > 0 || policies == nil || rules == nil
}

// adopt takes over a policy of the API from its text, unless the policy is known already.
// It reports whether the text holds only policies.
func (s *Source) adopt(store *lastgood.Store, text []byte) bool {
	c, err := manifest.Parse(text, "", s.pipeline.Options)
	if err != nil || len(c.Order) != 1 || len(c.Policies) != 1 {
		return false
	}
	id := c.Order[0]
	if f := s.api[id]; f != nil && f.state == source.StateGood {
		return true
	}
	kept, err := store.PutAPI(id, text)
	if err != nil {
		s.cfg.Logger.Error("A policy of the API cannot be stored", "policy", id, "error", err)
		return false
	}
	if c, err = manifest.Parse(text, store.APIPath(id), s.pipeline.Options); err != nil {
		return false
	}
	v := newVersion("", c)
	v.Name, v.Sum, v.Good = kept.Name, kept.Sum, s.started.UTC().Round(0)
	s.api[id] = &file{versions: []version{v}, state: source.StateGood}
	return true
}

// takeOver takes over the policies of the API that an older agent stored. A damaged file
// is set aside; its policy is then known only by the name of the file.
func (s *Source) takeOver(store *lastgood.Store) {
	if s.pipeline.StateDir == "" {
		return
	}
	dir := filepath.Join(s.pipeline.StateDir, formerPolicies)
	paths, _ := filepath.Glob(filepath.Join(dir, "*.yaml")) // fails for a bad pattern only
	for _, path := range paths {
		text, err := manifest.ReadFile(path)
		if err == nil && s.adopt(store, text) {
			continue
		}
		id := strings.ReplaceAll(strings.TrimSuffix(filepath.Base(path), ".yaml"), "_", "/")
		if strings.Count(id, "/") != 2 || s.api[id] != nil {
			continue
		}
		s.cfg.Logger.Error("A policy of the API that an older agent stored cannot be read", "path", path, "error", err)
		v := version{Version: lastgood.Version{Name: lostName, Good: s.started.UTC().Round(0), Objects: 1, Policies: []lastgood.Policy{{ID: id}}}, err: errors.New("is damaged")}
		s.api[id] = &file{versions: []version{v}, state: source.StateLost, since: s.started}
		if _, err := atomicfile.SetAside(path); err != nil {
			s.cfg.Logger.Warn("A damaged file could not be set aside", "path", path, "error", err)
		}
	}
	s.former = paths // removed once the first look has stored all of them
}

// lostName is the name of a text that never was in the store.
const lostName = "none"

// dropFormer removes the files that have been taken over.
func (s *Source) dropFormer() {
	for _, path := range s.former {
		os.Remove(path)
	}
	if len(s.former) > 0 {
		os.Remove(filepath.Join(s.pipeline.StateDir, formerPolicies)) // fails while something was set aside in it
	}
	s.former = nil
}
