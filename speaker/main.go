package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/version"
	"github.com/weirnet/weir/speaker/cmd"
)

func main() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(50) // it runs on every node, and is idle most of the time
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := newCommand().ExecuteContext(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "weir-speaker:", err)
		os.Exit(1)
	}
}

func newCommand() *cobra.Command {
	config := cmd.Config{Log: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	access := k8s.Access{Server: os.Getenv(k8s.ServersVariable)}
	c := &cobra.Command{
		Use:           "weir-speaker",
		Short:         "announce the addresses of load balancers by ARP, NDP and BGP",
		Version:       version.Long(),
		Args:          cobra.NoArgs,
		SilenceUsage:  true,
		SilenceErrors: true,
		RunE: func(c *cobra.Command, _ []string) error {
			switch {
			case config.Node == "":
				return errors.New("--node-name is missing; give the name of this node's Node object")
			case config.Port == 0:
				return errors.New("--gossip-port is 0; give the same free port on all nodes")
			case config.Probe < 100*time.Millisecond:
				return errors.New("--probe-interval is too short; give at least 100ms")
			}

			access.InCluster = access.Kubeconfig == ""
			rest, err := access.Config()
			if err != nil {
				return err
			}
			rest.UserAgent = "weir-speaker/" + version.String()
			if config.Client, err = k8s.ClientFor(rest); err != nil {
				return err
			}

			config.Log.Info("Starting", "version", version.String())
			return cmd.Run(c.Context(), config)
		},
	}

	f := c.Flags()
	f.StringVar(&access.Kubeconfig, "kubeconfig", "",
		"file with the API server's address and credentials; empty: use the pod's service account")
	f.StringVar(&config.Node, "node-name", "", "name of this node's Node object")
	f.StringVar(&config.Dir, "dir", "/run/weir/speaker", "the folder speaker in the agent's run-dir")
	f.StringVar(&config.KeyFile, "gossip-key-file", "/etc/weir-speaker/key", "file with the key that all speakers share")
	f.Uint16Var(&config.Port, "gossip-port", 7947, "TCP and UDP port on which the speakers watch each other")
	f.DurationVar(&config.Probe, "probe-interval", 400*time.Millisecond,
		"time between two probes of other speakers; a node counts as dead after about six")
	f.StringVar(&config.SecretsDir, "bgp-secrets-dir", "/etc/weir-bgp", "folder with a file NAME/password for each authSecretRef")
	return c
}
