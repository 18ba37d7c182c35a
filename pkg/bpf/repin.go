package bpf

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cilium/ebpf"
)

// Pins restores pins that were removed or replaced. It remembers the files that it has
// verified, so a check of an untouched pin is one lstat. Only one goroutine may use it.
type Pins struct {
	Restored []string // the paths that were pinned again; the caller may empty it

	verified map[string]os.FileInfo
}

// KeepMap makes path a pin of m.
func (p *Pins) KeepMap(path string, m *ebpf.Map) error {
	return keep(p, path, m, ebpf.LoadPinnedMap, func(m *ebpf.Map) (uint32, error) {
		info, err := m.Info()
		if err != nil {
			return 0, err
		}
		id, _ := info.ID()
		return uint32(id), nil
	})
}

// KeepProgram makes path a pin of program. id returns the kernel's id of a program.
func (p *Pins) KeepProgram(path string, program *ebpf.Program, id func(*ebpf.Program) (uint32, error)) error {
	return keep(p, path, program, ebpf.LoadPinnedProgram, id)
}

type pinnable[T any] interface {
	Clone() (T, error)
	Pin(string) error
	Close() error
}

func keep[T pinnable[T]](p *Pins, path string, object T, load func(string, *ebpf.LoadPinOptions) (T, error), id func(T) (uint32, error)) error {
	file, _ := os.Lstat(path) // nil is the same as no file
	if os.SameFile(file, p.verified[path]) {
		return nil
	}
	want, err := id(object)
	if err != nil {
		return fmt.Errorf("check the pin %s: %w", path, err)
	}
	if pinned, err := load(path, nil); err == nil {
		defer pinned.Close()
		if have, _ := id(pinned); have == want {
			if p.verified == nil {
				p.verified = map[string]os.FileInfo{}
			}
			p.verified[path] = file
			return nil
		}
	}
	clone, err := object.Clone() // the library would not pin the original at its former path
	if err == nil {
		defer clone.Close()
		_ = os.Remove(path) // Pin fails if something stays
		err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), clone.Pin(path))
	}
	if err != nil {
		return fmt.Errorf("restore the pin %s: %w", path, err)
	}
	p.Restored = append(p.Restored, path)
	return nil
}
