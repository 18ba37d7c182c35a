package dropin

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/wait"
)

// reloadPause lets the runtime read its folder again, and finish the calls that it began with Weir's file.
const reloadPause = 2 * time.Second

// Withdraw is for an agent that stops, and may never return. Its file stays only if it must hold enforced pods back.
func (i *Installer) Withdraw() error {
	dir := i.folders().confDir()
	mayBeLabelled := i.Settings.Labelled.IsUnread() && slices.ContainsFunc(files(dir), enforcesNamespaces)
	if i.Settings.EnforcesAny() || mayBeLabelled {
		return nil
	}
	return removeFiles(dir)
}

// enforcesNamespaces reports whether a drop-in or a merged copy names an enforced namespace.
func enforcesNamespaces(path string) bool {
	type entry struct {
		Chained struct{ EnforceNamespaces []string }
	}
	var conf struct {
		entry
		Plugins []entry
	}
	text, _ := os.ReadFile(path)    // an unreadable file holds no pod back
	_ = json.Unmarshal(text, &conf) // another plugin may give the key another meaning

	return slices.ContainsFunc(append(conf.Plugins, conf.entry), func(e entry) bool { return len(e.Chained.EnforceNamespaces) > 0 })
}

// Uninstall removes Weir's file, and then the program. It may be repeated.
func (i *Installer) Uninstall(ctx context.Context) error {
	if err := i.askRuntime(ctx); err != nil {
		return err
	}

	err := removeFiles(i.folders().confDir())
	programs := i.programs()
	if err != nil || len(programs) == 0 {
		return err
	}

	if !wait.Sleep(ctx, reloadPause) {
		return ctx.Err()
	}
	for _, path := range programs {
		err = errors.Join(err, os.Remove(path))
	}
	return err
}

// Installed returns the paths that Uninstall would remove.
func (i *Installer) Installed(ctx context.Context) ([]string, error) {
	err := i.askRuntime(ctx)
	return append(files(i.folders().confDir()), i.programs()...), err
}

// programs returns the paths of the copies of weir-cni to remove. It also looks into BinDir, which former charts filled on
// every platform.
func (i *Installer) programs() (paths []string) {
	f := i.folders()
	if i.BinDir == "" || f.root.has("/run/crio/crio.sock") { // CRI-O ends a pod by the plugins that started it
		return nil
	}

	for _, dir := range slices.Concat(f.bins, f.runtime.PluginDirs, []string{i.BinDir}) {
		for _, name := range []string{pluginType, pluginType + atomicfile.TempSuffix} {
			path := filepath.Join(f.root.resolve(dir), name)
			if _, err := os.Lstat(path); err == nil && !slices.Contains(paths, path) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}
