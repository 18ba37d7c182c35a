package cmd

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/recording"
	"github.com/weirnet/weir/cli/ui"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/workspace"
)

// uiSources are the sources of weir ui besides an agent or a relay.
type uiSources struct {
	live      liveCluster
	files     offline
	fileFlags []*pflag.Flag
}

// flags adds those of a cluster, and those of weir policy table that choose how a folder is read.
func (s *uiSources) flags(c *cobra.Command) *cobra.Command {
	s.live.agentFlags(c)
	s.files.flags(&cobra.Command{}).Flags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "context" && c.Flags().Lookup(f.Name) == nil { // here --context is kubectl's
			c.Flags().AddFlag(f)
			s.fileFlags = append(s.fileFlags, f)
		}
	})

	c.Flags().Lookup("namespace").Usage += "; without DIR, the page opens with this namespace if you give it"
	s.files.command = c
	return c
}

func (s *uiSources) readFolder(path string) (ui.FolderInput, error) {
	f, err := s.files.readArgs([]string{path})
	if err != nil {
		return ui.FolderInput{}, err
	}

	in := ui.FolderInput{Path: f.Path, Sketch: f.Sketch, RemoteReleases: f.RemoteReleases}
	for _, p := range slices.Concat(f.Gaps, f.Unread, workspace.AddressWarning(f, "", "")) {
		in.Unread = append(in.Unread, p.String())
	}
	return in, nil
}

// runUI chooses the source of the page.
func (a *app) runUI(ctx context.Context, o uiOptions, s *uiSources, args []string) error {
	if len(args) > 0 {
		return a.serveFolderUI(ctx, o, s, args[0])
	}

	for _, f := range s.fileFlags {
		if !f.Changed {
			continue
		}
		if f.Name != "namespace" {
			return usageError{"--" + f.Name + " says how a directory is read; give DIR, or leave the flag out"}
		}
		o.fragment = "#namespace=" + f.Value.String()
	}

	wanted, err := s.live.wanted()
	if err != nil {
		return err
	}
	if !wanted {
		return a.serveUI(ctx, o)
	}

	source, err := s.live.flows(ctx)
	if err != nil {
		return err
	}
	defer source.Close()
	kube, err := kubeclient.New(s.live.options)
	if err != nil {
		return err
	}

	page := &ui.Page{
		Source:       source,
		Filters:      parseFilters,
		Diff:         o.diff,
		SelectorKeys: kube.SelectorKeys,
	}
	if o.folders.paths != nil {
		page.Unapplied = recording.Unapplied{Cluster: s.live.cluster(), Files: policyFiles(s.live.command, o.folders.paths...)}
	}
	return a.servePage(ctx, page, o)
}

// serveFolderUI serves the table of a folder until ctx ends, or until a reading of the folder does not end.
func (a *app) serveFolderUI(ctx context.Context, o uiOptions, s *uiSources, path string) error {
	if o.Address != "" || o.folders.paths != nil || s.live.chosen() {
		return usageError{"DIR is shown without an agent; leave out --server, --folder and the flags of a cluster"}
	}

	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	view := &ui.FolderView{Path: path, Read: func() (ui.FolderInput, error) {
		in, err := s.readFolder(path)
		if errors.Is(err, repo.ErrEndless) {
			stop(err)
		}
		return in, err
	}}
	if _, err := view.Table(); err != nil {
		return err
	}

	err := a.servePage(ctx, &ui.Page{Folder: view}, o)
	if cause := context.Cause(ctx); errors.Is(cause, repo.ErrEndless) {
		return cause
	}
	return err
}
