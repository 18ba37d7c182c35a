package cmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/internal/offline/repo"
	"github.com/weirnet/weir/pkg/filesource"
	"github.com/weirnet/weir/pkg/source"
)

const revisionHelp = "Either side may be a git revision: REV:PATH, with PATH from the current folder, or REV alone for the path of the other side."

// checkout is a temporary folder with a git revision.
type checkout struct {
	dir   string
	label string // replaces dir in the names of files
}

func isPath(arg string) bool {
	_, err := os.Lstat(arg)
	return err == nil || arg == filesource.Stdin
}

// side returns the path for an argument of diff or ci, and checks it out if it is a revision.
// Files of the new side keep their plain names, which code scanning needs. The caller must call
// removeCheckouts.
func (in *input) side(ctx context.Context, arg, other string, old bool) (string, error) {
	if isPath(arg) {
		if old && isFolder(arg) && isFolder(other) {
			in.useOwnValues(arg, other, arg)
		}
		return arg, nil
	}
	revision, path, explicit := strings.Cut(arg, ":")
	from := "."
	switch info, err := os.Stat(other); {
	case explicit:
	case err != nil:
		_, path, _ = strings.Cut(other, ":")
	case info.IsDir():
		from = other
	case info.Mode().IsRegular():
		from, path = filepath.Dir(other), filepath.Base(other)
	}
	c := checkout{}
	if old {
		c.label = revision + ":"
	}
	var err error
	if c.dir, err = os.MkdirTemp("", "weir-revision-"); err != nil {
		return "", err
	}
	in.checkouts = append(in.checkouts, c)
	dir, err := repo.Checkout(ctx, from, revision, c.dir)
	if errors.Is(err, repo.ErrNoRevision) {
		_, missing := filesource.Stat(arg)
		return "", fmt.Errorf("%w\nit is also %w", missing, err)
	} else if err != nil {
		return "", fmt.Errorf("reading the revision %s: %w", revision, err)
	}
	path = filepath.Join(dir, path)
	switch {
	case !strings.HasPrefix(path, c.dir):
		return "", fmt.Errorf("%s leaves the repository; give a path inside it", arg)
	case isPath(path):
		in.useOwnValues(path, from, dir)
		return path, nil
	case old && !explicit: // the change adds the first policies
		in.rendered.Store(path, &filesource.Rendered{})
		return path, nil
	}
	return "", fmt.Errorf("the revision %s has no %s; correct the path", revision, strings.TrimPrefix(in.fileName(path), c.label))
}

// useOwnValues lets a side read its own copies of the files of --values, or a change of those would
// go unseen. The folder counterpart is to that side what folder is to the given files.
func (in *input) useOwnValues(side, folder, counterpart string) {
	files := slices.Clone(in.repo.ValueFiles)
	folder, _ = filepath.Abs(folder) // without a current folder, Rel fails or the copy is missing
	for i, file := range files {
		absolute, _ := filepath.Abs(file)
		relative, err := filepath.Rel(folder, absolute)
		if own := filepath.Join(counterpart, relative); err == nil && isPath(own) {
			files[i] = own
		} else {
			in.tell([]source.Problem{{File: in.fileName(file), Warning: true, Text: "these values also count for " + in.fileName(side) + ", which has no such file"}})
		}
	}
	if in.valueFiles == nil {
		in.valueFiles = map[string][]string{}
	}
	in.valueFiles[side] = files
}

func (in *input) revisionFlags(c *cobra.Command) {
	c.Flags().BoolVar(&in.skipRevisions, "skip-revisions", false, "accept that Flux or Argo CD move to another branch or tag, which is not read")
}

// checkRevisions fails if the new side makes Flux or Argo CD deploy another revision. With
// --skip-revisions it returns warnings instead.
func (in *input) checkRevisions(oldPath, newPath string) (warnings []source.Problem, err error) {
	old, _ := in.repositories.Load(oldPath)
	now, _ := in.repositories.Load(newPath)
	if old == nil || now == nil {
		return nil, nil
	}
	problems := in.describeGaps(now.(*repo.Result).ChangedRevisions(old.(*repo.Result)))
	for i := range problems {
		problems[i].Warning = in.skipRevisions
		if !in.skipRevisions {
			problems[i].Text += ", then give --skip-revisions"
		}
	}
	return warningsOf(problems), requireRead(problems)
}

func (in *input) removeCheckouts() {
	for _, c := range in.checkouts {
		if err := os.RemoveAll(c.dir); err != nil {
			in.command.PrintErrln("weir:", err)
		}
	}
	in.checkouts = nil
}
