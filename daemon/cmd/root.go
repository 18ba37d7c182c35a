package cmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/rtnl"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/version"
)

// Times within which the agent must have started and stopped.
const (
	startTimeout = 2 * time.Minute
	stopTimeout  = 15 * time.Second
)

// helpWidth is how wide the list of settings is.
const helpWidth = 120

// settingsHelp says where settings are read from.
const settingsHelp = "Every flag is also a key of the YAML file of --config (mtu: 1400) and an environment variable: WEIR_ followed by the\n" +
	"flag's name in capitals, with _ instead of - (WEIR_IPV4_POOL is --ipv4-pool). A flag wins over the variable, the variable\n" +
	"over the file."

// Execute runs weir-agent and returns the exit code: 0 stopped by a signal, 1
// failed, 2 wrong usage.
func Execute(args []string, out, errOut io.Writer) int {
	exit := 0
	fail := func(code int, err error) {
		fmt.Fprintf(errOut, "weir-agent: %s\n", err)
		exit = code
	}
	if slices.Contains(args, "--version") {
		args = []string{"version"}
	}
	root := commands(out, errOut, fail)
	root.SetArgs(args)
	if err := root.Execute(); err != nil {
		fail(2, err)
	}
	return exit
}

// machineDefaults describes the defaults that differ between machines.
var machineDefaults = map[string]string{
	"node-name":                 "the host name",
	"regenerations-in-parallel": "the number of CPUs, at least 2",

	"endpoint-max-regenerations-in-parallel": "the number of CPUs, at least 2",
}

// Root returns the commands with the settings as flags, for the manual pages. They cannot be run.
func Root() *cobra.Command {
	root := commands(nil, nil, nil)
	root.Long += "\n\n" + settingsHelp
	root.Flags().AddFlagSet((&Config{}).flags())
	for name, text := range machineDefaults {
		root.Flag(name).DefValue = text
	}
	return root
}

func commands(out, errOut io.Writer, fail func(code int, err error)) *cobra.Command {
	withConfig := func(run func(*Config) error) func(*cobra.Command, []string) {
		return func(c *cobra.Command, args []string) {
			cfg, err := Load(args, os.Environ())
			switch {
			case errors.Is(err, pflag.ErrHelp):
				fmt.Fprintf(out, "%s\n\nUsage: %s [FLAGS]\n\n%s\n\n%s", c.Long, c.CommandPath(), settingsHelp, (&Config{}).flags().FlagUsagesWrapped(helpWidth))
			case err != nil:
				fail(2, err)
			default:
				if err := run(cfg); err != nil {
					fail(1, err)
				}
			}
		}
	}
	root := &cobra.Command{
		Use: "weir-agent", Short: "connect the pods of a node and enforce their network policies", DisableFlagParsing: true, SilenceErrors: true, Args: cobra.ArbitraryArgs,
		Long: "weir-agent manages the pods of one node: identities, policy, data plane. It needs root and runs until SIGTERM or SIGINT;\n" +
			"traffic goes on without it. To see how it is: weir status\n\n" +
			"weir-agent cleanup   undoes what agents with the same flags changed on the node\n" +
			"weir-agent convert   prepares the node for an older version, which you start next\n" +
			"weir-agent hive      prints the modules and the steps of the start, with their dependencies\n" +
			"weir-agent preflight checks whether the host is fit for an agent with the same flags\n" +
			"weir-agent version   prints the version\n\n" +
			"Exit codes: 0 stopped by a signal, 1 failed, 2 wrong usage.",
		Run: withConfig(func(c *Config) error { return runAgent(c, errOut) }),
	}
	root.AddCommand(
		&cobra.Command{Use: "cleanup", Short: "undo the changes to the node", DisableFlagParsing: true,
			Run: func(cmd *cobra.Command, args []string) {
				dry, args := takeSwitch(args, "--dry-run")
				keepData, args := takeSwitch(args, "--keep-data")
				withConfig(func(c *Config) error { return cleanUp(c, dry, keepData, out) })(cmd, args)
			},
			Long: "cleanup removes links of pods, routes, pins, kernel settings and state that agents with these flags left on the node.\nWith --dry-run it lists them and removes nothing. With --keep-data it leaves data-dir, which has the stored policies."},
		&cobra.Command{Use: "convert", Short: "prepare the node for an older version", DisableFlagParsing: true,
			Run: func(cmd *cobra.Command, args []string) {
				to, args := takeFlag(args, "--to")
				err := checkTargetLayout(to)
				if err != nil && !slices.Contains(args, "--help") && !slices.Contains(args, "-h") {
					fail(2, err)
					return
				}
				withConfig(func(c *Config) error { return convert(c, out, errOut) })(cmd, args)
			},
			Long: "convert --to 3 prepares the node for an older version of weir-agent: it writes the identity numbers so that that version can\n" +
				"read them. 3 is the layout of the kernel's maps in all releases since 0.2.0. Stop the agent first, run this with the agent's flags,\n" +
				"and start the older version. Traffic goes on meanwhile. If convert is interrupted, run it again before that start."},
		&cobra.Command{Use: "hive", Short: "print the modules and the steps of the start", Run: func(*cobra.Command, []string) {
			if err := startup.Print(out, (&Config{}).modules(bpf.Root{}, "")); err != nil {
				fail(1, err)
			}
		}},
		&cobra.Command{Use: "preflight", Short: "check whether the host is fit for the agent", DisableFlagParsing: true,
			Run: withConfig(func(c *Config) error { return runPreflight(c, out) }),
			Long: "preflight checks the kernel, mounts, network and other software of the host against these flags, and prints the next step for\n" +
				"each problem. It changes nothing. Exit codes: 0 no problems or only warnings, 1 a check failed, 2 wrong usage."},
		&cobra.Command{Use: "version", Short: "print the version", Run: func(*cobra.Command, []string) { fmt.Fprintln(out, "weir-agent version", version.Long()) }},
	)
	root.CompletionOptions.DisableDefaultCmd = true
	return root
}

// takeSwitch takes a flag without a value out of args.
func takeSwitch(args []string, name string) (given bool, rest []string) {
	rest = slices.DeleteFunc(args, func(a string) bool { return a == name })
	return len(rest) < len(args), rest
}

// runAgent starts the modules and stops them at a signal or the first failure.
func runAgent(cfg *Config, logTo io.Writer) error {
	if os.Geteuid() != 0 {
		return errors.New("the agent loads programs into the kernel: run it as root")
	}
	log := newLogger(cfg, logTo)
	if err := prepare(); err != nil {
		return err
	}
	held, err := cfg.hold()
	if err != nil {
		return err
	}
	defer held.release()
	if err := cfg.checkModeSwitch(); err != nil {
		return err
	}
	if err := cfg.recallRouting(log); err != nil {
		return err
	}
	if err := cfg.closePodCIDRs(); err != nil {
		return err
	}
	if err := cfg.passHostPolicy(); err != nil {
		return err
	}
	ctx, cancel := signal.NotifyContext(context.Background(), unix.SIGTERM, unix.SIGINT)
	defer cancel()
	cfg.restoreHostPolicy(ctx, held.root, log)
	if err := cfg.prepareDropIn(); err != nil {
		return err
	}
	stopProbes, err := cfg.serveProbes()
	if err != nil {
		return err
	}
	defer stopProbes()
	defer cfg.withdrawDropIn(log)
	if err = cfg.awaitOtherPlugin(ctx, log); err == nil {
		err = cfg.connect(ctx, log)
	}
	if ctx.Err() != nil {
		return nil // stopped while waiting
	} else if err != nil {
		return err
	}
	if n, err := loader.DetachHiddenLinks(cfg.StateDir, held.root); err != nil {
		log.Warn("Programs of a former agent may stay attached until the next boot, if a second bpffs hides their pins", "error", err)
	} else if n > 0 {
		log.Warn("Detached programs of a former agent whose pins are hidden, probably by a second bpffs", "links", n)
	}
	if err := cfg.sizeTables(log); err != nil {
		return err
	}
	go manageHeap(ctx)
	rtnl.Keep()
	begun := startup.New(log)
	h := startup.Hive(begun, cfg.modules(held.root, bootID(log)))
	log.Info("Starting", "version", version.String(), "node", cfg.NodeName)
	start, done := context.WithTimeout(ctx, startTimeout)
	err = h.Start(log, start)
	done()
	if text, ok := strings.CutPrefix(fmt.Sprint(err), "failed to populate object graph: "); ok {
		err = errors.New(text) // the module's own error is enough
	}
	if err == nil {
		select {
		case <-ctx.Done():
			log.Info("Stopping; traffic goes on")
		case err = <-begun.Failed():
		}
	}
	stop, done := context.WithTimeout(context.Background(), stopTimeout)
	defer done()
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = nil // stopped while starting
	}
	return errors.Join(err, h.Stop(log, stop))
}

func newLogger(cfg *Config, to io.Writer) *slog.Logger {
	return cfg.log.Logger(to, cfg.LogFormat == "json")
}
