package dropin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

const (
	dropInName = "90-weir.conf"
	copyName   = "00-00-weir.conflist"
	// reloadName exists during a change. Its removal makes containerd reload, which watches only the top folder.
	reloadName = ".weir-reload"
)

type file struct{ path, text string }

// exists reports whether the file is on the disk with the wanted JSON. It ignores spaces and the order of keys, which the
// installers of other plugins change.
func (f file) exists() bool {
	var have, want any
	text, err := os.ReadFile(f.path)
	err = errors.Join(err, json.Unmarshal(text, &have), json.Unmarshal([]byte(f.text), &want))
	return err == nil && reflect.DeepEqual(have, want)
}

// install writes the file before it removes a former one, so that no pod starts without either.
func (f file) install(dir string) error {
	if !f.exists() {
		if err := os.MkdirAll(filepath.Dir(f.path), 0o755); err != nil {
			return err
		}
		if err := atomicfile.WriteSync(f.path, []byte(f.text), 0o600); err != nil {
			return err
		}
	}
	return pruneAndReload(dir, f.path)
}

// files returns the paths of Weir's files below the runtime's folder, also those of a killed writer.
func files(dir string) (paths []string) {
	for _, pattern := range []string{"*/" + dropInName, copyName, reloadName} {
		for _, suffix := range []string{"", atomicfile.TempSuffix} {
			names, _ := fs.Glob(os.DirFS(dir), pattern+suffix) // the patterns are valid
			for _, name := range names {
				paths = append(paths, filepath.Join(dir, name))
			}
		}
	}
	return paths
}

// removeFiles takes Weir out of the network. It may be repeated.
func removeFiles(dir string) error {
	if len(files(dir)) == 0 {
		return nil
	}
	if err := pruneAndReload(dir, ""); err != nil {
		return fmt.Errorf("remove the CNI configuration: %w", err)
	}
	return nil
}

// pruneAndReload removes Weir's files but one, and the folders that this leaves empty.
func pruneAndReload(dir, keep string) error {
	reload := filepath.Join(dir, reloadName)
	if err := atomicfile.Write(reload, nil, 0o600); err != nil {
		return err
	}

	var errs []error
	for _, path := range files(dir) {
		if path == keep || path == reload {
			continue
		}
		errs = append(errs, os.Remove(path))
		if parent := filepath.Dir(path); parent != filepath.Clean(dir) {
			_ = unix.Rmdir(parent) // it stays if it has the drop-ins of others
		}
	}
	return errors.Join(append(errs, os.Remove(reload))...)
}
