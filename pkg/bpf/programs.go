package bpf

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"
)

// Program is a loaded program.
type Program interface {
	ID() uint32
	Handle() *ebpf.Program
}

// SetPrograms fills the first slots of a program array and empties the others. It reports whether they differed.
// name is that of the array, for errors.
func SetPrograms(array *ebpf.Map, name string, programs []Program) (changed bool, _ error) {
	for slot := range array.MaxEntries() {
		var held, wanted uint32
		if int(slot) < len(programs) {
			wanted = programs[slot].ID()
		}

		err := array.Lookup(slot, &held)
		switch {
		case err != nil && !errors.Is(err, ebpf.ErrKeyNotExist):
		case held == wanted:
			continue
		case wanted == 0:
			err = array.Delete(slot)
		default:
			err = array.Put(slot, programs[slot].Handle())
		}
		if err != nil {
			return changed, fmt.Errorf("write %s: %w", name, err)
		}
		changed = true
	}
	return changed, nil
}
