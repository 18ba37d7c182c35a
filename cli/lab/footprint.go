package lab

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/pin"

	"github.com/weirnet/weir/pkg/util/wait"
)

// Footprint is what a lab has on the machine. It names each object, because other programs change the machine's totals.
//
// It needs no list of programs, links, pins and namespaces. A program that stays keeps its maps, and with it
// stays its link. The pins and the files of the namespaces are in the two directories.
type Footprint []object

// object is one part of a footprint.
type object struct {
	name   string
	exists func() bool
}

// Footprint lists the directories, processes and pinned maps of a running lab of one node.
func (l *Lab) Footprint() (Footprint, error) {
	processes, err := processesIn(l.dir)
	if err != nil {
		return nil, fmt.Errorf("listing the lab's processes: %w", err)
	}
	maps, err := mapsBelow(l.Record.BPFRoot)
	if err != nil {
		return nil, fmt.Errorf("listing the lab's maps: %w", err)
	}

	directories := Footprint{directory(l.dir), directory(l.Record.BPFRoot)}
	return slices.Concat(directories, processes, maps), nil
}

// LeftOver names the objects that still exist when ctx ends, and returns early once all are gone.
// It waits because the kernel frees maps only after grace periods.
func (f Footprint) LeftOver(ctx context.Context) []string {
	for {
		var names []string
		for _, o := range f {
			if o.exists() {
				names = append(names, o.name)
			}
		}

		if len(names) == 0 || !wait.Sleep(ctx, 50*time.Millisecond) {
			return names
		}
	}
}

func directory(path string) object {
	return object{"the directory " + path, func() bool {
		_, err := os.Lstat(path)
		return !errors.Is(err, fs.ErrNotExist)
	}}
}

// eachFile visits the files below a directory. A running agent may remove one meanwhile, which is no error.
func eachFile(root string, visit func(path string) error) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			err = visit(path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// processesIn finds the other processes in the network namespaces that are bound to files below a directory.
// It looks at all files, because the agent binds the namespace of its proxy in a directory of its own.
func processesIn(dir string) (found Footprint, err error) {
	var files []fs.FileInfo
	err = eachFile(dir, func(path string) error {
		file, err := os.Lstat(path)
		if err == nil {
			files = append(files, file)
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}

		// A process that has just ended has neither of these links.
		own, _ := os.Stat(filepath.Join("/proc", entry.Name(), "ns/net"))
		program, _ := os.Readlink(filepath.Join("/proc", entry.Name(), "exe"))
		if slices.ContainsFunc(files, func(file fs.FileInfo) bool { return os.SameFile(file, own) }) {
			name := fmt.Sprintf("the process %d (%s)", pid, filepath.Base(program))
			found = append(found, object{name, func() bool { return alive(pid, program) }})
		}
	}
	return found, nil
}

// mapsBelow finds the maps that are pinned below a directory.
func mapsBelow(root string) (found Footprint, err error) {
	err = eachFile(root, func(path string) error {
		pinned, err := mapAt(path)
		found = append(found, pinned...)
		return err
	})
	return found, err
}

// mapAt returns the map of a pin, and nothing for the pin of a program or link.
func mapAt(path string) (Footprint, error) {
	pinned, err := pin.Load(path, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = pinned.Close() }()

	m, isMap := pinned.(*ebpf.Map)
	if !isMap {
		return nil, nil
	}
	info, err := m.Info()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	// Asking for the next id does not open the map, which would prolong its life.
	id, _ := info.ID()
	return Footprint{{fmt.Sprintf("the BPF map %d (%s)", id, info.Name), func() bool {
		next, err := ebpf.MapGetNextID(id - 1)
		if err != nil {
			return !errors.Is(err, fs.ErrNotExist)
		}
		return next == id
	}}}, nil
}
