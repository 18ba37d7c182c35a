package healthcheck

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	fileVersion = 1
	readEvery   = 250 * time.Millisecond
)

type file struct {
	Version int    `json:"version"`
	Boot    string `json:"boot"` // the answers end with the kernel's maps
	Checks  checks `json:"checks"`
}

func bootID() string {
	id, _ := bpf.BootID() // the agent logs the failure at its start
	return id
}

// save writes the checks if they have changed. After a failure no stale answers are left.
func save(path string, all checks) error {
	if was, err := load(path); err == nil && maps.Equal(was, all) {
		return nil
	}

	text, err := json.Marshal(file{fileVersion, bootID(), all})
	if err == nil {
		err = atomicfile.Dir(filepath.Dir(path), 0o750)
	}
	if err == nil {
		err = atomicfile.Write(path, text, 0o640)
	}
	if err != nil {
		_ = os.Remove(path) // there may be none
	}
	return err
}

// load returns no checks if the file is missing or from another boot.
func load(path string) (checks, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = atomicfile.CheckVersion(path, text, fileVersion)
	}

	var f file
	if err == nil {
		err = json.Unmarshal(text, &f)
	}
	if err != nil || f.Boot != bootID() {
		return nil, err
	}
	return f.Checks, nil
}

// Follow gives the answers in the File of another process's Server, until ctx ends. While it cannot
// read the file, it leaves the ports to that Server.
func Follow(ctx context.Context, path string, log *slog.Logger) {
	var r responder
	defer r.close()

	var last error
	for again := true; again; again = wait.Sleep(ctx, readEvery) {
		all, err := load(path)
		failed := r.set(all)
		for _, port := range slices.Sorted(maps.Keys(failed)) {
			err = errors.Join(err, failed[port])
		}

		if err != nil && err.Error() != fmt.Sprint(last) {
			log.Warn("Health checks are left to the agent; see weir status, and use the agent's user and version",
				"file", path, "error", err)
		}
		last = err
	}
}
