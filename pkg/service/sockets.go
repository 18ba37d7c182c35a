package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	bpfsources "github.com/weirnet/weir/bpf"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	codeSockets = "socket-hooks"
	socketsDir  = "sockets"   // below the bpffs root and the state directory
	socketCheck = time.Second // between two checks of hooks and sockets
)

// Sockets configures the hooks that balance Services for the node's own processes.
type Sockets struct {
	Enabled         bool
	Cgroup          string // see attach.FindCgroup
	Root            bpf.Root
	StateDir, Clang string        // as in loader.Config
	Gateways        [2]netip.Addr // the node's addresses in the pools of its pods; not valid: it lacks the family
}

// Run keeps the hooks attached until the context ends, and redirects the UDP sockets of
// removed backends. A failure becomes a warning and is tried again. If the hooks are not
// enabled, Run removes those of a former agent and returns.
func (s Sockets) Run(ctx context.Context, services *lbmap.Maps, keeper *upkeep.Keeper, warnings *health.Registry, log *slog.Logger) {
	s.Root.Path, s.StateDir = filepath.Join(s.Root.Path, socketsDir), filepath.Join(s.StateDir, socketsDir)
	breaks := health.BreaksNothing
	if s.Enabled {
		breaks = health.BreaksPods
	}
	tell := func(subject, effect, next string, err error) {
		if err == nil {
			warnings.Clear(codeSockets, subject)
		} else if ctx.Err() == nil {
			warnings.Set(health.Warning{Code: codeSockets, Subject: subject, Breaks: breaks, Text: effect + ": " + err.Error(), Next: next})
		}
	}
	if !s.Enabled {
		tell("hooks", "the socket hooks of a former agent are still attached", "rm -r "+s.Root.Path, errors.Join(os.RemoveAll(s.Root.Path), RemoveUDPRedirects(ctx)))
		return
	}
	const effect = "processes of this node may not reach cluster IPs"
	for again := true; again; again = wait.Sleep(ctx, resync) {
		err := s.withPrograms(ctx, services, log, func(maps *lbmap.Sockets, programs map[string]loader.Program) {
			attached, redirects := map[string]bool{}, UDPRedirects{}
			for again := true; again; again = wait.Sleep(ctx, socketCheck) {
				tell("hooks", effect, "set --cgroup-root to the root of the host's cgroup v2 hierarchy", s.attach(programs, attached, keeper))
				stranded, err := maps.Stranded()
				if err == nil {
					err = redirects.Update(ctx, stranded, maps.BackendsOf)
				}
				if err != nil && ctx.Err() == nil && len(stranded) > 0 {
					log.Warn("Cannot lead UDP sockets to another backend, so they are disconnected", "error", err)
					err = attach.AbortUDP(stranded)
				}
				tell("sockets", "UDP sockets of this node still send to removed backends", "restart their processes, which ss -unp lists", err)
			}
		})
		tell("hooks", effect, "run weir-agent preflight, or set --socket-lb=false", err)
	}
}

// withPrograms loads the programs and calls use. They have a loader of their own, so that all
// their pins are in one directory.
func (s Sockets) withPrograms(ctx context.Context, services *lbmap.Maps, log *slog.Logger, use func(*lbmap.Sockets, map[string]loader.Program)) error {
	netns, err := attach.NetnsCookie()
	if err != nil {
		return err
	}
	maps, err := services.OpenSockets(s.Root, netns)
	if err != nil {
		return err
	}
	defer maps.Close()
	for _, gateway := range s.Gateways {
		if !gateway.IsValid() {
			continue
		}
		if err := maps.SetOwnAddress(gateway); err != nil {
			return err
		}
	}
	l, err := loader.New(loader.Config{
		StateDir: s.StateDir, Root: s.Root, Clang: s.Clang, Sources: bpfsources.Sources, Objects: bpfsources.Objects, Maps: maps.Named(), Logger: log,
	})
	if err != nil {
		return err
	}
	defer l.Close()
	programs, err := l.Shared(ctx, loader.Sockets)
	if err != nil {
		return err
	}
	if _, err := l.ReleaseRetired(ctx); err != nil { // the links hold the former programs until they get the new ones
		log.Warn("The socket programs of a former agent stay pinned", "error", err)
	}
	use(maps, programs)
	return nil
}

// attach adds each hook to attached. If one of these needs a change later, the keeper is told.
func (s Sockets) attach(programs map[string]loader.Program, attached map[string]bool, keeper *upkeep.Keeper) error {
	group, err := attach.FindCgroup(s.Cgroup)
	if err != nil {
		return err
	}
	dir := filepath.Join(s.Root.Path, "links")
	if err := s.Root.MkdirAll(dir); err != nil {
		return err
	}
	for _, hook := range loader.Sockets.Kind.Hooks {
		p := programs[hook.Name]
		changed, err := group.Attach(dir, hook.Name, p.Handle(), p.ID())
		if err != nil {
			return err
		}
		if changed && attached[hook.Name] {
			keeper.Report(upkeep.Change{Object: upkeep.SocketHook, Text: "the program on the socket hook " + hook.Name + " was removed or replaced"})
		}
		attached[hook.Name] = true
	}
	if !group.HoldsNode() {
		return fmt.Errorf("the cgroup %s holds only some of them", group.Path)
	}
	return nil
}
