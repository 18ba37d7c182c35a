package workspace

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/pkg/source"
)

// checkout is a temporary folder with a git revision.
type checkout struct {
	dir   string
	label string // replaces dir in the names of files
}

// revision is an argument that is no path.
type revision struct {
	arg     string
	name    string // for git
	from    string // a folder of the repository, on the disk
	path    string // of the side, starting at from
	hasPath bool   // the user wrote REV:PATH
}

// parseRevision takes a missing path from the other side's argument.
func parseRevision(arg, other string) revision {
	rev := revision{arg: arg, from: "."}
	rev.name, rev.path, rev.hasPath = strings.Cut(arg, ":")
	if rev.hasPath {
		return rev
	}

	info, err := os.Stat(other)
	switch {
	case err != nil:
		_, rev.path, _ = strings.Cut(other, ":")
	case info.IsDir():
		rev.from = other
	case info.Mode().IsRegular():
		rev.from = filepath.Dir(other)
		rev.path = filepath.Base(other)
	}
	return rev
}

// openBase opens the old side of a comparison with head.
func (r *reader) openBase(ctx context.Context, arg, head string) (*Side, error) {
	if Exists(arg) {
		side := &Side{reader: r, path: arg}
		if IsFolder(arg) && IsFolder(head) {
			side.useOwnValues(head, arg)
		}
		return side, nil
	}

	rev := parseRevision(arg, head)
	side, err := r.checkOut(ctx, rev, rev.name+":")
	if err != nil {
		return nil, err
	}

	// Without a path of its own, an absent base means that the change adds the first policies.
	if side.absent && rev.hasPath {
		return nil, rev.missingError(strings.TrimPrefix(side.Name(), rev.name+":"))
	}
	return side, nil
}

// openHead opens the new side of a comparison with base. Its files keep their plain names, which code scanning needs.
func (r *reader) openHead(ctx context.Context, arg, base string) (*Side, error) {
	if Exists(arg) {
		return &Side{reader: r, path: arg}, nil
	}

	rev := parseRevision(arg, base)
	side, err := r.checkOut(ctx, rev, "")
	if err != nil {
		return nil, err
	}

	if side.absent {
		return nil, rev.missingError(side.Name())
	}
	return side, nil
}

func (rev revision) missingError(path string) error {
	return fmt.Errorf("the revision %s has no %s; correct the path", rev.name, path)
}

// checkOut writes a revision into a temporary folder, whose files are shown with a label before their names.
func (r *reader) checkOut(ctx context.Context, rev revision, label string) (*Side, error) {
	top, err := os.MkdirTemp("", "weir-revision-")
	if err != nil {
		return nil, err
	}
	r.checkouts = append(r.checkouts, checkout{dir: top, label: label})

	dir, err := repo.Checkout(ctx, rev.from, rev.name, top)
	if errors.Is(err, repo.ErrNoRevision) {
		_, missing := folder.Stat(rev.arg)
		return nil, fmt.Errorf("%w\nit is also %w", missing, err)
	}
	if err == nil && r.options.RunRender != nil {
		err = repo.AddHistory(ctx, rev.from, rev.name, top)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the revision %s: %w", rev.name, err)
	}

	path := filepath.Join(dir, rev.path)
	if !strings.HasPrefix(path, top) {
		return nil, fmt.Errorf("%s leaves the repository; give a path inside it", rev.arg)
	}

	side := &Side{reader: r, path: path, absent: !Exists(path), standsFor: filepath.Join(rev.from, rev.path)}
	side.label = label
	if !side.absent {
		side.useOwnValues(rev.from, dir)
	}
	return side, nil
}

// useOwnValues lets a side read its own copies of the files of --values, or a change of those would
// go unseen. The folder counterpart is to that side what dir is to the given files.
func (s *Side) useOwnValues(dir, counterpart string) {
	dir, _ = filepath.Abs(dir) // without a current folder, Rel fails or the copy is missing

	s.valueFiles = slices.Clone(s.reader.options.ValueFiles)
	for i, file := range s.valueFiles {
		absolute, _ := filepath.Abs(file)
		relative, err := filepath.Rel(dir, absolute)
		own := filepath.Join(counterpart, relative)
		if err == nil && Exists(own) {
			s.valueFiles[i] = own
			continue
		}

		text := "these values also count for " + s.Name() + ", which has no such file"
		s.Warn(source.Problem{File: s.FileName(file), Warning: true, Text: text})
	}
}
