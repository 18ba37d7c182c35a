package owndrops

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
)

// FileName is that of the record in the data directory.
const FileName = "own-drops.json"

const saveEvery = time.Minute

type file struct {
	Version int     `json:"version"`
	Entries []Entry `json:"entries"`
}

// Load reads the entries of the last agent. Call it before the first use. It sets a damaged file aside.
func (r *Record) Load() *atomicfile.Damage {
	return atomicfile.Load(filepath.Join(r.DataDir, FileName), r.decode)
}

func (r *Record) decode(text []byte) error {
	var f file
	if err := json.Unmarshal(text, &f); err != nil {
		return err
	}
	if f.Version != 1 {
		return errors.New("it has no known version")
	}

	entries := map[Key]*Entry{}
	for _, e := range f.Entries {
		if len(e.Packets) == 0 {
			return errors.New("an entry has no packet")
		}
		entries[e.Key] = &e
	}
	r.entries = entries
	return nil
}

// Run saves the changes regularly, and once more when ctx ends.
func (r *Record) Run(ctx context.Context, log *slog.Logger) {
	for running := r.Days > 0; running; {
		running = wait.Sleep(ctx, saveEvery)
		if err := r.save(); err != nil {
			log.Warn("The audited drops were not saved, so a restart would hide them from weir check enforcement", "error", err)
		}
	}
}

func (r *Record) save() error {
	r.Entries() // expired ones leave the file too
	if !r.swapUnsaved(false) {
		return nil
	}

	text, err := json.Marshal(file{Version: 1, Entries: r.Entries()})
	if err == nil {
		err = atomicfile.WriteSync(filepath.Join(r.DataDir, FileName), text, 0o600)
	}
	if err != nil {
		r.swapUnsaved(true)
	}
	return err
}

func (r *Record) swapUnsaved(now bool) (before bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before = r.unsaved
	r.unsaved = now
	return before
}
