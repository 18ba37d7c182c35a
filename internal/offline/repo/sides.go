package repo

import (
	"bytes"
	"context"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/weirnet/weir/internal/offline/manifests"
)

// Side is a folder before or after a change.
type Side struct {
	Path    string
	Options Options
	Result  *Result   // of Read
	Others  []*Result // of the other environments that were compared, in the same order on both sides
	Refused []string  // the shown names of files with an object that the caller could not use

	Readings []Reading // of the chosen environment, and then of Others
}

// side is an open Side.
type side struct {
	*tree
	coverage
	plain     bool // an agent's reader has read it
	refused   []string
	idle      map[string]bool // files that only environments without policies read
	inventory func() *inventory
	files     map[string]bool // from which a tool may deploy something; relative
}

// deployable holds the extensions of manifests, values, charts, templates and languages of configuration.
var deployable = strings.Fields(`.yaml .yml .json .env .tgz .tpl .tmpl .gotmpl .template .j2 .jinja .tftpl
	.jsonnet .libsonnet .cue .tf .tfvars .hcl .nix .pkl .dhall .k .sourceignore`)

// openSides lists the files of both sides. A missing folder has none.
func openSides(ctx context.Context, given ...Side) (sides [2]*side, err error) {
	for i, g := range given {
		s := &side{
			tree:    &tree{Options: g.Options, given: g.Path, dir: g.Path, top: g.Path, sources: map[string][]*object{}},
			plain:   g.Result == nil,
			refused: g.Refused,
			files:   map[string]bool{},
		}
		if exists(g.Path) {
			if s.tree, err = openTree(g.Path, g.Options); err != nil {
				return sides, err
			}
		}
		sides[i] = s

		if !s.plain {
			s.coverage = g.Result.coverage
		}
		s.idle = s.onlyInIdle(g.Others)
		s.coverage = s.withEnvironments(g.Others)
		s.inventory = sync.OnceValue(func() *inventory {
			if !s.plain && g.Result.scanned != nil {
				return g.Result.scanned
			}
			return s.scan(s.dir)
		})
	}

	for i, s := range sides {
		ignored := untracked(ctx, s.dir, "--ignored", "--exclude-standard", "--directory")
		_ = filepath.WalkDir(s.dir, func(name string, e fs.DirEntry, err error) error { // the function returns no error
			switch {
			case err != nil || name == s.dir: // Read reports a folder that cannot be listed
			case e.IsDir() && (e.Name() == ".git" || ignored[name] || name == sides[1-i].dir || exists(filepath.Join(name, ".git"))):
				return fs.SkipDir
			case !e.IsDir() && !ignored[name] && slices.Contains(deployable, strings.ToLower(filepath.Ext(name))):
				s.files[relative(s.dir, name)] = true
			}
			return nil
		})
	}
	return sides, nil
}

func (s *side) path(name string) string { return filepath.Join(s.dir, name) }

// text returns nothing for a file that is missing or cannot be read.
func (s *side) text(name string) []byte {
	text, _ := s.read(s.path(name))
	return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
}

// isBroken reports whether a file is deployed, but its objects are missing.
func (s *side) isBroken(name string) bool {
	return s.hasFailed(s.path(name)) || slices.Contains(s.refused, s.shown(s.path(name)))
}

// hasRead reports whether the content of a file went into the side's objects.
func (s *side) hasRead(name string) bool {
	if !s.files[name] || s.isBroken(name) {
		return false
	}
	return (s.plain && manifests.HasExtension(name) && !isHidden(name)) || s.visited[s.path(name)] || s.isGivenValues(s.path(name))
}

// hasJudged reports whether a file went into the objects of an environment that has policies, or of the chosen one.
// Of a file with a refused object, the others are judged.
func (s *side) hasJudged(name string) bool {
	isRefused := slices.Contains(s.refused, s.shown(s.path(name)))
	return isRefused || (s.hasRead(name) && !s.idle[s.path(name)])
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

// ChangedFiles returns the files that differ between two folders and from which a tool may deploy something.
func ChangedFiles(ctx context.Context, old, now Side) ([]string, error) {
	sides, err := openSides(ctx, old, now)
	if err != nil {
		return nil, err
	}

	// The change that adds the settings may have to hide them from Flux.
	return slices.DeleteFunc(changedFiles(sides[0], sides[1]), func(name string) bool { return filepath.Base(name) == sourceIgnore }), nil
}
