package changes

import (
	"bytes"
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/yamltext"
)

// Side is a folder before or after a change.
type Side struct {
	Path    string
	Options repo.Options
	Result  *repo.Result   // of repo.Read
	Others  []*repo.Result // of the other environments that were compared, in the same order on both sides
	Refused []string       // the shown names of files with an object that the caller could not use

	Readings []Reading // of the chosen environment, and then of Others
}

// side is an open Side.
type side struct {
	*repo.Folder
	repo.Options
	repo.Coverage
	plain    bool // an agent's reader has read it
	followed bool // Flux or Argo CD deploys it, and fills in its variables
	refused  []string
	others   []*repo.Result
	idle     map[string]bool // files that only environments without policies read
	all      map[string]bool // its files; relative
	files    map[string]bool // those from which a tool may deploy something
}

// openSides lists the files of both sides. A missing folder has none.
func openSides(ctx context.Context, given ...Side) (sides [2]*side, err error) {
	for i, g := range given {
		s := &side{Options: g.Options, plain: g.Result == nil, refused: g.Refused, others: g.Others}
		if s.Folder, err = repo.Open(g.Path, g.Options, g.Result); err != nil {
			return sides, err
		}
		sides[i] = s

		if !s.plain {
			s.Coverage = g.Result.Coverage
			s.followed = g.Result.Followed
		}
		s.idle = s.onlyInIdle(g.Others)
		s.Coverage = s.WithEnvironments(g.Others)
	}

	for i, s := range sides {
		s.all = s.Files(ctx, sides[1-i].Folder)
		s.files = maps.Clone(s.all)
		maps.DeleteFunc(s.files, func(name string, _ bool) bool { return !repo.IsDeployable(name) })
	}
	return sides, nil
}

// isInside reports whether a name is that of a folder, or lies below it. The folder may lie above the side's own.
func (s *side) isInside(dir, name string) bool {
	const separator = string(filepath.Separator)
	return strings.HasPrefix(s.Path(name)+separator, s.Path(dir)+separator)
}

// text returns nothing for a file that is missing or cannot be read.
func (s *side) text(name string) []byte {
	text, _ := s.ReadFile(name)
	return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
}

// isBroken reports whether a file is deployed, but its objects are missing.
func (s *side) isBroken(name string) bool {
	return s.isInFailedPart(name) || slices.Contains(s.refused, s.Shown(name))
}

// isInFailedPart also counts another environment, unless a further one has read the file, or it can be judged with its chart.
func (s *side) isInFailedPart(name string) bool {
	file := s.Path(name)
	if s.HasFailed(file) {
		return true
	}
	failsElsewhere := slices.ContainsFunc(s.others, func(r *repo.Result) bool { return r.HasFailed(file) })
	return failsElsewhere && !s.Visited[file] && !s.IsGivenValues(name) && s.chartOf(name) == ""
}

// hasRead reports whether the content of a file went into the side's objects.
func (s *side) hasRead(name string) bool {
	if !s.files[name] || s.isBroken(name) {
		return false
	}
	return (s.plain && yamltext.HasExtension(name) && !isHidden(name)) || s.Visited[s.Path(name)] || s.IsGivenValues(name)
}

// hasJudged reports whether a file went into the objects of an environment that has policies, or of the chosen one.
// Of a file with a refused object, the others are judged.
func (s *side) hasJudged(name string) bool {
	isRefused := slices.Contains(s.refused, s.Shown(name))
	return isRefused || (s.hasRead(name) && !s.idle[s.Path(name)])
}

func isHidden(name string) bool { return strings.Contains("/"+name, "/.") }

// changedFiles leaves out the settings of Weir and of pipelines.
func changedFiles(old, now *side) []string {
	all := maps.Clone(old.files)
	maps.Copy(all, now.files)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool {
		isSettings := filepath.Base(name) == ".weir.yaml" || name == ".gitlab-ci.yml" || strings.HasPrefix(name, ".github/workflows/")
		return isSettings || bytes.Equal(old.text(name), now.text(name))
	})
}

// Files returns the files that differ between two folders and from which a tool may deploy something.
func Files(ctx context.Context, old, now Side) ([]string, error) {
	sides, err := openSides(ctx, old, now)
	if err != nil {
		return nil, err
	}

	// The change that adds the settings may have to hide them from Flux.
	return slices.DeleteFunc(changedFiles(sides[0], sides[1]), func(name string) bool { return filepath.Base(name) == ".sourceignore" }), nil
}

// onlyInIdle returns the files that only those other environments visit which have no policies.
func (s *side) onlyInIdle(others []*repo.Result) map[string]bool {
	idle, judged := map[string]bool{}, map[string]bool{}
	maps.Copy(judged, s.Visited)
	for _, other := range others {
		if len(other.Judged) == 0 {
			maps.Copy(idle, other.Visited)
		} else {
			maps.Copy(judged, other.Visited)
		}
	}
	maps.DeleteFunc(idle, func(name string, _ bool) bool { return judged[name] })
	return idle
}

func sortedUnion(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
