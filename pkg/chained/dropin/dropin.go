package dropin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	pluginType  = "weir-cni"
	CodeFolders = "cni-folders" // the history takes it for a sign that it may miss pods
)

// Config is what weir-cni must know while no agent runs, and where it goes.
type Config struct {
	Dir, BinDir    string // the runtime's folders of configurations and of plugins; without BinDir, no program is installed
	HostRoot       string // where the agent sees the node's root folder; empty: at /, and the runtime is not asked
	Program        string // the agent's own weir-cni
	MergedCopy     bool   // the runtime reads no drop-ins
	CopyByRuntime  bool   // the runtime's version decides instead of MergedCopy
	Socket, RunDir string
	Wait           time.Duration // of an enforced pod, for an agent that is starting
	Settings       chained.Settings
}

// Installer puts Weir into the node's network, and takes it out.
type Installer struct {
	Config
	runtime atomic.Pointer[containerd] // its last answer; never nil
	program program
	// loaded is the file of which this agent has told the runtime. The former agent may have died before it could.
	loaded file
	// joined says that the runtime has Weir's file, and nothing keeps it from calling weir-cni.
	joined atomic.Bool
}

// New changes nothing yet.
func New(c Config) *Installer {
	i := &Installer{Config: c, program: program{source: c.Program}}
	i.runtime.Store(&containerd{})
	return i
}

// MissesEnforcedPods reports whether a new pod that must be enforced could start without Weir, or cannot start at all.
func (i *Installer) MissesEnforcedPods() bool { return i.Settings.EnforcesAny() && !i.joined.Load() }

func (i *Installer) folders() folders { return i.foldersFor(*i.runtime.Load()) }

func (i *Installer) askRuntime(ctx context.Context) error {
	if i.HostRoot == "" {
		return nil
	}
	found, err := findContainerd(ctx, hostRoot(i.HostRoot))
	if found != nil {
		i.runtime.Store(found)
	}
	return err
}

// FollowRuntime runs until ctx ends. Pods outlive a restart of containerd, which may change its version and its folders.
func (i *Installer) FollowRuntime(ctx context.Context, log *slog.Logger) error {
	for wait.Sleep(ctx, 15*time.Second) {
		if err := i.askRuntime(ctx); err != nil && ctx.Err() == nil {
			log.Warn("Keeping the former CNI folders", "error", err)
		}
	}
	return nil
}

func (i *Installer) findNetwork(ctx context.Context) (network, error) {
	if err := i.askRuntime(ctx); err != nil {
		return network{}, err
	}
	f := i.folders()
	n, err := readNetwork(f.confDir())
	if o := f.checkConfDir(); o != nil && err != nil {
		return n, o
	}
	return n, err
}

// Check returns why Weir cannot join the node's network now. It changes nothing.
func (i *Installer) Check(ctx context.Context) error {
	n, err := i.findNetwork(ctx)
	if err != nil {
		return err
	}
	f := i.folders()
	want, _ := i.fileFor(n, f) // checkSupport returns the error
	if o := cmp.Or(f.check(n), f.checkFile(want)); o != nil {
		return o
	}
	return i.checkSupport(n)
}

func (i *Installer) checkSupport(n network) error {
	if _, err := i.fileFor(n, i.folders()); err != nil {
		return err
	}
	return n.checkNode()
}

// Await waits until the other plugin has written its file, and fails if that network is not supported. It changes nothing.
func (i *Installer) Await(ctx context.Context, log *slog.Logger) error {
	for logged := ""; ; {
		n, err := i.findNetwork(ctx)
		if err == nil {
			return i.checkSupport(n)
		}

		if err.Error() != logged {
			logged = err.Error()
			log.Warn("Waiting for the other network plugin", "reason", err)
		}
		if !wait.Sleep(ctx, 200*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// fileFor returns the drop-in or the merged copy. It fails if the network is not supported.
func (c Config) fileFor(n network, f folders) (file, error) {
	if err := n.checkPlugins(); err != nil {
		return file{}, err
	}

	settings := map[string]any{"mode": c.Settings.Mode, "enforceNamespaces": c.Settings.Enforced()}
	entry := map[string]any{
		"type":             pluginType,
		"socket":           c.Socket,
		"runDir":           c.RunDir,
		"agentWaitSeconds": int(c.Wait.Seconds()),
		"chained":          settings,
	}

	readsDropIns := !c.MergedCopy
	if c.CopyByRuntime {
		readsDropIns = f.runtime.readsDropIns
	}
	onlyDropIns := len(n.Plugins) == 0 // in a copy, Weir would come first
	if onlyDropIns || (readsDropIns && n.isList() && !n.LoadOnlyInlinedPlugins) {
		text, err := json.MarshalIndent(entry, "", "  ")
		return file{filepath.Join(f.confDir(), n.Name, dropInName), string(text)}, err
	}

	if filepath.Base(n.path) < copyName {
		return file{}, fmt.Errorf("%s sorts before the merged copy %s, so the runtime would not call Weir; give it a later name", n.path, copyName)
	}
	if !c.Settings.EnforcesAny() {
		settings["removeWithoutAgent"] = filepath.Join(f.conf, copyName)
	}
	path := filepath.Join(f.confDir(), copyName)
	text, err := n.merged(entry, appendedByOthers(path))
	return file{path, string(text)}, err
}

// Step installs the program and Weir's file, and keeps the file in step with the network.
func (i *Installer) Step() upkeep.Step {
	return upkeep.Step{Name: "CNI configuration", Ensure: i.ensure, Codes: []string{CodeFolders}, Dirs: i.watchedDirs}
}

func (i *Installer) watchedDirs() []string {
	f := i.folders()
	dirs := []string{f.confDir()}
	for _, path := range files(f.confDir()) {
		dirs = append(dirs, filepath.Dir(path))
	}

	if i.program.installed != nil { // otherwise each failed copy would cause the next
		for _, dir := range f.bins {
			dirs = append(dirs, f.root.resolve(dir))
		}
	}
	return dirs
}

func (i *Installer) ensure(context.Context) (r upkeep.Result, err error) {
	f := i.folders()
	dir := f.confDir()
	n, err := readNetwork(dir)
	if errors.Is(err, errNoNetwork) { // a copy would keep the network alive; a drop-in waits for its return
		i.loaded = file{}
		i.joined.Store(false)
		return r, errors.Join(err, os.RemoveAll(filepath.Join(dir, copyName)))
	}
	if err != nil { // its writer may be at work
		return r, err
	}

	defer func() { i.joined.Store(i.loaded != file{} && len(r.Warnings) == 0) }()
	want, err := i.fileFor(n, f)
	var join bool
	if err == nil {
		join, r.Warnings = i.prepare(n, f, want)
	}
	if !join {
		i.loaded = file{}
		return r, errors.Join(err, removeFiles(dir))
	}

	if want == i.loaded {
		if want.exists() {
			return r, nil
		}
		r.Note(upkeep.CNIConfig, "the CNI configuration %s was removed or changed", want.path)
	}

	i.loaded = file{}
	if err := want.install(dir); err != nil {
		return r, fmt.Errorf("write the CNI configuration %s: %w", want.path, err)
	}
	i.loaded = want
	return r, nil
}

// prepare installs the program, and decides whether the network gets Weir's file. A file without the program stops all
// pods. That is right only if all are enforced, or if the file holds enforced pods back already.
func (i *Installer) prepare(n network, f folders, want file) (join bool, warnings []health.Warning) {
	joined := i.loaded != file{} || len(files(f.confDir())) > 0
	failClosed := i.Settings.Mode == chained.Enforce || (i.Settings.EnforcesAny() && joined)
	o := cmp.Or(f.check(n), f.checkFile(want))
	if o == nil || failClosed {
		o = cmp.Or(o, i.program.ensure(f))
	}
	if o == nil {
		return true, nil
	}

	breaks, effect := health.BreaksNothing, "Weir stays out of the network, and audits new pods only once it has adopted them"
	switch {
	case failClosed && f.checkConfDir() == nil:
		breaks, effect = health.BreaksPods, "pods may be unable to start or end"
	case i.Settings.EnforcesAny():
		breaks, effect = health.BreaksEnforcement, "new pods are open until Weir has adopted them"
	}
	return failClosed, []health.Warning{{Code: CodeFolders, Breaks: breaks, Text: o.cause + ", so " + effect, Next: o.next}}
}
