package loader

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/pkg/bpf"
)

// RemoveFastPath takes the fast path out of all pinned program arrays, so that packets take
// the full path. An older agent needs this, because the fast path relies on fields of
// weir_epconfig that such an agent does not update. No agent may run. The next agent of
// this version loads new bodies.
func RemoveFastPath(root bpf.Root) error {
	shapes, err := os.ReadDir(root.Shapes())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list the pinned shapes: %w", err)
	}
	for _, shape := range shapes {
		for slot, hook := range pod.Hooks {
			if hook.Entry != "" {
				continue
			}
			dir := root.Shape(shape.Name())
			if err := removeBody(dir, uint32(slot), hook.Name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("remove the fast path from %s: %w", dir, err)
			}
		}
	}
	return nil
}

// removeBody removes the pin of a body and then empties its slot. In the other order, an
// interruption would leave a pinned program that seems to use the array from outside.
func removeBody(dir string, slot uint32, name string) error {
	if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
		return err
	}
	calls, err := ebpf.LoadPinnedMap(filepath.Join(dir, callsPin), nil)
	if err != nil {
		return err
	}
	defer calls.Close()
	if slot >= calls.MaxEntries() { // of an older version
		return nil
	}
	if err := calls.Delete(slot); !errors.Is(err, ebpf.ErrKeyNotExist) {
		return err
	}
	return nil
}
