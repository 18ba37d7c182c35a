package repo

import (
	"cmp"
	"context"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/internal/offline/manifests"
)

// Environment is what a repository deploys with another root, file of values or destination than the chosen ones.
type Environment struct {
	Name     string
	Old, Now *Result // empty on a side that lacks it
}

// HasPolicies reports whether either side has one.
func (e Environment) HasPolicies() bool { return len(e.Old.judged)+len(e.Now.judged) > 0 }

// choice says how an environment differs from the chosen one. Paths are relative, so that they hold for both sides.
type choice struct {
	root, values, destination string
	files                     []string // of a root of plain files
}

func (h choice) String() string {
	parts := []string{cmp.Or(h.values, h.root)}
	if h.destination != "" {
		parts = append(parts, "cluster "+h.destination)
	}
	return strings.TrimPrefix(strings.Join(parts, ", "), ", ")
}

// environmentSearch renders one choice after the other.
type environmentSearch struct {
	old, now *side
	changed  []string
	used     map[string]bool // by an environment so far, and therefore no root; relative
	found    []Environment
	err      error // ends the search
}

// OtherEnvironments returns the environments that read a changed file. They are searched at each
// comparison, so that no list of them can be out of date.
func OtherEnvironments(ctx context.Context, old, now Side) ([]Environment, error) {
	sides, err := openSides(ctx, old, now)
	if err != nil {
		return nil, err
	}
	s := &environmentSearch{old: sides[0], now: sides[1], changed: changedFiles(sides[0], sides[1]), used: map[string]bool{}}
	if len(s.changed) == 0 || now.Result == nil {
		return nil, nil
	}

	s.markUsed(s.old, s.old.visited)
	s.markUsed(s.now, s.now.visited)
	s.visitVariants(choice{}, now.Result)
	if len(s.now.Roots) > 0 || now.Result.leavesOutRoots || (old.Result != nil && old.Result.leavesOutRoots) {
		s.visitRoots()
	}
	return s.found, s.err
}

func (s *environmentSearch) markUsed(on *side, paths map[string]bool) {
	for name := range paths {
		s.used[relative(on.dir, name)] = true
	}
}

// visitRoots visits the roots of both sides that no environment uses.
func (s *environmentSearch) visitRoots() {
	sides := []*side{s.now, s.old}
	var candidates [2][]*root
	plainFiles := map[string][]string{}
	for i, on := range sides {
		candidates[i] = on.candidates(on.inventory())
		for _, r := range candidates[i] {
			if r.plain {
				dir := relative(on.dir, r.dir)
				for _, file := range r.paths {
					plainFiles[dir] = append(plainFiles[dir], relative(on.dir, file))
				}
			}
		}
	}

	reached := s.reachedFiles()
	for i, on := range sides {
		for _, r := range candidates[i] {
			if s.isUntouchedChart(on, r, reached) {
				continue
			}

			h := choice{root: relative(on.dir, r.dir)}
			if r.plain {
				h.files = slices.DeleteFunc(sortedUnion(plainFiles[h.root], nil), func(name string) bool { return s.used[name] })
			}
			if len(h.files) > 0 || (!r.plain && !s.used[h.root]) {
				s.visitVariants(h, s.visit(h))
			}
			s.markUsed(on, r.named)
		}
	}
}

var localDependency = regexp.MustCompile(`file://([^\s"',}]+)`)

// reachedFiles returns the changed files, the charts of deployers, which may lead to one, and each
// Chart.yaml that depends on any of these.
func (s *environmentSearch) reachedFiles() []string {
	reached := slices.Clone(s.changed)
	dependencies := map[string][]string{}
	for _, on := range []*side{s.old, s.now} {
		for name := range on.inventory().deployers {
			reached = append(reached, relative(on.dir, name))
		}
		for name := range on.files {
			if base := path.Base(name); base == "Chart.yaml" || base == "requirements.yaml" {
				for _, m := range localDependency.FindAllSubmatch(on.text(name), -1) {
					dependencies[name] = append(dependencies[name], path.Join(path.Dir(name), string(m[1])))
				}
			}
		}
	}

	for i := 0; i < len(reached); i++ {
		for name, dirs := range dependencies {
			if slices.ContainsFunc(dirs, func(dir string) bool { return inside(s.now.path(dir), s.now.path(reached[i])) }) {
				reached = append(reached, name)
				delete(dependencies, name)
			}
		}
	}
	return reached
}

// isUntouchedChart saves rendering the hundreds of charts of a collection. A chart reads only its own
// folder and those of its dependencies, and maybe the values beside the chosen ones.
func (s *environmentSearch) isUntouchedChart(on *side, r *root, reached []string) bool {
	if r.plain || !isChart(r.dir) || kustomizationIn(r.dir) != "" {
		return false
	}
	return !slices.ContainsFunc(reached, func(name string) bool {
		isBeside := func(chosen string) bool { return path.Dir(chosen) == path.Dir(name) }
		return inside(r.dir, on.path(name)) || slices.ContainsFunc(on.OwnValues, isBeside)
	})
}

// visitVariants visits the other destinations and values that the result of a choice offers.
func (s *environmentSearch) visitVariants(h choice, r *Result) {
	for _, name := range r.otherDestinations {
		s.visit(choice{root: h.root, values: h.values, destination: name, files: h.files})
	}
	if h.values != "" {
		return
	}

	for _, dir := range slices.Sorted(maps.Keys(r.rootCharts)) {
		chart := relative(s.now.dir, dir)
		values := sortedUnion(s.old.otherValues(chart), s.now.otherValues(chart))
		if len(r.rootCharts) > 1 { // the values are not meant for the others
			h.root = chart
		}
		if h.root == "" {
			values = sortedUnion(values, s.strayValues(chart))
		}
		for _, h.values = range values {
			s.visitVariants(h, s.visit(h))
		}
	}
}

// strayValues returns the unread files whose change would alter the policies of a chart. One without
// such an effect may be meant for another chart, so it must stay unread.
func (s *environmentSearch) strayValues(chart string) (names []string) {
	if s.err != nil {
		return nil
	}

	names, s.err = withinLimits(chart, func() ([]string, error) {
		defer lockLibraries()()
		return slices.DeleteFunc(slices.Clone(s.changed), func(name string) bool {
			if s.now.hasRead(name) || !slices.Contains([]string{"", chart}, s.now.chartOf(name)) {
				return true
			}
			if !s.now.fitsChart(s.now.path(name), s.now.path(chart)) {
				return true
			}
			changed, err := policyChanges(chart, s.now, s.now, s.old.withValues(name), s.now.withValues(name))
			return err != nil || len(changed) == 0
		}), nil
	})
	return names
}

// visit records the environment of a choice if the change touches it, and returns its new side.
func (s *environmentSearch) visit(h choice) *Result {
	now := s.render(h, s.now)
	deletes := slices.ContainsFunc(s.changed, func(name string) bool { return !s.now.files[name] })
	if touched := s.touches(s.now, now); touched || deletes {
		if old := s.render(h, s.old); touched || s.touches(s.old, old) {
			s.found = append(s.found, Environment{h.String(), old, now})
		}
	}
	return now
}

// touches also counts a file that the kustomization beside it leaves out, which is then known to be unused.
func (s *environmentSearch) touches(on *side, r *Result) bool {
	return slices.ContainsFunc(s.changed, func(name string) bool {
		file, dir := on.path(name), on.path(path.Dir(name))
		return r.visited[file] || r.hasFailed(file) || (r.visited[dir] && !isChart(dir)) || mayInsert(on, r, name)
	})
}

// mayInsert reports whether a file with a policy lies in a chart of the result, which may read it by a computed name.
func mayInsert(on *side, r *Result, name string) bool {
	for dir := path.Dir(name); dir != "."; {
		dir = path.Dir(dir)
		if r.visited[on.path(dir)] && isChart(on.path(dir)) {
			return manifests.PolicyKindLine.Match(on.text(name))
		}
	}
	return false
}

func (s *environmentSearch) render(h choice, on *side) *Result {
	if s.err != nil || !exists(on.path(h.root)) || !exists(on.path(h.values)) {
		return &Result{}
	}

	r, err := withinLimits(h.String(), func() (*Result, error) { return on.renderChoice(h), nil })
	s.err = err
	if err != nil {
		return &Result{}
	}
	s.markUsed(on, r.visited)
	return r
}

func (s *side) renderChoice(h choice) *Result {
	defer lockLibraries()()

	t := s.treeFor(h)
	c, err := s.deployChoice(t, h)
	if err != nil {
		c = t.deploy()
		c.fail(s.path(cmp.Or(h.values, h.root)), 0, err)
	}
	if names := c.destinationNames(); t.Destination == "" && len(names) > 1 {
		return &Result{otherDestinations: names}
	}

	for _, name := range t.OwnValues {
		c.visited[s.path(name)] = true
	}
	c.applyKyverno()
	r := c.result()
	r.Gaps = slices.DeleteFunc(r.Gaps, func(g Gap) bool { return g.Cause == Unused })

	hasItsPods := slices.ContainsFunc(c.objects, func(o *object) bool { return o.IsWorkload() && (h.root == "" || s.visited[o.file]) })
	r.Partial = r.Partial || !hasItsPods // a root with none of the chosen workloads may share its cluster with others
	return r
}

// treeFor returns a tree with the options of a choice. Its values replace the last of the chosen
// ones, because those before it are usually common to all environments.
func (s *side) treeFor(h choice) *tree {
	t := *s.tree
	if h.root != "" {
		t.OwnValues = nil
	}
	if h.values != "" {
		t.OwnValues = append(slices.Clone(t.OwnValues[:max(0, len(t.OwnValues)-1)]), h.values)
	}
	if h.destination != "" {
		t.Destination = h.destination
		t.ClusterLabels = nil
	}
	return &t
}

func (s *side) deployChoice(t *tree, h choice) (_ *cluster, err error) {
	if t.values, err = t.givenValues(); err != nil {
		return nil, err
	}
	if h.root == "" {
		return t.choose(s.inventory())
	}

	r := &root{dir: s.path(h.root), plain: h.files != nil}
	for _, name := range h.files {
		if s.files[name] {
			r.paths = append(r.paths, s.path(name))
		}
	}
	if !r.plain && (isChart(r.dir) || kustomizationIn(r.dir) != "") {
		r.paths = []string{r.dir}
	}
	return t.deploy(r), nil
}

// otherValues returns the files of values for a chart that were not chosen: its own, and those beside a chosen one.
func (s *side) otherValues(chart string) (names []string) {
	for _, file := range s.valuesChoices(s.path(chart)) {
		names = append(names, relative(s.dir, file))
	}
	for _, chosen := range s.OwnValues {
		for name := range s.files {
			if dir := path.Dir(name); dir == path.Dir(chosen) && !isChart(s.path(dir)) && s.fitsChart(s.path(name), s.path(chart)) {
				names = append(names, name)
			}
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return s.isGivenValues(s.path(name)) })
}
