package folder

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
)

const (
	// Stdin is the path that stands for the standard input.
	Stdin = "-"
	// StdinName is the file name of the standard input in problems and rules.
	StdinName = "stdin"

	emptyFile = "is empty; check the command that wrote it"
)

// IsStream reports whether a path is Stdin or a pipe, such as <(helm template chart).
func IsStream(path string) bool {
	info, err := os.Stat(path)
	return path == Stdin || err == nil && info.Mode()&fs.ModeNamedPipe != 0
}

// Load reads folders, files or streams once. Wrong files are left out and reported. The error
// says that a path cannot be read at all.
func Load(paths []string, o Options) (*Snapshot, []source.Problem, error) {
	var plain []string
	var rendered []loaded
	var all Rendered
	for i, path := range paths {
		r, err := o.render(path)
		switch {
		case err != nil:
			return nil, nil, err
		case r == nil:
			plain = append(plain, path)
		case !slices.Contains(paths[:i], path):
			rendered, all.Gaps, all.Partial = append(rendered, r.load(o)...), append(all.Gaps, r.Gaps...), all.Partial || r.Partial
			if r.Charts != nil {
				o.charts = append(o.charts, r.Charts)
			}
		}
	}
	snap, problems, err := loadWith(plain, rendered, o)
	if err != nil {
		return nil, nil, err
	}
	snap.Gaps, snap.Partial = all.Gaps, snap.Partial || all.Partial || slices.ContainsFunc(snap.Skipped, mayCreatePods)
	return snap, problems, nil
}

// loadWith reads the files of paths, and joins them with the rendered ones.
func loadWith(paths []string, rendered []loaded, o Options) (*Snapshot, []source.Problem, error) {
	names, problems, err := listAll(paths, o)
	if err != nil {
		return nil, nil, err
	}
	recipes := filter(problems, func(p source.Problem) bool { return p.Warning })
	isRendered := map[string]bool{}
	for _, f := range rendered {
		isRendered[f.path] = true
	}
	names = filter(names, func(name string) bool { return !isRendered[o.fileName(filepath.Clean(name))] })
	files := make([]loaded, len(names))
	var g errgroup.Group
	g.SetLimit(runtime.GOMAXPROCS(0))
	for i, name := range names {
		g.Go(func() (err error) {
			files[i], err = loadFile(name, slices.Contains(paths, name), o)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, nil, err
	}
	var entries []entry
	files = append(files, rendered...)
	for _, f := range files {
		problems = append(problems, f.problems...)
		if f.rendered || len(source.Errors(f.problems)) == 0 {
			entries = append(entries, f.entry)
		}
	}
	empty := filter(problems, func(p source.Problem) bool { return p.Text == emptyFile })
	if len(empty) > 0 && len(empty) == len(files) && slices.Contains(paths, empty[0].File) && !o.MayBeEmpty {
		return nil, nil, fmt.Errorf("%s %s, or give an empty folder for no objects", empty[0].File, emptyFile)
	}
	j := join(entries, nil)
	applyToLive(j)
	snap, more := merge(j, o)
	workloads := familyOf(j)
	snap.derive(workloads, o.Replicas)
	snap.Skipped = skippedIn(j)
	unknown := manifest.UnknownKinds(snap.Skipped)
	if len(rendered) > 0 {
		unknown = summarizeUnknown(snap.Skipped)
	}
	unknown = append(unknown, snap.takeLeftOut(j)...)
	snap.Unread = slices.Concat(recipes, empty, unknown)
	for _, f := range files {
		if f.rest { // of a cluster
			f.contents.objects = filter(f.contents.objects, func(p k8s.Object) bool { return j.owner[p.ID()] == f.path })
		}
		snap.Objects, snap.Tests = append(snap.Objects, f.contents.objects...), append(snap.Tests, f.contents.tests...)
	}
	problems = slices.Concat(problems, more, snap.addCalico(j, o))
	snap.Setup = snap.setup(workloads.templates, o.charts, agentSettingsIn(j))
	snap.Refused = filter(problems, func(p source.Problem) bool {
		return !p.Warning && (isRendered[p.File] || slices.Contains(snap.Refused, p))
	})
	suggestVariables(problems, snap.Refused, files)
	return snap, append(problems, unknown...), nil
}

// Stat does the same as os.Stat for a path that a person gave, with an error for people.
func Stat(path string) (fs.FileInfo, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w; give a folder, a YAML file, or - for the standard input", path, errors.Unwrap(err))
	}
	return info, err
}

// listAll returns the files of the paths, each once, and the problems of subfolders.
func listAll(paths []string, o Options) (names []string, problems []source.Problem, err error) {
	seen := map[string]bool{}
	for _, p := range paths {
		listing := manifest.Listing{Files: []string{p}}
		if p != Stdin || o.Stream == nil {
			info, err := Stat(p)
			if err != nil {
				return nil, nil, err
			}
			if info.IsDir() {
				if err := manifest.Unrendered(p); err != nil {
					return nil, nil, err
				}
				if listing, err = manifest.Look(p); err != nil {
					return nil, nil, fmt.Errorf("reading policies and pods: %w", err)
				}
			}
		}
		for _, dir := range slices.Sorted(maps.Keys(listing.Failed)) {
			problems = append(problems, source.Problem{File: dir, Text: listing.Failed[dir].Error()})
		}
		for _, r := range listing.Recipes {
			problems = append(problems, source.Problem{File: r.Dir, Text: r.String(), Warning: true})
		}
		for _, name := range listing.Files {
			if clean := filepath.Clean(name); !seen[clean] {
				seen[clean], names = true, append(names, name)
			}
		}
	}
	return names, problems, nil
}

// loaded is a file that Load has read. Of a wrong file it holds the valid objects.
type loaded struct {
	entry
	problems []source.Problem
	rendered bool
	lines    []string // only of a text with variables that --var could fill
}

// loadFile reads a file. Only a file that was given by name may be a stream, or longer than
// an agent allows.
func loadFile(name string, byName bool, o Options) (f loaded, err error) {
	f.entry = entry{path: o.fileName(name), contents: newContents()}
	var text []byte
	if o.streamed = byName && o.Stream != nil && IsStream(name); o.streamed {
		if name == Stdin {
			f.path = StdinName
		}
		if text, err = o.Stream(name); err != nil {
			return f, err
		}
	} else if text, err = manifest.ReadFile(name); len(text) > k8s.MaxBytes {
		f.problems = []source.Problem{{File: f.path, Warning: o.Offline && byName,
			Text: fmt.Sprintf("has %d bytes, but an agent reads at most %d; split it into several files, or pipe it into the command", len(text), k8s.MaxBytes)}}
	}
	if err == nil && o.Offline && len(bytes.TrimSpace(text)) == 0 {
		f.problems = []source.Problem{{File: f.path, Warning: true, Text: emptyFile}}
	}
	if o.Render != nil {
		f.lines = linesIfVariables(text)
	}
	if err == nil {
		f.contents, err = o.Cache.read(text, f.path, o)
	}
	if err != nil {
		f.problems = append(f.problems, objects.ProblemsOf(err, f.path)...)
	}
	return f, nil
}
