package cmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/google/shlex"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/cli/ui"
	"github.com/weirnet/weir/offline/ci"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/render"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// uiOptions are the flags of weir ui.
type uiOptions struct {
	flowServer
	port                       uint16
	folders                    pathsFlag
	fragment                   string // of the printed address
	node, cluster, enforcement string // with which the folder is read
	ingressPods                string // likewise
}

func (a *app) ui() *cobra.Command {
	o := uiOptions{cluster: clusterName, enforcement: "default"}
	sources := &uiSources{}
	c := &cobra.Command{Use: "ui [DIR]", Short: "show flows, or who can reach whom, in a browser", Args: atMostArgs(1),
		Long: "The command serves a page on 127.0.0.1 and prints its address, which contains a secret. " +
			"The page shows the flows of this node's agent, or with --server those of a relay. It changes nothing. " +
			"See https://weirnet.github.io/weir/flows/#web-ui\n\n" +
			"With DIR, the command needs no agent, and the page shows who can reach whom, as weir policy table does. " +
			"The input flags and the repository flags say how DIR is read; see \"weir help input\".",
		Example: "  weir ui examples/shop   # who can reach whom (until interrupted)\n  weir ui --live          # the flows of all nodes (needs a cluster)",
		RunE:    func(c *cobra.Command, args []string) error { return a.runUI(c.Context(), o, sources, args) }}
	o.addFlags(c.Flags())
	c.Flags().Uint16Var(&o.port, "port", 0, "port of the page (default: any free one)")
	c.Flags().VarP(&o.folders, "folder", "f", "directory with the policies and pods on which the page tries changes; with --live, the map shows what they would cut; may be repeated (default: the agent's source-dir)")
	return sources.flags(c)
}

// serveUI serves the page until ctx ends.
func (a *app) serveUI(ctx context.Context, o uiOptions) error {
	if o.Address == "" {
		agent := a.agent()
		config, err := agent.Config(ctx)
		if err != nil {
			return err
		}
		if o.folders.paths == nil && config.PolicyDir != "" {
			o.folders.paths = []string{config.PolicyDir}
		}
		o.node, o.cluster, o.enforcement = config.NodeName, config.ClusterName, string(config.PolicyMode)
		o.ingressPods = config.IngressPods
	}
	source, err := o.client(a.socket)
	if err != nil {
		return err
	}
	defer source.Close()
	if _, err := source.GetStatus(ctx, &flowv1.GetStatusRequest{}); err != nil {
		return livecluster.WithFlowsAdvice(source, err)
	}
	return a.servePage(ctx, &ui.Page{Source: source, Filters: parseFilters, Diff: o.diff}, o)
}

// servePage gives a page its secret, and serves it until ctx ends.
func (a *app) servePage(ctx context.Context, page *ui.Page, o uiOptions) error {
	l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", o.port))
	if err != nil {
		return fmt.Errorf("%w; give another --port", err)
	}
	page.Secret = rand.Text()
	s := &http.Server{Handler: page.Handler(), ReadHeaderTimeout: time.Minute}
	defer context.AfterFunc(ctx, func() { s.Close() })()
	a.progress.stop()
	fmt.Fprintf(a.out, "open http://%s/%s/%s in a browser; end with Ctrl-C\n", l.Addr(), page.Secret, o.fragment)
	if err := s.Serve(l); ctx.Err() == nil {
		return err
	}
	return nil
}

// parseFilters reads the filter flags of weir observe from a line of text.
func parseFilters(text string) (*flowv1.Filters, error) {
	var conditions flowConditions
	fl := pflag.NewFlagSet("filter", pflag.ContinueOnError)
	fl.SetOutput(io.Discard)
	conditions.addFlags(fl)
	fl.Uint32("last", 0, "begin the view Flows with this `NUMBER` of flows") // the page reads it
	words, err := shlex.Split(text)
	if err == nil {
		err = fl.Parse(words)
	}
	if err == nil && fl.NArg() > 0 {
		err = fmt.Errorf("%q needs a flag before it", fl.Arg(0))
	}
	if err != nil {
		return nil, fmt.Errorf("%w\n\n%s", err, fl.FlagUsages())
	}
	allow, deny, err := conditions.filters()
	return wire.Filters(allow, deny), err
}

// diff compares the folder with a copy in which a draft replaces a policy.
func (o uiOptions) diff(id string, draft []byte) (string, error) {
	paths := o.folders.paths
	if paths == nil {
		return "", errors.New("trying a change needs a directory with the policies and pods: start weir ui with --folder, or run: weir policy diff OLD NEW")
	}
	mode, err := policytypes.ParseMode(o.enforcement)
	if err != nil {
		return "", err
	}
	old, err := folder.Read(paths[0], folder.Options{ClusterName: o.cluster, IngressPods: o.ingressPods, NodeName: o.node, Labels: labels.DefaultFilter()}, mode, paths[1:]...)
	if err != nil {
		return "", err
	}
	old = old.WithoutCalico() // the draft is for agents
	now, err := old.Replace(id, draft)
	if err != nil {
		return "", err
	}
	d, err := ci.Compare(old, now, nil)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	fmt.Fprintf(&text, "Compared with the pods and policies in %s.\n", strings.Join(paths, ", "))
	if !d.Empty() {
		text.WriteString("\n") // the page marks what follows as changes
	}
	err = render.DiffList(&text, d, false)
	return strings.ReplaceAll(text.String(), paths[0]+"/", ""), err
}
