package lastgood

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// Index lists the objects that are in force, without their text.
type Index struct {
	Generation uint64 `json:"generation"` // grows with every Commit
	// Boot is the boot of the node in which the index was written. Device numbers from
	// another boot mean nothing.
	Boot    string             `json:"boot,omitempty"`
	Sources map[string]*Source `json:"sources,omitempty"` // by folder
	API     map[string]*File   `json:"api,omitempty"`     // policies put through the API, by their id
	// Shared lists the objects that several files hold, each with the file that counts.
	Shared map[string]string `json:"shared,omitempty"`
	// Keys are the filtered label keys that the policies name, sorted. All identities had
	// them when the index was written.
	Keys []string `json:"keys,omitempty"`

	sum string // on disk; empty: it was neither read nor written
}

// Source is a folder.
type Source struct {
	Dirs  map[string]Identity `json:"dirs,omitempty"` // the folder and those below it that files were read from
	Files map[string]*File    `json:"files,omitempty"`
	// Flat means that the source was taken over from an agent that did not read
	// subfolders. They do not count until somebody accepts the source.
	Flat bool `json:"flat,omitempty"`
	// Unknown is the time at which the index was lost, so that the objects in force are
	// not known since then; zero: they are known.
	Unknown time.Time `json:"unknown,omitzero"`
}

// Identity distinguishes a folder from another one with the same name.
type Identity struct {
	Device uint64 `json:"device"`
	Inode  uint64 `json:"inode"`
}

// File lists the versions of a file from which objects are in force.
type File struct {
	// Versions starts with the last good version; after it come earlier ones from which
	// objects are kept.
	Versions []Version `json:"versions"`
}

// Version is one text of a file.
type Version struct {
	Name    string    `json:"name"` // of the text in the store
	Sum     string    `json:"sha256"`
	Good    time.Time `json:"good"`           // since when it has been in force
	Only    []string  `json:"only,omitempty"` // the objects that are in force; nil: all
	Objects int       `json:"objects"`        // how many the text holds
	// Policies are the policies among the objects in force.
	Policies []Policy `json:"policies,omitempty"`
	// Gateways are the egress policies. They are not among Policies, because a release that cannot
	// read them would take them for lost, and refuse their pods.
	Gateways []Policy `json:"gateways,omitempty"`
	// Namespaces are the names of the Namespace objects.
	Namespaces []string `json:"namespaces,omitempty"`
	// Named means that the text holds objects to which policies refer: groups, services,
	// nodes.
	Named bool `json:"named,omitempty"`
}

// Policy holds what must be known of a policy object if its text is lost.
type Policy struct {
	ID string `json:"id"` // kind/namespace/name
	// Subjects are the selectors of the pods to which it applies; without any, it may
	// apply to all pods.
	Subjects [][]labels.Requirement `json:"subjects,omitempty"`
}

// indexFile is the form of an index on disk.
type indexFile struct {
	Version int             `json:"version"`
	Sum     string          `json:"sha256"` // of Index
	Index   json.RawMessage `json:"index"`
}

const indexVersion = 1

// Sum returns the checksum of a text, which identifies a version.
func Sum(b []byte) string {
	s := sha256.Sum256(b)
	return hex.EncodeToString(s[:])
}

// encode is the index as it is written.
func (x *Index) encode() ([]byte, error) {
	inner, err := json.Marshal(x)
	if err != nil {
		return nil, err
	}
	// The index replaces a null afterwards, because package json would parse it again, which
	// takes longer than to encode it.
	x.sum = Sum(inner)
	outer, err := json.Marshal(indexFile{Version: indexVersion, Sum: x.sum})
	return bytes.Replace(outer, []byte("null"), inner, 1), err
}

// readIndex reads one copy. Fields that this version does not know are passed over.
func readIndex(path string) (*Index, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	f := indexFile{Version: 1} // if the file names none
	if err := json.Unmarshal(text, &f); err != nil {
		return nil, err
	}
	if f.Version < 1 || Sum(f.Index) != f.Sum {
		return nil, errors.New("its checksum does not fit its content")
	}
	x := &Index{sum: f.Sum}
	if err := json.Unmarshal(f.Index, x); err != nil {
		return nil, err
	}
	return x, nil
}

// openIndex returns the newest undamaged copy; nil if there is none. Copies that cannot
// be read are set aside and returned in damaged.
func openIndex(paths []string) (newest *Index, damaged []error) {
	for _, path := range paths {
		x, err := readIndex(path)
		switch {
		case err == nil:
			if newest == nil || x.Generation > newest.Generation {
				newest = x
			}
		case errors.Is(err, fs.ErrNotExist):
		default:
			err = fmt.Errorf("%s: %w", path, err)
			if _, failed := atomicfile.SetAside(path); failed != nil {
				err = errors.Join(err, failed)
			}
			damaged = append(damaged, err)
		}
	}
	return newest, damaged
}

// writeIndex writes all copies. The index counts once the first copy is on disk. The
// others only replace a damaged first copy, so they are written without fsync.
func writeIndex(paths []string, x *Index) error {
	text, err := x.encode()
	if err != nil {
		return err
	}
	for i, path := range paths {
		write := atomicfile.Write
		if i == 0 {
			write = atomicfile.WriteSync
		}
		if err := write(path, text, 0o600); err != nil && i == 0 {
			return fmt.Errorf("writing the index of objects in force: %w", err)
		}
	}
	return nil
}

const markSuffix = ".changing"

// mark makes an empty file. If the mark is lost, a sound copy may be set aside, which does no harm.
func mark(path string) { _ = os.WriteFile(path, nil, 0o600) }

// sweep removes the texts in a directory that are not in named.
func sweep(dir string, named map[string]bool) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return // it is tried again after the next change
	}
	for _, e := range entries {
		ext := filepath.Ext(e.Name())
		if !e.IsDir() && !named[strings.TrimSuffix(e.Name(), markSuffix)] && (ext == ".yaml" || ext == markSuffix || ext == atomicfile.TempSuffix) {
			os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}
