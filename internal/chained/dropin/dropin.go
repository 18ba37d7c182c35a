package dropin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/weirnet/weir/internal/chained"
	"github.com/weirnet/weir/pkg/upkeep"
	"github.com/weirnet/weir/pkg/wait"
)

const pluginType = "weir-cni"

// Config is what weir-cni must know while no agent runs, and where it goes.
type Config struct {
	Dir            string // the runtime's folder of network configurations
	MergedCopy     bool   // the runtime reads no drop-ins
	Socket, RunDir string
	Wait           time.Duration // of an enforced pod, for an agent that is starting
	Settings       chained.Settings
}

// Check returns why Weir cannot join the node's network now. It changes nothing.
func (c Config) Check() error {
	n, err := readNetwork(c.Dir)
	if err != nil {
		return err
	}
	return c.check(n)
}

func (c Config) check(n network) error {
	if _, err := c.fileFor(n); err != nil {
		return err
	}
	return n.checkNode()
}

// Await is Check, but waits until the other plugin has written its file.
func (c Config) Await(ctx context.Context, log *slog.Logger) error {
	for logged := ""; ; {
		n, err := readNetwork(c.Dir)
		if err == nil {
			return c.check(n)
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
func (c Config) fileFor(n network) (file, error) {
	if err := n.checkPlugins(); err != nil {
		return file{}, err
	}
	entry, err := json.MarshalIndent(map[string]any{
		"type": pluginType, "socket": c.Socket, "runDir": c.RunDir, "agentWaitSeconds": int(c.Wait.Seconds()),
		"chained": map[string]any{"mode": c.Settings.Mode, "enforceNamespaces": c.Settings.Namespaces},
	}, "", "  ")
	if err != nil {
		return file{}, err
	}
	onlyDropIns := len(n.Plugins) == 0 // in a copy, Weir would come first
	if onlyDropIns || !c.MergedCopy && n.isList() && !n.LoadOnlyInlinedPlugins {
		return file{filepath.Join(c.Dir, n.Name, dropInName), string(entry)}, nil
	}
	if filepath.Base(n.path) < copyName {
		return file{}, fmt.Errorf("%s sorts before the merged copy %s, so the runtime would not call Weir; give it a later name", n.path, copyName)
	}
	text, err := n.merged(entry)
	return file{filepath.Join(c.Dir, copyName), string(text)}, err
}

// Step writes Weir's file and keeps it in step with the network. The file outlives the agent.
func (c Config) Step() upkeep.Step {
	w := &writer{Config: c}
	return upkeep.Step{Name: "CNI configuration", Ensure: w.ensure, Dirs: func() []string {
		dirs := []string{c.Dir}
		for _, path := range Files(c.Dir) {
			dirs = append(dirs, filepath.Dir(path))
		}
		return dirs
	}}
}

type writer struct {
	Config
	// loaded is the file of which this agent has told the runtime. The former agent may have died before it could.
	loaded file
}

func (w *writer) ensure(context.Context) (r upkeep.Result, err error) {
	n, err := readNetwork(w.Dir)
	if errors.Is(err, errNoNetwork) { // a copy would keep the network alive; a drop-in waits for its return
		w.loaded = file{}
		return r, errors.Join(err, os.RemoveAll(filepath.Join(w.Dir, copyName)))
	}
	if err != nil { // its writer may be at work
		return r, err
	}
	want, err := w.fileFor(n)
	if err != nil {
		w.loaded = file{}
		return r, errors.Join(err, Remove(w.Dir))
	}
	if want == w.loaded {
		if want.exists() {
			return r, nil
		}
		r.Note(upkeep.CNIConfig, "the CNI configuration %s was removed or changed", want.path)
	}
	w.loaded = file{}
	if err := want.install(w.Dir); err != nil {
		return r, fmt.Errorf("write the CNI configuration %s: %w", want.path, err)
	}
	w.loaded = want
	return r, nil
}
