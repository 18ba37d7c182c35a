package history

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// FileName begins the names of all files of a store.
const FileName = "history.jsonl.gz"

const (
	previousName  = FileName + ".previous"
	markName      = FileName + ".incomplete"
	maxStoreBytes = 256 << 20
)

// Store is for one goroutine.
type Store struct {
	Dir string

	newer error // forbids saving
}

// Load always returns a record, which may be empty. The error describes the files that it could not use.
// read is Read, or the method Read of a table.
func (s *Store) Load(read func(io.Reader) (*Record, error)) (*Record, error) {
	var failures error
	for _, name := range []string{FileName, previousName} {
		record, err := s.load(filepath.Join(s.Dir, name), read)
		failures = errors.Join(failures, err)
		if record != nil {
			return record, failures
		}
	}
	return &Record{}, errors.Join(failures, s.newer)
}

func (s *Store) load(path string, read func(io.Reader) (*Record, error)) (record *Record, err error) {
	if s.newer != nil {
		return nil, nil
	}
	if info, err := os.Stat(path); err == nil && info.Size() > maxStoreBytes {
		_, err := atomicfile.SetAside(path)
		return nil, errors.Join(fmt.Errorf("%s is set aside, because no history has more than %d MiB", path, maxStoreBytes>>20), err)
	}

	damage := atomicfile.Load(path, func(packed []byte) error {
		text, err := gzip.NewReader(bytes.NewReader(packed))
		if err != nil {
			return err
		}
		if record, err = read(text); errors.Is(err, ErrNewer) {
			s.newer = fmt.Errorf("%s: %w", path, err)
			return nil // no damage
		}
		return err
	})
	if damage != nil {
		return nil, damage
	}
	return record, nil
}

// Save returns when the record is on the disk. After an error, Load still finds the last one.
func (s *Store) Save(record *Record) error {
	if s.newer != nil {
		return s.newer
	}

	var packed bytes.Buffer
	text, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed) // the level is valid
	if err := errors.Join(record.Write(text), text.Close()); err != nil {
		return err
	}

	path := filepath.Join(s.Dir, FileName)
	if err := os.Rename(path, filepath.Join(s.Dir, previousName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.WriteSync(path, packed.Bytes(), 0o600)
}

// Mark tells the next process that the files lack something, and do not say so. The mark is empty, so it fits on a full disk.
func (s *Store) Mark() error { return atomicfile.WriteSync(filepath.Join(s.Dir, markName), nil, 0o600) }

// Unmark takes Mark back.
func (s *Store) Unmark() error {
	if err := os.Remove(filepath.Join(s.Dir, markName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// IsMarked reports whether Mark was called, and Unmark not since.
func (s *Store) IsMarked() bool {
	_, err := os.Lstat(filepath.Join(s.Dir, markName))
	return err == nil
}
