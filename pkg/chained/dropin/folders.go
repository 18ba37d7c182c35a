package dropin

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// These are the chart's defaults, so as settings they give way to the runtime's own folders.
const (
	usualConfDir = "/etc/cni/net.d"
	usualBinDir  = "/opt/cni/bin"
)

const (
	confDirSetting = "cni-conf-dir (in the chart: cni.confDir)"
	binDirSetting  = "cni-bin-dir (in the chart: cni.binDir)"
)

// hostRoot is where the agent sees the node's root folder. Empty: paths are the same for both.
type hostRoot string

// resolve turns a path of the node into one of the agent. Absolute links, as k3s and MicroK8s make them, stay below the root.
func (r hostRoot) resolve(path string) string {
	if r == "" {
		return path
	}
	if resolved, err := r.followLinks(path); err == nil {
		return resolved
	}
	return filepath.Join(string(r), path) // its use reports the error
}

func (r hostRoot) followLinks(path string) (string, error) {
	root, err := os.Open(string(r))
	if err != nil {
		return "", err
	}
	defer func() { _ = root.Close() }()

	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT}
	fd, err := unix.Openat2(int(root.Fd()), path, how)
	if err != nil {
		return "", err
	}
	defer func() { _ = unix.Close(fd) }()
	return os.Readlink(fmt.Sprint("/proc/self/fd/", fd))
}

func (r hostRoot) has(path string) bool {
	_, err := os.Stat(r.resolve(path))
	return err == nil
}

// folders are the places of Weir's file and program, as paths of the node.
type folders struct {
	root    hostRoot
	conf    string
	bins    []string   // empty: somebody else installs the program
	runtime containerd // zero: not known
}

func (c Config) foldersFor(runtime containerd) folders {
	f := folders{root: hostRoot(c.HostRoot), conf: c.Dir, runtime: runtime}
	if c.Dir == usualConfDir {
		f.conf = cmp.Or(runtime.PluginConfDir, c.Dir)
	}

	k3s, isK3s := strings.CutSuffix(filepath.Clean(f.conf), "/k3s/agent/etc/cni/net.d")
	switch {
	case c.BinDir == usualBinDir && len(runtime.PluginDirs) > 0:
		f.bins = runtime.PluginDirs
	case c.BinDir == usualBinDir && isK3s: // with Docker
		f.bins = []string{k3s + "/k3s/data/cni"}
	case c.BinDir != "":
		f.bins = []string{c.BinDir}
	}
	return f
}

// confDir is the agent's path of the network configurations.
func (f folders) confDir() string { return f.root.resolve(f.conf) }

// obstacle says why the runtime would not call weir-cni, or would fail at it.
type obstacle struct{ cause, next string }

func (o *obstacle) Error() string { return o.cause + "; " + o.next }

func (f folders) checkConfDir() *obstacle {
	if used := f.runtime.PluginConfDir; used != "" && f.root.resolve(used) != f.confDir() {
		return &obstacle{"containerd does not read " + f.conf, "set " + confDirSetting + " to " + used}
	}
	return nil
}

// check compares the folders with those of the runtime, and looks for the network's other plugins.
func (f folders) check(n network) *obstacle {
	if o := f.checkConfDir(); o != nil || len(f.bins) == 0 {
		return o
	}

	searched := f.runtime.PluginDirs
	if len(searched) == 0 {
		searched = f.bins
	}
	if !slices.ContainsFunc(searched, func(dir string) bool { return f.root.resolve(dir) == f.root.resolve(f.bins[0]) }) {
		return &obstacle{"containerd does not look for plugins in " + f.bins[0], "set " + binDirSetting + " to " + searched[0]}
	}

	for _, p := range n.Plugins {
		if !slices.ContainsFunc(searched, func(dir string) bool { return f.root.has(filepath.Join(dir, p.Network.Type)) }) {
			return &obstacle{
				cause: fmt.Sprintf("the network's plugin %s is not in %s", p.Network.Type, strings.Join(searched, " or ")),
				next:  "set " + binDirSetting + " to the runtime's folder of plugins",
			}
		}
	}
	return nil
}

// checkFile refuses a merged copy if the runtime would attach each pod by the copy, and again by the original.
func (f folders) checkFile(want file) *obstacle {
	if filepath.Base(want.path) != copyName || !f.runtime.runsSeveralFiles() {
		return nil
	}
	return &obstacle{
		cause: fmt.Sprintf("containerd has max_conf_num = %d, and would run both the merged copy %s and its original",
			*f.runtime.PluginMaxConfNum, copyName),
		next: "set max_conf_num to 1; or let Weir write a drop-in, which needs containerd 2.1, a .conflist, and cni-merged-copy unset",
	}
}
