package encryption

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	suffix    = ".json"
	scanEvery = 3 * time.Second        // a network file system announces no changes
	settle    = 100 * time.Millisecond // for a program that writes a file in place
)

// Folder is the exchange of one node.
type Folder struct{ Path, Node string }

func (f Folder) String() string { return "the folder " + f.Path }

// Publish implements Exchange.
func (f Folder) Publish(_ context.Context, record string) error {
	return atomicfile.WriteSync(filepath.Join(f.Path, url.PathEscape(f.Node)+suffix), []byte(record+"\n"), 0o644)
}

// Watch implements Exchange. It makes the folder.
func (f Folder) Watch(ctx context.Context, report func(map[string]string, error)) {
	watcher, unwatched := fsnotify.NewWatcher()
	var events <-chan fsnotify.Event
	var overflows <-chan error
	if unwatched == nil {
		defer func() { _ = watcher.Close() }()
		events, overflows = watcher.Events, watcher.Errors
	}

	var last map[string]string
	for {
		err := os.MkdirAll(f.Path, 0o755)
		if unwatched == nil {
			_ = watcher.Add(f.Path) // the regular scan does not need it
		}

		var records map[string]string
		if err == nil {
			records, err = f.read()
		}
		if last == nil || records == nil || !maps.Equal(last, records) {
			report(records, err)
		}
		last = records

		if !awaitChange(ctx, events, overflows) {
			return
		}
	}
}

// awaitChange returns after a burst of events, or when a scan is due. It reports whether ctx is alive.
func awaitChange(ctx context.Context, events <-chan fsnotify.Event, overflows <-chan error) bool {
	var settled <-chan time.Time
	for scan := wait.Beat(scanEvery); ; {
		select {
		case <-ctx.Done():
			return false
		case <-scan:
			return true
		case <-settled:
			return true
		case <-events:
		case <-overflows: //nolint:errcheck // the scan finds what was missed
		}
		settled = time.After(settle)
	}
}

func (f Folder) read() (map[string]string, error) {
	files, err := os.ReadDir(f.Path)
	if err != nil {
		return nil, err
	}

	records := map[string]string{}
	for _, file := range files {
		name, isRecord := strings.CutSuffix(file.Name(), suffix)
		node, err := url.PathUnescape(name)
		if !isRecord || err != nil {
			continue
		}
		if text, err := readRecord(filepath.Join(f.Path, file.Name())); !errors.Is(err, fs.ErrNotExist) {
			records[node] = text
		}
	}
	return records, nil
}

// readRecord reads at most one byte more than a record may have.
func readRecord(path string) (string, error) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // a pipe would block
		return "", err
	}

	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(file, MaxRecordBytes+1))
	record := strings.TrimSpace(strings.TrimPrefix(string(text), "\ufeff"))
	return record, errors.Join(err, file.Close())
}
