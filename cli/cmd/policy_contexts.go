package cmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/offline/folder"
)

// contexts is the value of --context: clusters in which the same policies are judged.
type contexts struct {
	names, paths []string
	current      string // the path of the context that is being judged, if there is one
}

func (x *contexts) String() string { return strings.Join(x.names, ",") }
func (x *contexts) Type() string   { return "context" }

func (x *contexts) Set(text string) error {
	name, path, _ := strings.Cut(text, "=")
	switch {
	case name == "" || path == "":
		return errors.New("give NAME=DIR, such as prod=clusters/prod (for a context of the kubeconfig, give --kube-context)")
	case slices.Contains(x.names, name):
		return errors.New("another context has this name, so choose a different one")
	}
	x.names, x.paths = append(x.names, name), append(x.paths, path)
	return nil
}

// withContexts makes the subcommands that have the flag --context run once for each context.
func (a *app) withContexts(parent *cobra.Command) *cobra.Command {
	for _, c := range parent.Commands() {
		flag := c.Flags().Lookup("context")
		if flag == nil {
			continue
		}
		x, check, run := flag.Value.(*contexts), c.Args, c.RunE
		// alone reports whether the contexts stand in for the command's only path.
		alone := func(args []string) bool {
			pathGiven := len(args) > 0 || c.Flags().Changed("folder")
			return !pathGiven && len(x.paths) > 0 && check(c, x.paths[:1]) == nil
		}
		c.Args = func(_ *cobra.Command, args []string) error {
			all := slices.Concat(args, x.paths)
			if i := slices.Index(all, folder.Stdin); i >= 0 && slices.Contains(all[i+1:], folder.Stdin) {
				return usageError{"- is given twice, but there is only one standard input; write one of the inputs to a file"}
			}
			if alone(args) {
				return nil
			}
			return check(c, args)
		}
		c.RunE = func(_ *cobra.Command, args []string) error {
			if len(x.paths) == 0 {
				return run(c, args)
			}
			return a.eachContext(c, x, func() error {
				if alone(args) {
					return run(c, []string{x.current})
				}
				return run(c, args)
			})
		}
	}
	return parent
}

// eachContext prints the answers of several contexts under headings, or as one JSON object
// by name. It goes on after a failure, and ends with the highest exit code.
func (a *app) eachContext(c *cobra.Command, x *contexts, run func() error) error {
	if len(x.paths) == 1 {
		x.current = x.paths[0]
		return run()
	}
	for _, name := range []string{"junit", "tap", "sarif", "markdown", "format"} {
		if c.Flags().Changed(name) {
			return usageError{"--" + name + " writes the report of one context; run the command once for each --context"}
		}
	}
	if !slices.Contains([]string{"table", "json", "markdown"}, a.format) {
		return usageError{"--output " + a.format + " shows one context; run the command once for each --context"}
	}
	out, worst, answers := a.out, exitError(exitOK), map[string]json.RawMessage{}
	heading := "##"
	if a.width > 0 && a.format == "table" {
		heading = "===="
	}
	for i, name := range x.names {
		var answer bytes.Buffer
		if a.format == "json" {
			a.out = &answer
		} else if _, err := fmt.Fprintf(out, "%s%s context %s\n\n", strings.Repeat("\n", min(i, 1)), heading, name); err != nil {
			return err
		}
		x.current = x.paths[i]
		err := run()
		a.out, answers[name] = out, answer.Bytes() // null without an answer
		if _, gone := withoutPipe(err); gone || errors.As(err, new(usageError)) {
			return err
		}
		var code exitError
		if err != nil && !errors.As(err, &code) {
			printWarning(c, fmt.Sprintf("weir: context %s: %s", name, err))
			code = exitFailed
		}
		worst = max(worst, code)
	}
	if err := a.show(answers, func() error { return nil }); err != nil || worst == exitOK {
		return err
	}
	return worst
}
