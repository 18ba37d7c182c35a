package lastgood

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

const (
	journalName    = "index.journal"
	journalVersion = 1
	minJournal     = 64 // lines that a journal may always have
)

// amendment changes some files of one source in the index.
type amendment struct {
	Base   string           `json:"base"`   // the checksum of the index on disk
	Number int              `json:"number"` // from 1, for each base
	Source string           `json:"source"`
	Files  map[string]*File `json:"files"` // null: the file is gone
}

// journalLine is the form of an amendment on disk.
type journalLine struct {
	Version   int             `json:"version"`
	Sum       string          `json:"sha256"` // of Amendment
	Amendment json.RawMessage `json:"amendment"`
}

// With returns a copy of a source, which may be nil, with changed files; nil deletes one.
func (s *Source) With(files map[string]*File) *Source {
	var out Source
	if s != nil {
		out = *s
	}
	out.Files = maps.Clone(out.Files)
	out.amend(files)
	return &out
}

func (s *Source) amend(files map[string]*File) {
	if s.Files == nil {
		s.Files = map[string]*File{}
	}
	for path, f := range files {
		s.Files[path] = f
		if f == nil {
			delete(s.Files, path)
		}
	}
}

// journalPaths returns the two copies of the journal. It counts once the first one is on disk.
func (s *Store) journalPaths() []string {
	return []string{filepath.Join(s.cfg.Dir, sourcesDir, journalName), filepath.Join(s.cfg.Dir, apiCopyDir, journalName)}
}

// Amend is Commit for a change of some files of a source that the index has; nil deletes a file. It
// appends a line to a journal, and writes the whole index only once that has as many lines as the
// source has files. The result of Index changes in place.
func (s *Store) Amend(source string, files map[string]*File) error {
	if len(files) == 0 {
		return nil
	}

	known := s.index.Sources[source]
	if s.base == "" || s.amendments >= max(minJournal, len(known.Files)) {
		x := *s.index
		x.Sources = maps.Clone(x.Sources)
		x.Sources[source] = known.With(files)
		return s.Commit(&x)
	}

	next := amendment{Base: s.base, Number: s.amendments + 1, Source: source, Files: files}
	if err := s.appendToJournal(next); err != nil {
		s.base = "" // the journal may end with a part of the line
		return fmt.Errorf("writing the index of objects in force: %w", err)
	}
	s.amendments++

	unused := map[string]bool{}
	for path := range files {
		for _, v := range versionsOf(known.Files[path]) {
			unused[v.Name] = true
		}
	}
	for _, f := range files {
		for _, v := range versionsOf(f) {
			delete(unused, v.Name)
		}
	}
	known.amend(files)
	for name := range unused {
		_ = os.Remove(filepath.Join(s.cfg.Dir, sourcesDir, name)) // the next Commit tries again
	}
	return nil
}

func versionsOf(f *File) []Version {
	if f == nil {
		return nil
	}
	return f.Versions
}

// Compact writes the whole index if the journal has changed it. Former releases read no journal.
func (s *Store) Compact() error {
	if s.amendments == 0 {
		return nil
	}
	return s.Commit(s.index)
}

func (s *Store) appendToJournal(a amendment) error {
	inner, err := json.Marshal(a)
	if err != nil {
		return err
	}
	line, err := json.Marshal(journalLine{journalVersion, Sum(inner), inner})
	if err != nil {
		return err
	}
	line = append(line, '\n')

	paths := s.journalPaths()
	first, second := atomicfile.AppendSync, atomicfile.Append
	if a.Number == 1 {
		first = func(path string, text []byte) error { return atomicfile.WriteSync(path, text, 0o600) }
		second = func(path string, text []byte) error { return atomicfile.Write(path, text, 0o600) }
	}
	if err := first(paths[0], line); err != nil {
		return err
	}
	_ = second(paths[1], line) // it only replaces damaged lines of the first copy
	return nil
}

// replayJournal applies the amendments of the index that was read. If one is missing in both copies
// although a later one exists, the objects of its source are no longer known.
func (s *Store) replayJournal() error {
	found := map[int]amendment{}
	last := 0
	for _, path := range s.journalPaths() {
		text, _ := readText(path) // there is none after a Commit
		for raw := range bytes.Lines(text) {
			if a, ok := parseJournalLine(raw); ok && a.Base == s.base && s.index.Sources[a.Source] != nil {
				found[a.Number] = a
				last = max(last, a.Number)
			}
		}
	}

	for _, number := range slices.Sorted(maps.Keys(found)) {
		s.index.Sources[found[number].Source].amend(found[number].Files)
	}
	s.amendments = last
	if last > 0 {
		s.base = "" // a copy may end with a part of a line
	}

	if len(found) == last {
		return nil
	}
	s.index.Sources[found[last].Source].Unknown = time.Now().UTC().Round(0)
	return errors.New("a line is damaged in both copies of " + journalName)
}

// parseJournalLine returns false for a damaged line.
func parseJournalLine(raw []byte) (a amendment, ok bool) {
	var line journalLine
	if json.Unmarshal(raw, &line) != nil || Sum(line.Amendment) != line.Sum {
		return a, false
	}
	err := json.Unmarshal(line.Amendment, &a)
	return a, err == nil
}
