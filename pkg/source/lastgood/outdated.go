package lastgood

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// outdatedName is a file beside the second and the third copy of the index. Only its existence counts.
const outdatedName = "sources.outdated"

// outdatedMarks returns the paths of the marks. The first one outlives a reboot.
func (s *Store) outdatedMarks() (paths []string) {
	for _, index := range s.indexes[1:] {
		paths = append(paths, filepath.Join(filepath.Dir(index), outdatedName))
	}
	return paths
}

func (s *Store) hasOutdatedMark() bool { return slices.ContainsFunc(s.outdatedMarks(), exists) }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// Outdated reports whether this agent or the last one has called MarkOutdated, and not MarkCurrent since.
func (s *Store) Outdated() bool { return s.outdated }

// MarkOutdated notes that objects come into force which the index lacks. It works on a full disk,
// because a mark has no content. It fails only if no directory takes one.
func (s *Store) MarkOutdated() error {
	s.outdated = true

	var errs []error
	for i, path := range s.outdatedMarks() {
		if exists(path) {
			continue
		}

		// If no inode is free, the copy of the index gives up its own.
		if err := atomicfile.WriteSync(path, nil, 0o600); err != nil && os.Rename(s.indexes[1+i], path) != nil {
			errs = append(errs, err)
		}
	}

	if s.hasOutdatedMark() {
		return nil
	}
	return errors.Join(errs...)
}

// MarkCurrent notes that the index has all objects in force again.
func (s *Store) MarkCurrent() {
	if !s.outdated {
		return
	}
	for _, path := range s.outdatedMarks() {
		_ = os.Remove(path) // Outdated stays true then
	}
	s.outdated = s.hasOutdatedMark()
}
