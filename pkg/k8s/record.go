package k8s

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
)

// Dir is the folder of this package in the agent's data directory.
const Dir = "api-server"

const recordFile = "store.json"

// record lets the next agent notice a replaced store, and hold the same policies.
type record struct {
	UID     string                 `json:"uid"`             // of the namespace kube-system
	Version string                 `json:"resourceVersion"` // of the last probe
	Kinds   map[string]*kindRecord `json:"kinds"`
}

type kindRecord struct {
	Version  string               `json:"resourceVersion,omitempty"` // the newest that was seen
	Replaced bool                 `json:"replaced,omitempty"`        // the next list is from another store
	Missing  map[string]time.Time `json:"missing,omitempty"`         // held objects that the server lacks, with their deadlines
}

// StoredRecord returns the text of the record on the disk. Each agent that lists the policies changes it.
// A write that is due comes first, because it would make void a snapshot that was saved with the former text.
func (m *Mirror) StoredRecord() string {
	if len(m.unstored) > 0 {
		_ = m.storeRecord() // storeRecords repeats it, and reports a failure
	}

	m.storing.Lock() // waits for a write that storeRecords has already begun
	defer m.storing.Unlock()
	text, _ := os.ReadFile(filepath.Join(m.cfg.DataDir, Dir, recordFile)) // New has reported damage
	return string(text)
}

// recordPause follows each write of the record, so that many changes of policies share one.
const recordPause = time.Second

// storeRecords writes the record after changes of policies, until ctx ends.
func (m *Mirror) storeRecords(ctx context.Context) {
	for ctx.Err() == nil || len(m.unstored) > 0 {
		select {
		case <-ctx.Done():
			continue
		case <-m.unstored:
		}
		if err := m.storeRecord(); err != nil {
			m.cfg.Logger.Warn("The identity of the API server's store cannot be written; trying again", "error", err)
			if wait.Sleep(ctx, oneTimeout) {
				wait.Signal(m.unstored)
			}
		}
		wait.Sleep(ctx, recordPause)
	}
}

func (m *Mirror) storeRecord() error {
	m.storing.Lock()
	defer m.storing.Unlock()
	m.mu.Lock()
	text, _ := json.Marshal(m.record) // all its values can be encoded
	m.mu.Unlock()
	return save(m.cfg.DataDir, recordFile, text)
}

func save(dataDir, name string, text []byte) error {
	if err := atomicfile.DirSync(filepath.Join(dataDir, Dir), 0o700); err != nil {
		return err
	}
	return atomicfile.WriteSync(filepath.Join(dataDir, Dir, name), text, 0o600)
}

// load reads a JSON file. It returns the zero value if the file is missing or damaged.
func load[T any](dataDir, name string, log *slog.Logger) T {
	var v, zero T
	if damage := atomicfile.Load(filepath.Join(dataDir, Dir, name), func(text []byte) error { return json.Unmarshal(text, &v) }); damage != nil {
		log.Warn("A state file is damaged", "error", damage)
		return zero
	}
	return v
}
