package cmd

import (
	"context"
	"log/slog"

	"github.com/weirnet/weir/internal/chained/dropin"
	"github.com/weirnet/weir/pkg/startup"
	"github.com/weirnet/weir/pkg/upkeep"
)

func (c *Config) writesDropIn() bool { return c.chained.On && c.CNIConfDir != "" }

func (c *Config) dropIn() dropin.Config {
	return dropin.Config{Dir: c.CNIConfDir, MergedCopy: c.cniMergedCopy, Socket: c.SocketPath, RunDir: c.RunDir, Wait: c.CNIWait, Settings: c.chained}
}

// awaitOtherPlugin comes before the agent's first change to the node's network.
func (c *Config) awaitOtherPlugin(ctx context.Context, log *slog.Logger) error {
	if !c.writesDropIn() {
		return nil
	}
	return c.dropIn().Await(ctx, log)
}

// checkOtherPlugin is awaitOtherPlugin without the wait.
func (c *Config) checkOtherPlugin() error {
	if !c.writesDropIn() {
		return nil
	}
	return c.dropIn().Check()
}

// dropInModule writes the file as soon as ADDs are served, because the other plugin starts pods all the while.
func (c *Config) dropInModule() startup.Module {
	join := func(ctx context.Context, keeper *upkeep.Keeper) error {
		if !c.writesDropIn() {
			return nil
		}
		return keeper.Add(ctx, c.dropIn().Step())
	}
	return startup.Module{ID: "drop-in", Does: "weir-cni in the network of the other plugin",
		Steps: []startup.Step{startup.Do("joining the other plugin's network", join, startup.Requests)}}
}
