package changes

import (
	"bytes"
	"context"
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/yamltext"
)

// Environment is what a repository deploys with another root, file of values or destination than the chosen ones.
type Environment struct {
	Name     string
	Old, Now *repo.Result // empty on a side that lacks it
}

// HasPolicies reports whether either side has one.
func (e Environment) HasPolicies() bool { return len(e.Old.Judged)+len(e.Now.Judged) > 0 }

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
	if (len(s.changed) == 0 && s.now.IsTop()) || now.Result == nil {
		return nil, nil
	}

	s.markUsed(s.old, s.old.Visited)
	s.markUsed(s.now, s.now.Visited)
	if old.Result != nil {
		s.visitWithoutSet(repo.Choice{}, old.Result, now.Result)
	}
	s.visitVariants(repo.Choice{}, now.Result)
	if len(s.now.Roots) > 0 || now.Result.LeavesOutRoots || (old.Result != nil && old.Result.LeavesOutRoots) {
		s.visitRoots()
	}
	return s.found, s.err
}

func (s *environmentSearch) markUsed(on *side, paths map[string]bool) {
	for name := range paths {
		s.used[on.Name(name)] = true
	}
}

// visitRoots visits the roots of both sides that no environment uses.
func (s *environmentSearch) visitRoots() {
	sides := []*side{s.now, s.old}
	var candidates [2][]repo.Candidate
	plainFiles := map[string][]string{}
	for i, on := range sides {
		candidates[i] = on.Candidates()
		for _, r := range candidates[i] {
			plainFiles[r.Dir] = append(plainFiles[r.Dir], r.Files...)
		}
	}

	reached := s.reachedFiles()
	for i, on := range sides {
		for _, r := range candidates[i] {
			if s.isUntouchedChart(on, r, reached) {
				continue
			}

			h := repo.Choice{Root: r.Dir}
			if r.Plain {
				h.Files = slices.DeleteFunc(sortedUnion(plainFiles[h.Root], nil), func(name string) bool { return s.used[name] })
			}
			if len(h.Files) > 0 || (!r.Plain && !s.used[h.Root]) {
				s.visitVariants(h, s.visit(h))
			}
			for _, name := range r.Named {
				s.used[name] = true
			}
		}
	}
}

var localDependency = regexp.MustCompile(`file://([^\s"',}]+)`)

// reachedFiles returns the changed files, the charts of deployers, which may lead to one, and each
// Chart.yaml that depends on any of these, or on a chart outside the folder.
func (s *environmentSearch) reachedFiles() []string {
	reached := slices.Clone(s.changed)
	dependencies := map[string][]string{}
	for _, on := range []*side{s.old, s.now} {
		reached = append(reached, on.Deployers()...)
		for name := range on.files {
			if base := path.Base(name); base == "Chart.yaml" || base == "requirements.yaml" {
				for _, m := range localDependency.FindAllSubmatch(on.text(name), -1) {
					dependencies[name] = append(dependencies[name], path.Join(path.Dir(name), string(m[1])))
				}
			}
		}
	}

	for name, dirs := range dependencies {
		if slices.ContainsFunc(dirs, isOutside) {
			reached = append(reached, name)
		}
	}
	for i := 0; i < len(reached); i++ {
		for name, dirs := range dependencies {
			if slices.ContainsFunc(dirs, func(dir string) bool { return s.now.isInside(dir, reached[i]) }) {
				reached = append(reached, name)
				delete(dependencies, name)
			}
		}
	}
	return reached
}

// isUntouchedChart saves rendering the hundreds of charts of a collection. A chart reads only its own
// folder and those of its dependencies, and maybe the values beside the chosen ones.
func (s *environmentSearch) isUntouchedChart(on *side, r repo.Candidate, reached []string) bool {
	if !r.IsChart {
		return false
	}
	return !slices.ContainsFunc(reached, func(name string) bool {
		isBeside := func(chosen string) bool { return path.Dir(chosen) == path.Dir(name) }
		return on.isInside(r.Dir, name) || slices.ContainsFunc(on.OwnValues, isBeside)
	})
}

// visitVariants visits the other destinations and values that the result of a choice offers.
func (s *environmentSearch) visitVariants(h repo.Choice, r *repo.Result) {
	for _, name := range r.OtherDestinations {
		other := h
		other.Destination = name
		s.visit(other)
	}
	if h.Values != "" || len(h.ChartValues) > 0 {
		return
	}
	if len(r.RootCharts) > 1 {
		s.visitValuesOfCharts(r.RootCharts)
		return
	}

	for dir := range r.RootCharts {
		chart := s.now.Name(dir)
		values := sortedUnion(s.old.otherValues(chart), s.now.otherValues(chart))
		if h.Root == "" {
			values = sortedUnion(values, s.strayValues(chart))
		}
		for _, h.Values = range values {
			s.visitVariants(h, s.visit(h))
		}
	}
}

// visitValuesOfCharts keeps the chosen charts together, because the policies of one may select the pods of another.
// Their files of the same name make one environment. A file beside the chosen values goes to every chart, as these do.
func (s *environmentSearch) visitValuesOfCharts(dirs map[string]bool) {
	choices := map[string]repo.Choice{}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		chart := s.now.Name(dir)
		for _, name := range sortedUnion(s.old.otherValues(chart), s.now.otherValues(chart)) {
			if path.Dir(name) != chart {
				choices[name] = repo.Choice{Values: name}
				continue
			}
			pattern := "*/" + path.Base(name)
			choices[pattern] = repo.Choice{ChartValues: append(choices[pattern].ChartValues, name)}
		}
	}

	for _, key := range slices.Sorted(maps.Keys(choices)) {
		s.visitVariants(choices[key], s.visit(choices[key]))
	}
}

// visitWithoutSet visits an environment again if the change edits a switch that the setting set overrules.
// Nothing tells whether the real release gets that setting, and "weir policy init" writes it only to bring policies out.
func (s *environmentSearch) visitWithoutSet(h repo.Choice, old, now *repo.Result) {
	var edited []string
	for key, use := range now.ChartUses {
		for entry, is := range use.Forced {
			if was, known := old.ChartUses[key].Forced[entry]; known && !reflect.DeepEqual(was, is) {
				edited = append(edited, entry)
			}
		}
	}

	if len(edited) > 0 {
		h.Unset = sortedUnion(h.Unset, edited)
		s.visit(h)
	}
}

// strayValues returns the unread files whose change would alter the policies of a chart. One without
// such an effect may be meant for another chart, so it must stay unread.
func (s *environmentSearch) strayValues(chart string) (names []string) {
	if s.err != nil {
		return nil
	}

	names, s.err = repo.Guarded(chart, func() []string {
		return slices.DeleteFunc(slices.Clone(s.changed), func(name string) bool {
			if s.now.hasRead(name) || !slices.Contains([]string{"", chart}, s.now.chartOf(name)) {
				return true
			}
			if !s.now.FitsChart(name, chart) {
				return true
			}
			changed, err := policyChanges(chart, s.now, s.now, s.old.withValues(name), s.now.withValues(name))
			return err != nil || len(changed) == 0
		})
	})
	return names
}

// visit records the environment of a choice if the change touches it, and returns its new side.
func (s *environmentSearch) visit(h repo.Choice) *repo.Result {
	now := s.render(h, s.now)

	// Only the old side has read a deleted file.
	isFailure := func(g repo.Gap) bool { return g.Cause == repo.Failed }
	deletes := slices.ContainsFunc(s.changed, func(name string) bool { return !s.now.files[name] })
	mayDeleteOutside := len(s.now.readOutside(now)) > 0 || slices.ContainsFunc(now.Gaps, isFailure)

	if touched := s.touches(s.now, now); touched || deletes || mayDeleteOutside {
		if old := s.render(h, s.old); touched || s.touches(s.old, old) {
			s.found = append(s.found, Environment{h.String(), old, now})
			s.visitWithoutSet(h, old, now)
		}
	}
	return now
}

// touches also counts a file that the kustomization beside it leaves out, which is then known to be unused.
func (s *environmentSearch) touches(on *side, r *repo.Result) bool {
	differs := func(name string) bool { return !bytes.Equal(s.old.text(name), s.now.text(name)) }
	if slices.ContainsFunc(on.readOutside(r), differs) {
		return true
	}

	return slices.ContainsFunc(s.changed, func(name string) bool {
		file, dir := on.Path(name), on.Path(path.Dir(name))
		return r.Visited[file] || r.HasFailed(file) || (r.Visited[dir] && !on.IsChart(path.Dir(name))) || mayInsert(on, r, name)
	})
}

// readOutside returns what an environment has read outside the folder, where no list of changed files reaches.
func (s *side) readOutside(r *repo.Result) (names []string) {
	for file := range r.Visited {
		if name := s.Name(file); isOutside(name) {
			names = append(names, name)
		}
	}
	return names
}

func isOutside(name string) bool { return strings.HasPrefix(name+"/", "../") }

// mayInsert reports whether a file with a policy lies in a chart of the result, which may read it by a computed name.
func mayInsert(on *side, r *repo.Result, name string) bool {
	for dir := path.Dir(name); dir != "."; {
		dir = path.Dir(dir)
		if r.Visited[on.Path(dir)] && on.IsChart(dir) {
			return yamltext.PolicyKindLine.Match(on.text(name))
		}
	}
	return false
}

func (s *environmentSearch) render(h repo.Choice, on *side) *repo.Result {
	if s.err != nil {
		return &repo.Result{}
	}

	// The choice names the files of both sides.
	h.Files = slices.DeleteFunc(slices.Clone(h.Files), func(name string) bool { return !on.files[name] })

	r, err := on.Render(h)
	s.err = err
	if err != nil {
		return &repo.Result{}
	}
	s.markUsed(on, r.Visited)
	return r
}

// otherValues returns the files of values for a chart that were not chosen: its own, and those beside a chosen one.
func (s *side) otherValues(chart string) (names []string) {
	names = s.ValuesChoices(chart)
	for _, chosen := range s.OwnValues {
		for name := range s.files {
			if dir := path.Dir(name); dir == path.Dir(chosen) && !s.IsChart(dir) && s.FitsChart(name, chart) {
				names = append(names, name)
			}
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return s.IsGivenValues(name) })
}
