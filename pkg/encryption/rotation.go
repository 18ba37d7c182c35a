package encryption

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/weirnet/weir/pkg/types"
)

// linger is the time for the packets that are still on their way to a former key.
const linger = time.Second

// rotation is the progress of a node that has two keys. It starts again with the agent.
type rotation struct {
	began   time.Time
	expires time.Time // when the nodes that are away are cut off
	moved   time.Time // since when no node has used the former key; zero: some do
	waiting []string  // the nodes that this one still reaches by it, or else those that may still use it
	stuck   []string  // those of them that have the new key, and answer only by the former one
}

// advance reports whether the former key may be retired. announced says that the store answers and
// has the new key; before that, no node counts as away.
func (r *rotation) advance(s snapshot, paths []path, announced bool) bool {
	former, newest := s.keys[0].generation, s.keys.newest()
	r.waiting, r.stuck = nil, nil
	var unmoved []string // they may only wait for a third node
	for _, p := range paths {
		if p.generation == former {
			r.waiting = append(r.waiting, p.Name)
		} else if p.record.Mode.On() && p.record.has(former) && p.record.Moved < newest {
			unmoved = append(unmoved, p.Name)
		}
		if p.generation == former && p.state == types.PathEncrypted && p.record.has(newest) {
			r.stuck = append(r.stuck, p.Name)
		}
	}
	if len(r.waiting) == 0 {
		r.waiting = unmoved
	}

	// A node that was stuck a moment ago may not have moved its own route yet.
	if r.began.IsZero() || !announced || len(r.stuck) > 0 {
		r.began = cmp.Or(r.began, s.now)
		r.expires = s.now.Add(s.Grace)
	}

	if len(r.waiting) > 0 {
		r.moved = time.Time{}
		return s.now.After(r.expires)
	}
	if r.moved.IsZero() {
		r.moved = s.now
	}
	return s.now.Sub(r.moved) >= linger
}

// oldestInUse returns the field Moved of this node's record.
func oldestInUse(keys keyring, paths []path) generation {
	oldest := keys.newest()
	for _, p := range paths {
		if p.generation != 0 {
			oldest = min(oldest, p.generation)
		}
	}
	return oldest
}

// ErrNotNow is wrapped by the errors of Rotate that need no repair of this node.
var ErrNotNow = errors.New("no rotation can begin")

// Rotate gives this node a key of the next generation, which all other nodes follow. It does not wait for them.
func (m *Manager) Rotate() (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	_, storeErr := m.store.view()
	switch next := m.keys.newest() + 1; {
	case !m.Mode.On():
		return 0, fmt.Errorf("%w: encryption is off on this node", ErrNotNow)
	case storeErr != nil:
		return 0, fmt.Errorf("%w: %w", ErrNotNow, storeErr)
	case len(m.keys) == 0:
		return 0, fmt.Errorf("%w: this node has no key yet", ErrNotNow)
	case m.keys.rotating():
		return 0, fmt.Errorf("%w: that to generation %d has not ended", ErrNotNow, m.keys.newest())
	case next > maxGeneration:
		return 0, fmt.Errorf("%w: a node has published the last generation, %d", ErrNotNow, maxGeneration)
	default:
		return int(next), m.addKey(next)
	}
}

func (m *Manager) addKey(g generation) error {
	keys, err := m.keys.with(g)
	if err != nil {
		return err
	}
	return m.setKeys(keys, "Made a WireGuard key", keys[len(keys)-1])
}

func (m *Manager) retireFormerKey() error {
	return m.setKeys(m.keys[1:], "Retired a WireGuard key", m.keys[0])
}

func (m *Manager) setKeys(keys keyring, event string, changed privateKey) error {
	if err := keys.save(m.Settings); err != nil {
		return err
	}
	m.keys = keys
	m.rotation = rotation{}
	m.applied = nil
	m.log.Info(event, "generation", changed.generation, "publicKey", changed.key.Public().String())
	m.wake()
	return nil
}
