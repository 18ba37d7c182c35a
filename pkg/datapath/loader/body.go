package loader

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/fault"
)

const (
	recordVersion = 1
	newSuffix     = "-new"  // pins of a load that is not finished
	oldSuffix     = "-old-" // pins that a newer load of the same hash replaced
	mapPrefix     = "weir_" // maps that the agent owns
	callsPin      = "calls" // the program array; every other pin is a body
)

// shapeSlot makes sure that a shape is loaded once.
type shapeSlot struct {
	mu     sync.Mutex
	loaded *loadedShape // nil until it is
}

// loadedShape holds the bodies of an object and what they were made from.
type loadedShape struct {
	calls  *ebpf.Map       // filled program array; nil if the kind has no entry programs
	bodies []*ebpf.Program // by slot
	record shapeRecord
	kind   Kind

	successor *loadedShape // whose bodies are in calls after Supersede
}

// hasSlot reports whether the body of a hook belongs into the program array.
func (s *loadedShape) hasSlot(slot int) bool {
	return s.calls != nil && slot < int(s.calls.MaxEntries())
}

func (s *loadedShape) close() error {
	errs := []error{s.calls.Close()}
	for _, b := range s.bodies {
		errs = append(errs, b.Close())
	}
	return errors.Join(errs...)
}

// shapeRecord proves after a restart that pinned bodies are those of this hash.
type shapeRecord struct {
	Version int               `json:"version"`
	Hash    string            `json:"hash"`
	BootID  string            `json:"boot-id"`
	Calls   uint32            `json:"calls-map-id"`
	Bodies  []uint32          `json:"body-program-ids"` // by slot
	Maps    map[string]uint32 `json:"map-ids"`          // the agent's maps that the bodies use
}

func (s *shapeSlot) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.loaded == nil {
		return nil
	}
	loaded := s.loaded
	s.loaded = nil
	return loaded.close()
}

// loadShape returns the loaded bodies of an object, from this process, from the
// pins of a former one, or newly loaded. Then it drops their instructions, which are
// a third of a small agent's heap.
func (l *Loader) loadShape(ctx context.Context, shape Shape, o *object) (*loadedShape, error) {
	hash := l.pinName(o.hash)
	l.mu.Lock()
	slot := l.shapes[hash]
	if slot == nil {
		slot = &shapeSlot{}
		l.shapes[hash] = slot
	}
	l.mu.Unlock()

	slot.mu.Lock()
	defer slot.mu.Unlock()
	if slot.loaded != nil {
		return slot.loaded, nil
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("load shape %s: %w", shape, err)
	}
	if o.bodies.plain == nil {
		return nil, fmt.Errorf("load shape %s: the loader is closed", shape)
	}
	l.pins.Lock()
	defer l.pins.Unlock()
	if err := l.writeUDPIdle(o.bodies.plain); err != nil {
		return nil, fmt.Errorf("load shape %s: %w", shape, err)
	}
	loaded, err := l.reopenShape(hash, shape.kind())
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			l.cfg.Logger.Info("Pinned bodies cannot be reused, loading new ones", "shape", shape, "hash", hash, "reason", err)
		}
		if loaded, err = l.newShape(hash, shape.kind(), o.bodies.copy()); err != nil {
			return nil, fmt.Errorf("load the bodies of shape %s: %w", shape, err)
		}
	}
	slot.loaded, *o.bodies = loaded, part{}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loaded = append(l.loaded, loaded)
	return loaded, nil
}

// reopenShape returns the pinned bodies of hash if the record says that they
// are what a load would give now.
func (l *Loader) reopenShape(hash string, kind Kind) (*loadedShape, error) {
	r := shapeRecord{}
	damage := atomicfile.Load(l.recordFile(hash), func(data []byte) error {
		if err := json.Unmarshal(data, &r); err != nil {
			return err
		}
		if r.Version == 0 && atomicfile.Unversioned(data, "hash") {
			r.Version = 1
		}
		if r.Version < 1 {
			return errors.New("it has no version")
		}
		return nil
	})
	switch {
	case damage != nil:
		return nil, damage
	case r.Version == 0:
		return nil, fs.ErrNotExist
	}
	boot, err := bpf.BootID()
	if err != nil {
		return nil, err
	}
	if r.Version != recordVersion || r.Hash != hash || r.BootID != boot || len(r.Bodies) != len(kind.Hooks) {
		return nil, errors.New("the record is of another version, hash or boot")
	}
	for name, id := range r.Maps {
		if l.shared(name).id != id {
			return nil, fmt.Errorf("map %s is another one now", name)
		}
	}
	loaded := &loadedShape{kind: kind, record: r}
	if err := loaded.open(l.cfg.Root.Shape(hash), kind); err != nil {
		loaded.close()
		return nil, err
	}
	return loaded, nil
}

// open opens the pins in dir and compares them with the record.
func (s *loadedShape) open(dir string, kind Kind) (err error) {
	if kind.hasEntries() {
		if s.calls, err = ebpf.LoadPinnedMap(filepath.Join(dir, callsPin), nil); err != nil {
			return err
		}
		if id, err := mapID(s.calls); err != nil || id != s.record.Calls {
			return errors.New("the pinned array is not the recorded one")
		}
	}
	for slot, hook := range kind.Hooks {
		want, held := s.record.Bodies[slot], uint32(0)
		if s.hasSlot(slot) && (s.calls.Lookup(uint32(slot), &held) != nil || held != want) {
			return fmt.Errorf("slot %d of the pinned array does not hold the recorded program", slot)
		}
		p, err := ebpf.LoadPinnedProgram(filepath.Join(dir, hook.Name), nil)
		if err != nil {
			return err
		}
		s.bodies = append(s.bodies, p)
		if id, err := programID(p); err != nil || id != want {
			return fmt.Errorf("the pinned program %s is not the recorded one", hook.Name)
		}
	}
	return nil
}

// newShape loads the bodies, fills a fresh array and pins all of them. The pins
// get their final place last, after the record is written.
func (l *Loader) newShape(hash string, kind Kind, bodies part) (*loadedShape, error) {
	maps, ids, err := l.sharedMaps(bodies)
	if err != nil {
		return nil, err
	}
	coll, err := l.loadCollection(bodies, maps, filepath.Join(l.shapeState(hash), "verifier.log"))
	if err != nil {
		return nil, err
	}
	defer coll.Close()
	loaded := &loadedShape{kind: kind, record: shapeRecord{Version: recordVersion, Hash: hash, Maps: ids}}
	if err := loaded.fill(coll, kind); err != nil {
		return nil, errors.Join(err, loaded.close())
	}
	if err := l.pinShape(kind, loaded); err != nil {
		return nil, errors.Join(err, loaded.close())
	}
	return loaded, nil
}

// fill takes array and bodies out of coll, puts the bodies into their slots and
// notes all ids in the record.
func (s *loadedShape) fill(coll *ebpf.Collection, kind Kind) (err error) {
	if s.record.BootID, err = bpf.BootID(); err != nil {
		return err
	}
	if kind.hasEntries() {
		s.calls = coll.DetachMap(callsMap)
		if s.record.Calls, err = mapID(s.calls); err != nil {
			return err
		}
	}
	for slot, hook := range kind.Hooks {
		body := coll.DetachProgram(hook.Body)
		s.bodies = append(s.bodies, body)
		id, err := programID(body)
		if err != nil {
			return err
		}
		s.record.Bodies = append(s.record.Bodies, id)
		if !s.hasSlot(slot) {
			continue
		}
		if err := s.calls.Put(uint32(slot), body); err != nil {
			return fmt.Errorf("put %s into slot %d of the program array: %w", hook.Body, slot, err)
		}
	}
	return nil
}

// sharedMaps returns the agent's maps that p needs and their ids, and gives
// their room to p, since limits are configuration.
func (l *Loader) sharedMaps(p part) (map[string]*ebpf.Map, map[string]uint32, error) {
	maps, ids := map[string]*ebpf.Map{}, map[string]uint32{}
	for name := range p.plain.Maps {
		if name == callsMap || !strings.HasPrefix(name, mapPrefix) {
			continue
		}
		shared := l.shared(name)
		if shared.Map == nil {
			return nil, nil, fmt.Errorf("the object needs map %s, which was not opened: agent and BPF sources are of different versions", name)
		}
		p.plain.Maps[name].MaxEntries = shared.MaxEntries()
		maps[name], ids[name] = shared.Map, shared.id
	}
	return maps, ids, nil
}

func (l *Loader) pinShape(kind Kind, s *loadedShape) error {
	final := l.cfg.Root.Shape(s.record.Hash)
	dir := final + newSuffix
	if err := removePins(dir); err != nil { // of a process that was killed
		return err
	}
	if err := l.cfg.Root.MkdirAll(dir); err != nil {
		return err
	}
	var err error
	if s.calls != nil {
		err = s.calls.Pin(filepath.Join(dir, callsPin))
	}
	for slot, hook := range kind.Hooks {
		err = errors.Join(err, s.bodies[slot].Pin(filepath.Join(dir, hook.Name)))
	}
	if err == nil {
		err = setAside(final)
	}
	if err == nil {
		err = l.writeRecord(s.record)
	}
	if err == nil {
		err = fault.Around(fault.Rename, final, func() error { return os.Rename(dir, final) })
	}
	if err != nil {
		return errors.Join(fmt.Errorf("pin the bodies at %s: %w", final, err), removePins(dir))
	}
	return nil
}

// setAside gives existing pins another name, because attached programs may
// still need them.
func setAside(dir string) error {
	for n := 1; ; n++ {
		err := os.Rename(dir, fmt.Sprintf("%s%s%d", dir, oldSuffix, n))
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
}

func (l *Loader) shapeState(hash string) string { return filepath.Join(l.cfg.StateDir, "shapes", hash) }
func (l *Loader) recordFile(hash string) string {
	return filepath.Join(l.shapeState(hash), "record.json")
}

func (l *Loader) writeRecord(r shapeRecord) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	for _, dir := range []string{filepath.Dir(l.shapeState(r.Hash)), l.shapeState(r.Hash)} {
		if err := atomicfile.Dir(dir, 0o750); err != nil {
			return err
		}
	}
	return atomicfile.Write(l.recordFile(r.Hash), append(data, '\n'), 0o640)
}

// removePins removes a directory of pins; one that is not there is fine.
func removePins(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("remove a directory of pins: %w", err)
	}
	return nil
}

func mapID(m *ebpf.Map) (uint32, error) {
	info, err := m.Info()
	if err != nil {
		return 0, fmt.Errorf("ask for the id of a map: %w", err)
	}
	id, _ := info.ID()
	return uint32(id), nil
}
