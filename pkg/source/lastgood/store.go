package lastgood

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// Names below Config.Dir, and of the index in a directory.
const (
	sourcesDir = "sources"
	apiDir     = "policies"
	apiCopyDir = "policies.copy"
	indexName  = "index.json"
	copyName   = "sources.json" // of the index in the state directory
)

// Config says where the store is.
type Config struct {
	Dir      string // durable
	StateDir string // holds one more copy of the index; empty: none
	Logger   *slog.Logger
}

// Store keeps texts and index. It is for one writer at a time.
type Store struct {
	cfg      Config
	index    *Index
	asRead   bool // index was read from disk: it has nil where a new one has empty values
	lost     bool
	outdated bool // see MarkOutdated
	indexes  []string
	damaged  map[string]bool // damaged texts that were already reported
	pending  map[string][]byte

	base       string // the checksum of the index on disk; empty: its journal must not be continued
	amendments int    // lines of that journal
}

// Open reads the index and makes missing directories.
func Open(cfg Config) (*Store, error) {
	s := &Store{cfg: cfg, damaged: map[string]bool{}, pending: map[string][]byte{}}
	for _, name := range Folders() {
		if err := atomicfile.DirSync(filepath.Join(cfg.Dir, name), 0o700); err != nil {
			return nil, fmt.Errorf("storing the last good versions of the sources: %w; choose a directory with --data-dir in which the agent may write", err)
		}
	}
	s.indexes = []string{filepath.Join(cfg.Dir, sourcesDir, indexName), filepath.Join(cfg.Dir, apiCopyDir, indexName)}
	if cfg.StateDir != "" {
		s.indexes = append(s.indexes, filepath.Join(cfg.StateDir, copyName))
	}
	s.removeTemporary()
	index, damaged := openIndex(s.indexes)
	for _, err := range damaged {
		cfg.Logger.Error("A copy of the index of sources is damaged and was set aside", "error", err)
	}
	s.lost = index == nil && len(damaged) > 0
	if s.index, s.asRead = index, true; index == nil {
		s.index = &Index{}
	}
	s.outdated = s.hasOutdatedMark()
	s.base = s.index.sum
	if err := s.replayJournal(); err != nil {
		cfg.Logger.Error("The journal of the index of sources is damaged", "error", err)
	}
	return s, nil
}

// removeTemporary removes the files of writes that a kill has interrupted.
func (s *Store) removeTemporary() {
	for _, name := range Folders() {
		entries, _ := os.ReadDir(filepath.Join(s.cfg.Dir, name)) // Commit tries again
		for _, e := range entries {
			if !e.IsDir() && filepath.Ext(e.Name()) == atomicfile.TempSuffix {
				os.Remove(filepath.Join(s.cfg.Dir, name, e.Name()))
			}
		}
	}
	if s.cfg.StateDir != "" {
		os.Remove(filepath.Join(s.cfg.StateDir, copyName+atomicfile.TempSuffix))
	}
}

// Folders returns the names of the folders that a store has in its durable directory.
func Folders() []string { return []string{sourcesDir, apiDir, apiCopyDir} }

// Index returns the index of the last Commit.
func (s *Store) Index() *Index { return s.index }

// Lost reports whether there was an index and no copy of it could be read.
func (s *Store) Lost() bool { return s.lost }

// New reports whether no agent has written an index yet.
func (s *Store) New() bool { return s.index.Generation == 0 && !s.lost }

// Text reads a version of a file of a source.
func (s *Store) Text(v Version) ([]byte, error) { return s.read(v, sourcesDir) }

// APIText reads a policy of the API. It restores a damaged copy from the other one.
func (s *Store) APIText(v Version) ([]byte, error) { return s.read(v, apiDir, apiCopyDir) }

// APIPath is where the policy of that id is kept.
func (s *Store) APIPath(id string) string { return filepath.Join(s.cfg.Dir, apiDir, apiName(id)) }

func (s *Store) read(v Version, dirs ...string) (good []byte, err error) {
	var bad []string
	for _, dir := range dirs {
		path := filepath.Join(s.cfg.Dir, dir, v.Name)
		text, failed := readText(path)
		if failed == nil && Sum(text) != v.Sum {
			failed = fmt.Errorf("%s is damaged: its checksum differs from the one in the index", path)
		}
		if failed != nil {
			bad, err = append(bad, path), errors.Join(err, failed)
			continue
		}
		good = text
	}
	if good == nil {
		s.setAside(bad)
		return nil, err
	}
	_, unmarked := os.Lstat(s.markPath(v.Name))
	if unmarked != nil {
		s.setAside(bad)
	}
	equal := true
	for _, path := range bad {
		if failed := atomicfile.WriteSync(path, good, 0o600); failed != nil {
			equal = false
			s.cfg.Logger.Warn("A copy of a policy is damaged and cannot be restored", "path", path, "error", failed)
		} else if unmarked != nil {
			s.cfg.Logger.Warn("A copy of a policy was missing or damaged and was restored from the other copy", "path", path)
		}
	}
	if unmarked == nil && equal {
		os.Remove(s.markPath(v.Name))
	}
	return good, nil
}

// markPath is a file that exists while the two copies of a policy may differ without damage,
// because the policy is being replaced.
func (s *Store) markPath(name string) string {
	return filepath.Join(s.cfg.Dir, apiDir, name+markSuffix)
}

func (s *Store) setAside(paths []string) {
	for _, path := range paths {
		if _, err := os.Lstat(path); err != nil || s.damaged[path] {
			continue
		}
		if _, err := atomicfile.SetAside(path); err != nil {
			s.damaged[path] = true
			s.cfg.Logger.Warn("A damaged file could not be set aside", "path", path, "error", err)
		}
	}
}

// readText reads a regular file of the store. It refuses anything else, and never blocks.
func readText(path string) ([]byte, error) {
	info, err := os.Lstat(path)
	if err == nil && !info.Mode().IsRegular() {
		err = &os.PathError{Op: "read", Path: path, Err: errors.New("is not a regular file")}
	}
	if err != nil {
		return nil, err
	}
	return os.ReadFile(path)
}

// Put stores the text of a file. It is on disk when Put returns, and stays if the next
// Commit names it.
func (s *Store) Put(file string, text []byte) (Version, error) {
	v := Version{Sum: Sum(text)}
	v.Name = fmt.Sprintf("%s.%s.yaml", clip(filepath.Base(file)), v.Sum[:32])
	return v, s.write(sourcesDir, v, text)
}

// PutAPI keeps a policy of the API. The second copy follows with Commit.
func (s *Store) PutAPI(id string, text []byte) (Version, error) {
	v := Version{Sum: Sum(text), Name: apiName(id)}
	if _, err := os.Lstat(s.APIPath(id)); err == nil {
		mark(s.markPath(v.Name))
	}
	err := s.write(apiDir, v, text)
	if err == nil {
		s.pending[v.Name] = text
	}
	return v, err
}

func (s *Store) write(dir string, v Version, text []byte) error {
	path := filepath.Join(s.cfg.Dir, dir, v.Name)
	if have, err := readText(path); err == nil && Sum(have) == v.Sum {
		return nil
	}
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		s.setAside([]string{path})
	}
	if err := atomicfile.WriteSync(path, text, 0o600); err != nil {
		return fmt.Errorf("storing a version before it comes into force: %w", err)
	}
	return nil
}

// Forget drops the texts that PutAPI stored since the last Commit, and restores those
// that the index names.
func (s *Store) Forget() {
	clear(s.pending)
	for _, f := range s.index.API {
		for _, v := range f.Versions {
			_, _ = s.APIText(v) // the next start reports texts that cannot be read
		}
	}
}

// Is reports whether an index has the same content as the last committed one.
func (s *Store) Is(x *Index) bool {
	now := *s.index
	now.Generation, now.sum = x.Generation, x.sum
	switch {
	case s.lost || s.index.Generation == 0:
		return false
	case reflect.DeepEqual(&now, x):
		return true
	case !s.asRead:
		return false
	}
	was, err := now.encode() // an index that was read has nil where x has empty values
	if err != nil {
		return false
	}
	if is, err := x.encode(); err != nil || !bytes.Equal(was, is) {
		return false
	}
	same := *x
	same.Generation = s.index.Generation
	s.index, s.asRead = &same, false
	return true
}

// Commit puts an index into force, then removes the texts that it does not name.
func (s *Store) Commit(x *Index) error {
	next := *x
	next.Generation = s.index.Generation + 1
	if err := writeIndex(s.indexes, &next); err != nil {
		s.base = "" // the disk may have either index
		return err
	}
	s.index, s.asRead, s.lost = &next, false, false
	s.base, s.amendments = next.sum, 0
	for _, path := range s.journalPaths() {
		_ = os.Remove(path) // its lines have another base
	}
	for name, text := range s.pending {
		if err := atomicfile.WriteSync(filepath.Join(s.cfg.Dir, apiCopyDir, name), text, 0o600); err != nil {
			s.cfg.Logger.Warn("The second copy of a policy cannot be written", "name", name, "error", err)
		} else {
			os.Remove(s.markPath(name))
		}
	}
	clear(s.pending)
	texts, api := map[string]bool{}, map[string]bool{}
	for _, src := range next.Sources {
		for _, f := range src.Files {
			for _, v := range f.Versions {
				texts[v.Name] = true
			}
		}
	}
	for _, f := range next.API {
		for _, v := range f.Versions {
			api[v.Name] = true
		}
	}
	sweep(filepath.Join(s.cfg.Dir, sourcesDir), texts)
	sweep(filepath.Join(s.cfg.Dir, apiDir), api)
	sweep(filepath.Join(s.cfg.Dir, apiCopyDir), api)
	return nil
}

// Found returns all stored texts of the API, for a start without an index: those of the
// first copy before those of the second.
func (s *Store) Found() [][]byte {
	var out [][]byte
	for _, dir := range []string{apiDir, apiCopyDir} {
		paths, _ := filepath.Glob(filepath.Join(s.cfg.Dir, dir, "*.yaml")) // fails for a bad pattern only
		for _, path := range paths {
			if text, err := readText(path); err == nil {
				out = append(out, text)
			}
		}
	}
	return out
}

// apiName is the name of the file of a policy. Names of Kubernetes objects hold
// neither slash nor underscore; one that is too long for a file's name ends in a sum.
func apiName(id string) string {
	name := strings.ReplaceAll(id, "/", "_")
	if len(name) > maxName {
		name = name[:maxName] + "." + Sum([]byte(id))[:16]
	}
	return name + ".yaml"
}

const maxName = 200

func clip(name string) string {
	name = strings.TrimPrefix(name, ".")
	return name[:min(len(name), maxName)]
}
