package cmd

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"strings"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/node/routingmode"
	"github.com/weirnet/weir/pkg/util/startup"
)

// recallRouting begins the agreement on the routing mode. It runs before the agent waits for anything,
// because the host policy of a rebooted node must admit the tunnel.
func (c *Config) recallRouting(log *slog.Logger) error {
	if !c.cluster.MultiNode || !c.kubernetes.on() {
		return nil
	}

	a := &routingmode.Agent{
		Node:      routingmode.Node{DataDir: c.DataDir, Table: route.Table(c.RouteTable), Log: log},
		Namespace: c.kubernetes.namespace(),
		Named:     c.Routing != routingmode.Auto,
	}
	c.kubernetes.routing = a
	if a.Named {
		a.Choice.Mode = c.Routing
		return nil
	}

	var err error
	a.Choice, err = a.Node.Recall()
	if a.Choice.Mode == routingmode.VXLAN {
		c.host.TunnelPort = c.cluster.Tunnel.Port
	}
	return err
}

// settleRouting replaces the value auto by the cluster's mode.
func (c *Config) settleRouting(ctx context.Context, waiting func(error)) error {
	a := c.kubernetes.routing
	if a == nil {
		return nil
	}

	a.Client = c.kubernetes.client
	if err := a.Settle(ctx, waiting); err != nil || a.Named {
		return err
	}
	a.Node.Log.Info("Chose the routing mode", "routing", a.Choice.Mode, "guessed", a.Choice.Guessed)
	return c.useRouting(a.Choice.Mode)
}

// assumeRouting is settleRouting without the API server. A node without a mode counts as part of a new cluster.
func (c *Config) assumeRouting(log *slog.Logger) error {
	if err := c.recallRouting(log); err != nil {
		return err
	}
	return c.useRouting(cmp.Or(c.kubernetes.routing.Choice.Mode, routingmode.VXLAN))
}

// useRouting derives all that depends on the mode.
func (c *Config) useRouting(mode string) error {
	c.Routing = mode
	c.values["routing"] = mode
	return c.validate()
}

// routingInUse is empty if the routing is off.
func (c *Config) routingInUse() string {
	if !c.cluster.MultiNode {
		return ""
	}
	return c.Routing
}

func (c *Config) followRouting() startup.Step {
	return startup.Loop("comparing the routing mode with the cluster's", func(ctx context.Context, _ *slog.Logger) error {
		if c.kubernetes.routing == nil {
			return nil
		}
		return c.kubernetes.routing.Follow(ctx)
	})
}

// namespace returns the namespace of Weir's installation.
func (k *kubernetes) namespace() string {
	own, err := os.ReadFile("/var/run/secrets/kubernetes.io/serviceaccount/namespace")
	if err != nil || !k.access.InCluster {
		return "kube-system"
	}
	return strings.TrimSpace(string(own))
}
