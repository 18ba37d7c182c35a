package hostpolicy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/cilium/ebpf"

	bpfsources "github.com/weirnet/weir/bpf"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/loader"
)

// The maps that only the programs of host policy use.
var (
	flowsSpec  = ebpf.MapSpec{Name: "weir_hostflows", Type: ebpf.LRUHash, KeySize: 40, ValueSize: 16, MaxEntries: 65536}
	tunnelSpec = ebpf.MapSpec{Name: "weir_hosttunnel", Type: ebpf.Array, KeySize: 4, ValueSize: 4, MaxEntries: 1}
)

// ownDir, below the bpffs root and the state directory, holds all pins and records of the programs.
const ownDir = "host"

func linksDir(bpfRoot string) string { return filepath.Join(bpfRoot, ownDir, "links") }

// Attached reports whether an agent with this bpffs root has attached the programs.
func Attached(bpfRoot string) bool {
	_, err := os.Lstat(linksDir(bpfRoot))
	return err == nil
}

// Detach removes the programs with their maps.
func Detach(bpfRoot string) error {
	if err := errors.Join(attach.DetachNetfilter(linksDir(bpfRoot)), os.RemoveAll(filepath.Join(bpfRoot, ownDir))); err != nil {
		return fmt.Errorf("remove the programs of host policy: %w", err)
	}
	return nil
}

// Programs loads and attaches the programs. They have a loader of their own, so that all their
// pins are in one directory.
type Programs struct {
	Root            bpf.Root
	StateDir, Clang string                      // as in loader.Config
	UDPIdle         time.Duration               // likewise
	Shared          func() map[string]*ebpf.Map // the maps of the pods' programs
	Log             *slog.Logger
	Forwarded       bool // other nodes forward outside clients to this one

	linkRoot *bpf.Root // nil: Root has the links too
	loaded   map[string]loader.Program
	tunnel   *ebpf.Map
	ports    *ebpf.Map // see firstForwardedPort
	open     []io.Closer
}

// Attach makes the programs run, and reports whether one of them did not.
func (p *Programs) Attach(ctx context.Context, tunnelPort uint16) (changed bool, err error) {
	if p.loaded == nil {
		if err := p.load(ctx); err != nil {
			return false, errors.Join(fmt.Errorf("load the programs: %w", err), p.Close())
		}
	}
	root := cmp.Or(p.linkRoot, &p.Root)
	dir := linksDir(root.Path)
	if err := errors.Join(p.tunnel.Put(uint32(0), uint32(tunnelPort)), p.ports.Put(uint32(0), p.firstForwardedPort()), root.MkdirAll(dir)); err != nil {
		return false, err
	}
	for hook, program := range p.loaded {
		made, failed := attach.AttachNetfilter(dir, hook, program.Handle(), program.ID())
		changed, err = changed || made, errors.Join(err, failed)
	}
	return changed, err
}

func (p *Programs) load(ctx context.Context) error {
	root, maps := p.Root, p.Shared()
	root.Path = filepath.Join(root.Path, ownDir)
	for _, spec := range []ebpf.MapSpec{flowsSpec, tunnelSpec, forwardedSpec} {
		m, err := bpf.OpenOrCreate(&spec, root.Map(spec.Name))
		if err != nil {
			return err
		}
		maps[spec.Name], p.open = m, append(p.open, m)
	}
	l, err := loader.New(loader.Config{
		StateDir: filepath.Join(p.StateDir, ownDir), Root: root, Clang: p.Clang, Sources: bpfsources.Sources, Objects: bpfsources.Objects, Maps: maps, Logger: p.Log,
		UDPIdle: p.UDPIdle,
	})
	if err != nil {
		return err
	}
	p.tunnel, p.ports, p.open = maps[tunnelSpec.Name], maps[forwardedSpec.Name], append(p.open, l)
	if p.loaded, err = l.Shared(ctx, loader.Host); err != nil {
		return err
	}
	if _, err := l.ReleaseRetired(ctx); err != nil { // the links hold the former programs until they are replaced
		p.Log.Warn("The host programs of a former agent stay pinned", "error", err)
	}
	return nil
}

// Close closes the descriptors. The programs stay attached.
func (p *Programs) Close() (err error) {
	for _, c := range p.open {
		err = errors.Join(err, c.Close())
	}
	p.open, p.loaded = nil, nil
	return err
}
