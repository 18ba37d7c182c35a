package endpoint

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// maxKept is the number of pods whose settings are kept; the oldest settings are dropped
// first.
const maxKept = 4096

// SettingsBook stores the settings of pods on disk, so that they outlive a reboot: a pod
// that starts again with the same UID has its settings from the first packet. Safe for
// concurrent use.
type SettingsBook struct {
	path string

	mu   sync.Mutex
	pods map[string]keptSettings // by namespace/name
}

// keptSettings is one pod in the file.
type keptSettings struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	UID       string `json:"uid,omitempty"`
	Settings
	Since time.Time `json:"since"`
}

type settingsFile struct {
	Version int            `json:"version"`
	Pods    []keptSettings `json:"pods"`
}

// SettingsDir holds the settings of pods, below the data directory.
const SettingsDir = "settings"

// OpenSettings reads the book from a directory. A book that cannot be used is set aside;
// the records of this boot then fill a new one.
func OpenSettings(dir string) (*SettingsBook, *atomicfile.Damage, error) {
	b := &SettingsBook{path: filepath.Join(dir, "endpoints.json"), pods: map[string]keptSettings{}}
	if err := atomicfile.DirSync(dir, 0o750); err != nil {
		return nil, nil, fmt.Errorf("directory of settings: %w", err)
	}
	damage := atomicfile.Load(b.path, func(text []byte) error {
		var f settingsFile
		if err := json.Unmarshal(text, &f); err != nil {
			return err
		}
		if f.Version < 1 && !atomicfile.Unversioned(text, "pods") {
			return errors.New("the file has no version")
		}
		for _, k := range f.Pods {
			b.pods[k.Namespace+"/"+k.Name] = k
		}
		return nil
	})
	return b, damage, nil
}

// Of returns the settings of a pod; false if there are none.
func (b *SettingsBook) Of(p Pod) (Settings, bool) {
	if b == nil {
		return Settings{}, false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	k, ok := b.pods[p.String()]
	if !ok || !p.Known() || k.UID != p.UID {
		return Settings{}, false
	}
	return k.Settings, true
}

// Keep stores the settings of a pod. Default settings, and those of a pod without a name,
// are not stored. After an error the file is unchanged.
func (b *SettingsBook) Keep(p Pod, s Settings) error {
	if b == nil || !p.Known() {
		return nil
	}
	if old, ok := b.Of(p); ok && old == s || !ok && s == (Settings{}) {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	before, had := b.pods[p.String()]
	b.pods[p.String()] = keptSettings{p.Namespace, p.Name, p.UID, s, time.Now().UTC()}
	if s == (Settings{}) {
		delete(b.pods, p.String())
	}
	if err := b.write(); err != nil {
		if delete(b.pods, p.String()); had {
			b.pods[p.String()] = before
		}
		return fmt.Errorf("keeping the settings of pod %s: %w; check the data directory", p, err)
	}
	return nil
}

// write replaces the file. b.mu is held.
func (b *SettingsBook) write() error {
	f := settingsFile{Version: 1, Pods: make([]keptSettings, 0, len(b.pods))}
	for _, k := range b.pods {
		f.Pods = append(f.Pods, k)
	}
	slices.SortFunc(f.Pods, func(x, y keptSettings) int {
		return cmp.Or(y.Since.Compare(x.Since), cmp.Compare(x.Namespace+"/"+x.Name, y.Namespace+"/"+y.Name))
	})
	for len(f.Pods) > maxKept {
		last := f.Pods[len(f.Pods)-1]
		delete(b.pods, last.Namespace+"/"+last.Name)
		f.Pods = f.Pods[:len(f.Pods)-1]
	}
	text, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.WriteSync(b.path, append(text, '\n'), 0o600)
}
