package loader

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/pkg/bpf"
)

// Current reports whether the programs with the ids from and to are equal to those that Load
// would return for the endpoint. In doubt it returns false.
func (l *Loader) Current(e Endpoint, from, to uint32) bool {
	constants := l.constantsOf(from, pod.Hooks[0])
	return constants != 0 && constants == l.constantsOf(to, pod.Hooks[1]) && endpointOf(constantsIn(constants)) == e
}

// constantsOf returns the map of constants of an entry program. It returns 0 unless the program
// is for this hook, jumps into a loaded shape, and otherwise uses only the agent's maps. A
// program array belongs to one hash, so it also proves the version of the program.
func (l *Loader) constantsOf(program uint32, hook Hook) ebpf.MapID {
	p, err := ebpf.NewProgramFromID(ebpf.ProgramID(program))
	if err != nil {
		return 0
	}
	defer p.Close()
	info, err := p.Info()
	if err != nil || !strings.HasPrefix(info.Name, hook.Entry[:kernelName]) {
		return 0
	}
	ids, _ := info.MapIDs()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.maps {
		ids = slices.DeleteFunc(ids, func(id ebpf.MapID) bool { return uint32(id) == m.id })
	}
	for _, s := range l.loaded {
		if i := slices.Index(ids, ebpf.MapID(s.record.Calls)); i >= 0 && len(ids) == 2 {
			return ids[1-i]
		}
	}
	return 0
}

// kernelName is the number of letters that the kernel keeps of a name.
const kernelName = 15

// RepairArrays puts the right bodies back into the program arrays, and returns how many.
func (l *Loader) RepairArrays() (repaired int, err error) {
	l.arrays.Lock()
	defer l.arrays.Unlock()
	for _, s := range l.loadedShapes() {
		want := cmp.Or(s.successor, s)
		for slot := 0; slot < len(want.bodies) && s.hasSlot(slot); slot++ {
			var id uint32
			if s.calls.Lookup(uint32(slot), &id) == nil && id == want.record.Bodies[slot] {
				continue
			}
			if err := s.calls.Put(uint32(slot), want.bodies[slot]); err != nil {
				return repaired, fmt.Errorf("restore slot %d of a program array: %w", slot, err)
			}
			repaired++
		}
	}
	return repaired, nil
}

// KeepPins restores the pins of the loaded shapes. The kernel would empty an array without a
// pin when the agent ends.
func (l *Loader) KeepPins(pins *bpf.Pins) (err error) {
	for _, s := range l.loadedShapes() {
		dir := l.cfg.Root.Shape(s.record.Hash)
		if s.calls != nil {
			err = errors.Join(err, pins.KeepMap(filepath.Join(dir, callsPin), s.calls))
		}
		for slot, hook := range s.kind.Hooks {
			err = errors.Join(err, pins.KeepProgram(filepath.Join(dir, hook.Name), s.bodies[slot], programID))
		}
	}
	return err
}

// PinDirs returns the directories of these pins.
func (l *Loader) PinDirs() (dirs []string) {
	for _, s := range l.loadedShapes() {
		dirs = append(dirs, l.cfg.Root.Shape(s.record.Hash))
	}
	return dirs
}

func (l *Loader) loadedShapes() []*loadedShape {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.loaded
}
