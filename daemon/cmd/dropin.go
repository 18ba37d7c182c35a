package cmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weirnet/weir/pkg/bpf/linux"
	"github.com/weirnet/weir/pkg/chained/dropin"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/version"
)

type dropInSettings struct {
	binDir, hostRoot          string
	mergedCopy, copyByRuntime bool
	installer                 *dropin.Installer // set by prepareDropIn, if the agent joins a network
}

func (s *dropInSettings) flags(fs *pflag.FlagSet) {
	fs.BoolVar(&s.mergedCopy, "cni-merged-copy", false,
		"with --chained, write a copy of the other plugin's CNI configuration instead of a drop-in, "+
			"which containerd reads only from 2.1 on; with --cni-host-root and without this setting, the runtime's version decides")
	fs.StringVar(&s.binDir, "cni-bin-dir", "",
		"with --chained, the runtime's directory of plugins, into which the agent copies the weir-cni beside it; "+
			"it joins a network only if that network's plugins are there; empty: no copy and no check")
	fs.StringVar(&s.hostRoot, "cni-host-root", "",
		"with --chained, where the agent sees the node's root directory, with --cni-conf-dir and --cni-bin-dir below it; "+
			"it then asks containerd, whose directories replace /etc/cni/net.d and /opt/cni/bin; empty: it does not ask")
}

func (c *Config) validateDropIn(fs *pflag.FlagSet) error {
	s := &c.dropIn
	s.copyByRuntime = s.hostRoot != "" && !fs.Changed("cni-merged-copy")
	if s.binDir+s.hostRoot != "" && !c.writesDropIn() {
		return errors.New("cni-bin-dir and cni-host-root need chained and cni-conf-dir; set those too, or remove them")
	}
	return nil
}

func (c *Config) writesDropIn() bool { return c.chained.On && c.CNIConfDir != "" }

func (c *Config) newInstaller() *dropin.Installer {
	self, _ := os.Executable() // the installer reports a missing program
	s := c.dropIn
	return dropin.New(dropin.Config{
		Dir:           c.CNIConfDir,
		BinDir:        s.binDir,
		HostRoot:      s.hostRoot,
		Program:       filepath.Join(filepath.Dir(self), "weir-cni"),
		MergedCopy:    s.mergedCopy,
		CopyByRuntime: s.copyByRuntime,
		Socket:        c.SocketPath,
		RunDir:        c.RunDir,
		Wait:          c.CNIWait,
		Settings:      c.chained,
	})
}

// prepareDropIn changes nothing yet.
func (c *Config) prepareDropIn() error {
	if !c.writesDropIn() {
		return nil
	}
	if err := refuseKernel(linux.Missing()); err != nil {
		return err
	}
	c.dropIn.installer = c.newInstaller()
	return nil
}

// missesEnforcedPods reports whether the runtime would not bring a new pod of an enforced namespace to Weir.
func (c *Config) missesEnforcedPods() bool {
	return c.dropIn.installer != nil && c.dropIn.installer.MissesEnforcedPods()
}

// awaitOtherPlugin comes before the agent's first change to the node's network.
func (c *Config) awaitOtherPlugin(ctx context.Context, log *slog.Logger) error {
	if c.dropIn.installer == nil {
		return nil
	}
	return c.dropIn.installer.Await(ctx, log)
}

func refuseKernel(missing []string) error {
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("this node's kernel lacks %s; use nodes with Linux %s or later (in the chart, agent.nodeSelector chooses them)",
		strings.Join(missing, ", "), version.OldestKernel())
}

// withdrawDropIn comes after the modules have stopped.
func (c *Config) withdrawDropIn(log *slog.Logger) {
	if c.dropIn.installer == nil {
		return
	}
	if err := c.dropIn.installer.Withdraw(); err != nil {
		log.Warn("Weir stays in the other plugin's network; weir-agent cleanup removes it", "error", err)
	}
}

// checkOtherPlugin returns why the agent would not join the network now.
func (c *Config) checkOtherPlugin() error {
	if !c.writesDropIn() {
		return nil
	}
	return c.newInstaller().Check(context.Background())
}

// dropInModule writes the file as soon as ADDs are served, because the other plugin starts pods all the while.
func (c *Config) dropInModule() startup.Module {
	m := startup.Module{ID: "drop-in", Does: "weir-cni in the network of the other plugin"}
	if installer := c.dropIn.installer; installer != nil {
		join := func(ctx context.Context, keeper *upkeep.Keeper) error {
			defer keeper.Wake() // Add shows no warnings
			return keeper.Add(ctx, installer.Step())
		}
		m.Steps = []startup.Step{
			startup.Do("joining the other plugin's network", join, startup.Requests),
			startup.Loop("following the container runtime", installer.FollowRuntime),
		}
	}
	return m
}
