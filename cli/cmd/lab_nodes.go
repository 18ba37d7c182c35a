//go:build linux

package cmd

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/version"
)

// nodeSpecs checks --nodes and --routing. It returns no specs for a lab of one node.
func (o *labOptions) nodeSpecs() ([]lab.NodeSpec, error) {
	switch {
	case o.nodes < 1 || o.nodes > lab.MaxNodes:
		return nil, usageError{fmt.Sprintf("--nodes %d is outside 1 to %d", o.nodes, lab.MaxNodes)}
	case o.routing != "native" && o.routing != "vxlan":
		return nil, usageError{fmt.Sprintf("--routing %q is not supported; give native or vxlan", o.routing)}
	case o.nodes == 1:
		return nil, nil
	}
	return lab.NodeSpecs(o.nodes), nil
}

// applyEncryption checks --encryption, and changes the defaults that do not fit it.
func (o *labOptions) applyEncryption(flags *pflag.FlagSet) error {
	if mode := encryption.Mode(o.encryption); mode == encryption.Off {
		return nil
	} else if !mode.On() {
		return usageError{fmt.Sprintf("--encryption %q is not supported; give wireguard, migrate or off", o.encryption)}
	}
	if !flags.Changed("nodes") && o.peer == "" {
		o.nodes = 2
	}
	if !flags.Changed("routing") {
		o.routing = "vxlan"
	}
	if (o.nodes == 1 && o.peer == "") || o.routing == "native" {
		return usageError{"--encryption is for the tunnel between nodes; give --nodes 2 or more, and --routing vxlan"}
	}
	return nil
}

// hasHandshakes reports whether an agent encrypts all its paths, if it is to.
func hasHandshakes(ctx context.Context, agent *client.Client) bool {
	e, err := agent.Encryption(ctx)
	return err == nil && (!encryption.Mode(e.Mode).On() || !notEncrypted(e))
}

// chooseStore finds the programs of the shared store. cfg.Agent must be set.
func (o *labOptions) chooseStore(cfg *lab.Config) (err error) {
	find := func(name, next string) string {
		path, missing := exec.LookPath(name)
		if missing != nil && err == nil {
			err = fmt.Errorf("--store %s: %w; %s", o.store, missing, next)
		}
		return path
	}
	const getEtcd = "install it, on Debian with \"apt-get install etcd-server\"; after \"make deps\", add ~/.cache/weir-kube/bin to PATH instead"
	switch o.store {
	case "folder", "":
	case "etcd":
		cfg.Etcd = find("etcd", getEtcd)
	case "kube":
		cfg.Kube = &lab.Kube{
			APIServer: find("kube-apiserver", "download it from https://kubernetes.io/releases/download/ into a folder of PATH; make deps puts one into ~/.cache/weir-kube/bin"),
			Etcd:      find("etcd", getEtcd),
			Operator:  find(filepath.Dir(cfg.Agent)+"/weir-operator", "build the binaries with: make build"),
		}
	default:
		return usageError{fmt.Sprintf("--store %q is not supported; give folder, etcd or kube", o.store)}
	}
	return err
}

// labAgents says how to ask the agents of a lab.
func (a *app) labAgents(l *lab.Lab) {
	if l.Record.Kube != nil {
		fmt.Fprintf(a.out, "ask the API server with: weir lab --dir %s exec node -- kubectl --kubeconfig %s get weir\n", l.Dir(), l.Kubeconfig())
	}
	if len(l.Nodes()) == 1 {
		fmt.Fprintf(a.out, "ask its agent with: weir --socket %s status\n", l.Socket())
		return
	}
	for _, n := range l.Nodes() {
		var pods []string
		for _, p := range n.Record.Pods {
			pods = append(pods, p.Key())
		}
		fmt.Fprintf(a.out, "node %s: %s\n  ask its agent with: weir --socket %s status\n", n.Record.NodeName, or(strings.Join(pods, ", ")), n.Socket())
	}
	fmt.Fprintf(a.out, "the agents watch a copy of the directory; change policies there: %s\n", l.Record.SourceDir)
}

// labFaults returns the commands that break and repair a running lab.
func labFaults(o *labOptions) []*cobra.Command {
	command := func(use, short string, run func(context.Context, *lab.Lab, []string) error) *cobra.Command {
		return &cobra.Command{Use: use, Short: short, Args: exactArgs(strings.Count(use, " ")), RunE: func(c *cobra.Command, args []string) error {
			l, err := openLab(o.dir)
			if err != nil {
				return err
			}
			return run(c.Context(), l, args)
		}}
	}
	var wipe bool
	stop := command("stop NODE|etcd|api", "stop a node's agent, etcd or the API server; the pods and their traffic continue", func(_ context.Context, l *lab.Lab, args []string) error {
		switch args[0] {
		case "etcd":
			return l.StopEtcd(wipe)
		case "api":
			return l.StopAPI(wipe)
		}
		if wipe {
			return usageError{"--wipe is only for etcd and api"}
		}
		n, err := l.NodeNamed(args[0])
		if err != nil {
			return err
		}
		return n.StopAgent()
	})
	stop.Flags().BoolVar(&wipe, "wipe", false, "also delete the data of etcd or of the API server")
	return []*cobra.Command{
		command("cut NODE NODE", "drop all packets between two nodes", func(ctx context.Context, l *lab.Lab, args []string) error {
			return l.Cut(ctx, args[0], args[1])
		}),
		command("heal", "let packets pass again between all nodes that were cut", func(ctx context.Context, l *lab.Lab, _ []string) error { return l.Heal(ctx) }),
		stop,
		command("start NODE|etcd|api", "start a node's agent, etcd or the API server after it was stopped", func(ctx context.Context, l *lab.Lab, args []string) error {
			switch args[0] {
			case "etcd":
				return l.StartEtcd()
			case "api":
				return l.StartAPI()
			}
			n, err := l.NodeNamed(args[0])
			if err != nil {
				return err
			}
			return n.StartReady(func(socket string) error { return client.WaitReady(ctx, socket, version.String()) })
		}),
	}
}
