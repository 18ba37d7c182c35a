package repository

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// SetsFileName is the name of the table of L7 sets inside Config.StateDir.
const SetsFileName = "l7sets.json"

const setsVersion = 1

// setsFile is the form of l7sets.json.
type setsFile struct {
	Version int                           `json:"version"`
	Last    types.L7SetID                 `json:"last"` // the number that was given last
	Sets    map[types.L7SetID]types.L7Set `json:"sets"`
}

// setTable numbers L7 sets by their content. It gives numbers in a circle, so that a
// released one stays unused for as long as possible.
type setTable struct {
	path string // empty: the table is not stored

	mu sync.Mutex
	setsFile
	byKey map[string]types.L7SetID
	idle  map[types.L7SetID]bool // unused at the last prune, and not asked for since
	busy  map[types.L7SetID]bool // in the kernel, with a content that may be lost
	dirty bool                   // the file is out of date
}

func openSets(dir string, busy func() map[types.L7SetID]bool) (*setTable, *atomicfile.Damage) {
	t := &setTable{setsFile: setsFile{Version: setsVersion, Sets: map[types.L7SetID]types.L7Set{}}, byKey: map[string]types.L7SetID{}}
	if dir == "" {
		return t, nil
	}
	t.path = filepath.Join(dir, SetsFileName)
	damage := atomicfile.Load(t.path, t.read)
	if t.Last == 0 && busy != nil {
		t.busy = busy()
	}
	return t, damage
}

func (t *setTable) read(text []byte) error {
	var f setsFile
	if err := json.Unmarshal(text, &f); err != nil {
		return err
	}
	if f.Version == 0 && atomicfile.Unversioned(text, "sets") {
		f.Version = 1
	}
	if f.Version != setsVersion {
		return fmt.Errorf("the file has version %d, but this agent supports only %d; start the release that wrote it", f.Version, setsVersion)
	}
	byKey := map[string]types.L7SetID{}
	for id, s := range f.Sets {
		if id == 0 || id > types.MaxL7Set {
			return fmt.Errorf("%d is not the number of a set", id)
		}
		byKey[s.Key()] = id
	}
	maps.Copy(t.Sets, f.Sets)
	t.Last, t.byKey = f.Last, byKey
	return nil
}

// number returns the number of a set; 0 if it is new and no number is free.
func (t *setTable) number(s types.L7Set) types.L7SetID {
	key := s.Key()
	t.mu.Lock()
	defer t.mu.Unlock()
	if id, ok := t.byKey[key]; ok {
		delete(t.idle, id)
		return id
	}
	for range types.MaxL7Set {
		t.Last = t.Last%types.MaxL7Set + 1
		if _, taken := t.Sets[t.Last]; !taken && !t.busy[t.Last] {
			t.Sets[t.Last], t.byKey[key], t.dirty = s, t.Last, true
			return t.Last
		}
	}
	return 0
}

func (t *setTable) flush() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.dirty || t.path == "" {
		return nil
	}
	text, err := json.Marshal(t.setsFile)
	if err == nil {
		err = atomicfile.WriteSync(t.path, text, 0o600)
	}
	if errors.Is(err, syscall.ENOSPC) && discard(t.path) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("storing the numbers of L7 sets: %w; free space on the disk of the state directory; the agent tries again", err)
	}
	t.dirty = false
	return nil
}

// mapState makes the map state of an answer, and stores the numbers of its L7 sets.
func (r *Repository) mapState(a answer, x *policy.Index) (policy.MapState, error) {
	if !a.policy.HasL7() {
		return a.at(x)
	}
	var full error
	a.policy = a.policy.WithSets(func(s types.L7Set) types.L7SetID {
		id := r.sets.number(s)
		if id == 0 {
			ref, _ := r.Rule(s.Rules[0].ID)
			full = fmt.Errorf("%s needs a new L7 set, but all %d are in use; write fewer HTTP and DNS rules that overlap", ref, types.MaxL7Set)
		}
		return id
	})
	state, err := a.at(x)
	if err = cmp.Or(err, full); err != nil {
		return nil, err
	}
	return state, r.sets.flush()
}

// L7Sets returns all sets that have a number, also those of earlier processes. A set is
// among them before Resolve returns a line with it. The sets must not be changed.
func (r *Repository) L7Sets() map[types.L7SetID]types.L7Set {
	r.sets.mu.Lock()
	defer r.sets.mu.Unlock()
	return maps.Clone(r.sets.Sets)
}

// PruneL7Sets releases the sets that were unused at this call and at the one before. inUse
// holds the sets of the kernel's slots and flows. The calls must lie further apart than a
// build takes from Resolve to the kernel.
func (r *Repository) PruneL7Sets(inUse map[types.L7SetID]bool) {
	r.sets.prune(inUse, r.cachedSets())
	if err := r.sets.flush(); err != nil {
		r.log.Warn("Released L7 sets stay in their file", "error", err)
	}
}

func (t *setTable) prune(inUse, cached map[types.L7SetID]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	idle := map[types.L7SetID]bool{}
	for id, s := range t.Sets {
		switch {
		case inUse[id] || cached[id]:
		case t.idle[id]:
			delete(t.Sets, id)
			delete(t.byKey, s.Key())
			t.dirty = true
		default:
			idle[id] = true
		}
	}
	t.idle = idle
}

// cachedSets returns the sets in the map states that Resolve may return again.
func (r *Repository) cachedSets() map[types.L7SetID]bool {
	var states []policy.MapState
	r.mu.Lock()
	for _, need := range r.needs {
		for _, a := range need.answers {
			if need.policies == r.current.Load().policies && a.policy.HasL7() {
				states = append(states, a.state)
			}
		}
	}
	r.mu.Unlock()
	out := map[types.L7SetID]bool{}
	for _, state := range states {
		for _, e := range state {
			out[e.L7] = true
		}
	}
	return out
}
