package cmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirnet/weir/cli/layout"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/version"
)

// Exit codes.
const (
	exitOK     = 0
	exitNo     = 1 // the answer is "no"
	exitFailed = 2 // no answer: wrong usage, no agent, or another failure
	// exitPipe is the code of a command whose reader went away (SIGPIPE), as shells report it.
	exitPipe = 128 + int(syscall.SIGPIPE)
)

// defaultSocket is where an agent with default settings listens.
const defaultSocket = "/var/run/weir/weir.sock"

// app is what every command shares.
type app struct {
	out      io.Writer
	errOut   io.Writer
	width    int // of the terminal behind out; 0: there is none
	errWidth int // likewise for errOut
	socket   string
	format   string // table, json, or one of the command's moreFormats

	args   []string     // the command line
	remote *remoteAgent // stands in for the socket, with --live

	progress progress
}

// exitError ends weir with an exit code and without a message: the command has printed
// everything already. Every other error is printed and ends with exitFailed.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// errNo ends a command whose answer is no.
const errNo = exitError(exitNo)

// usageError is wrong usage; its text says what to do.
type usageError struct{ text string }

func (e usageError) Error() string { return e.text }

// Execute runs the command line and returns the exit code.
func Execute(args []string, out, errOut io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	defer keepPipes()()
	a := &app{out: out, errOut: errOut, width: terminalWidth(out), errWidth: terminalWidth(errOut), args: args}
	root := a.root()
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(errOut)
	command, err := root.ExecuteContextC(ctx)
	err, gone := withoutPipe(err)
	a.progress.stop()
	var exit exitError
	switch {
	case err == nil && gone:
		return exitPipe
	case err == nil:
		return exitOK
	case errors.As(err, &exit):
		return int(exit)
	}
	fmt.Fprintln(errOut, layout.Wrap("weir: "+withClusterHint(command, err).Error(), a.errWidth))
	return exitFailed
}

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "weir",
		Short: "Inspect and test the network policy of pods",
		Long: "weir tests policies in files without an agent. It also asks the agent of this node or those of a cluster, " +
			"reads the node's BPF maps, and runs labs.\n\n" +
			"The exit code is 0 for success, and 1 if the answer is \"no\". It is 2 if there is no answer, because of wrong usage, " +
			"a missing agent or another failure.\n\n" +
			repoHelp,
		Version:       version.Long(),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          noCommand,
		RunE:          func(c *cobra.Command, _ []string) error { return c.Help() },
		PersistentPreRunE: func(c *cobra.Command, _ []string) error {
			letSignalsEnd(c)
			a.showProgress(c)
			return a.checkFormat(c)
		},
	}
	socket := os.Getenv("WEIR_SOCKET_PATH")
	if socket == "" {
		socket = defaultSocket
	}
	root.PersistentFlags().StringVar(&a.socket, "socket", socket, "Unix socket of the agent; WEIR_SOCKET_PATH sets it too")
	root.PersistentFlags().StringVarP(&a.format, "output", "o", "table", "format of the output: table or json; some commands have more")
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if wrong := noCommand(c, c.Flags().Args()); wrong != nil && c.HasAvailableSubCommands() {
			return wrong // the flag may be right for the command that was meant
		}
		if name, ok := strings.CutPrefix(err.Error(), "unknown flag: --"); ok {
			var known []string
			c.Flags().VisitAll(func(f *pflag.Flag) { known = append(known, f.Name) })
			if near := spell.Near(name, known); near != "" {
				return usageError{fmt.Sprintf("%s; did you mean --%s?", err, near)}
			}
		}
		return usageError{fmt.Sprintf("%s; see %s --help", err, c.CommandPath())}
	})
	root.SetHelpFunc(a.printHelp)
	addCommands(root, "Test policies", a.withContexts(a.policy()))
	addCommands(root, "Observe a cluster", a.status(), a.observe(), a.why(), a.flows(), a.ui(), a.checkCluster(), a.encryption(), a.sysdump())
	addCommands(root, "Connect clusters", a.mesh())
	addCommands(root, "Inspect a node", a.endpoint(), a.identity(), a.ip(), a.service(), a.fqdn(), a.node(), a.egress(), a.source(),
		a.monitor(), a.bpf(), a.config(), a.log())
	addCommands(root, "Run a lab", a.lab())
	root.AddCommand(a.version(), a.dialStdio(), a.serveClusterUI(), inputTopic())
	a.addNodeFlags(root)
	addContextAlias(root)
	if asPlugin() {
		root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl weir"}
	}
	return root
}

// Root returns all commands, for cli/reference, which writes docs/cli.md from them.
func Root() *cobra.Command { return (&app{out: io.Discard, errOut: io.Discard}).root() }

// agent makes a client of the local agent, which dials nothing before its first call, or returns that of --node.
func (a *app) agent() *client.Client {
	if a.remote != nil {
		return a.remote.client()
	}
	return client.New(a.socket, version.String())
}

// exactArgs is cobra.ExactArgs with an error that shows the form.
func exactArgs(n int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) != n {
			return usageError{spell.Count(len(args), "argument") + " given; usage: " + c.UseLine()}
		}
		return nil
	}
}

// atMostArgs is cobra.MaximumNArgs with an error that shows the form.
func atMostArgs(n int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) > n {
			return usageError{spell.Count(len(args), "argument") + " given; usage: " + c.UseLine()}
		}
		return nil
	}
}

// atLeastArgs is cobra.MinimumNArgs with an error that shows the form.
func atLeastArgs(n int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) < n {
			return usageError{spell.Count(len(args), "argument") + " given; usage: " + c.UseLine()}
		}
		return nil
	}
}

// noCommand refuses arguments for a command that only has subcommands.
func noCommand(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		if near := meantCommand(c, args[0]); near != "" {
			return usageError{fmt.Sprintf("%q is not a command of %s; did you mean %s?", args[0], c.CommandPath(), near)}
		}
		return usageError{fmt.Sprintf("%q is not a command of %s; see %s --help", args[0], c.CommandPath(), c.CommandPath())}
	}
	return nil
}

// group is a command that only has subcommands.
func group(use, short string, children ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: noCommand, RunE: func(c *cobra.Command, _ []string) error { return c.Help() }}
	c.AddCommand(children...)
	return c
}
