package cmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	stdlog "log"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/proxymap"
	"github.com/weirnet/weir/pkg/service/healthcheck"
	"github.com/weirnet/weir/pkg/version"
	"github.com/weirnet/weir/proxy/socket"
)

type options struct {
	socket, stateDir, netns, build, readyFile string
	root                                      bpf.Root
	drain                                     time.Duration
	stay                                      bool
}

// Execute runs weir-proxy and returns its exit code: 0, 1 after a failure, 2 for wrong arguments.
func Execute(args []string, stdout, stderr io.Writer) int {
	var o options
	flags := pflag.NewFlagSet("weir-proxy", pflag.ContinueOnError)
	flags.SetOutput(stdout)
	flags.StringVar(&o.socket, "socket", "", "unix socket for the agent; a proxy that already serves it is replaced without loss")
	flags.StringVar(&o.stateDir, "state-dir", "", "directory for the last policy and the learned names")
	flags.StringVar(&o.root.Path, "bpf-root", "", "directory of the agent's pinned maps")
	flags.StringVar(&o.netns, "netns", "", "wait for this network namespace, enter it, and drop the capabilities that are not needed")
	flags.StringVar(&o.build, "build", "", "text by which the agent recognises this binary")
	flags.StringVar(&o.readyFile, "ready-file", "", "file to create when a former proxy is no longer needed")
	flags.DurationVar(&o.drain, "drain", 10*time.Minute, "time that open connections get after SIGTERM or a hand-over")
	flags.BoolVar(&o.stay, "stay", false, "after a hand-over, exit only at SIGTERM; for supervisors that restart a process")
	healthChecks := flags.String("health-checks", "", "only answer the health checks of load balancers, from this file of the agent: STATE-DIR/outside/health-checks.json")
	pingSocket := flags.String("ping", "", "only ask the proxy behind this socket, and fail if it hangs; for a liveness probe")
	showVersion := flags.Bool("version", false, "print the version")
	err := flags.Parse(args)
	switch {
	case errors.Is(err, pflag.ErrHelp):
		return 0
	case err == nil && *showVersion:
		fmt.Fprintln(stdout, "weir-proxy", version.String())
		return 0
	case err == nil && (*healthChecks != "" || *pingSocket != ""):
		if flags.NFlag() > 1 || flags.NArg() > 0 {
			err = errors.New("give --health-checks or --ping alone")
		}
	case err == nil && (o.socket == "" || o.stateDir == "" || o.root.Path == "" || flags.NArg() > 0):
		err = errors.New("give --socket, --state-dir and --bpf-root, and no arguments")
	}
	if err != nil {
		fmt.Fprintf(stderr, "weir-proxy: %v; see weir-proxy --help\n", err)
		return 2
	}

	if *pingSocket != "" {
		if err := ping(*pingSocket); err != nil {
			fmt.Fprintln(stderr, "weir-proxy:", err)
			return 1
		}
		return 0
	}

	signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP) // the reader of the log may end before the proxy
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	stdlog.SetOutput(io.Discard) // libraries would quote the traffic of pods there
	log := slog.New(slog.NewTextHandler(stderr, nil)).With("pid", os.Getpid())
	if *healthChecks != "" {
		healthcheck.Follow(ctx, *healthChecks, log)
		return 0
	}
	switch err = o.awaitAgent(ctx, log); {
	case err != nil || ctx.Err() != nil:
	case o.netns != "":
		err = socket.Enter(o.netns, append(args, "--netns="))
	default:
		err = run(ctx, o, log)
	}
	if err != nil {
		log.Error("weir-proxy failed", "error", err)
		return 1
	}
	return 0
}

// awaitAgent waits until the agent has made the namespace and the maps, or until ctx ends.
func (o options) awaitAgent(ctx context.Context, log *slog.Logger) error {
	for first := true; ctx.Err() == nil; first = false {
		_, err := os.Stat(o.root.Map(proxymap.ListenersName))
		if !errors.Is(err, os.ErrNotExist) && (o.netns == "" || socket.IsNetns(o.netns)) {
			return err
		}
		if first {
			log.Info("waiting for the agent's first HTTP or DNS rule", "bpf-root", o.root.Path, "netns", o.netns)
			if err := o.tellReady(); err != nil {
				return err
			}
		}
		time.Sleep(tick)
	}
	return nil
}
