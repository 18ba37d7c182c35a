package repo

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/util/spell"
)

// root is a kustomization, a chart, or the plain files of a folder.
type root struct {
	dir      string
	plain    bool
	paths    []string        // the plain files, or dir
	named    map[string]bool // paths, and all that their kustomizations name
	policies bool            // one of the named files may hold one
	rank     int             // roots that probably use others have a lower one
	cluster  *cluster        // the root, rendered alone
}

// Ranks after 0, which is that of a root with deployers and "cluster" in its path.
const (
	rankDeployer = iota + 1
	rankOrdinary
	rankBase
)

// candidates returns all that may be a root. The order saves work: what an earlier one uses
// is not rendered again.
func (t *tree) candidates(v *inventory) []*root {
	var all []*root
	refs := map[string][]string{}
	named := map[string]bool{}
	managed := map[string]bool{} // folders in which a kustomization says which files count
	for _, dir := range v.kustomizations {
		paths, component := t.references(dir)
		refs[dir] = paths
		managed[dir] = true
		for _, p := range paths {
			named[p] = true
			if inside(dir, filepath.Dir(p)) && yamltext.HasExtension(p) {
				managed[filepath.Dir(p)] = true
			}
		}
		if !component || dir == v.dir {
			all = append(all, &root{dir: dir, paths: []string{dir}})
		}
	}

	for _, dir := range v.charts {
		all = append(all, &root{dir: dir, paths: []string{dir}})
	}
	loose := slices.DeleteFunc(slices.Clone(v.files), func(f string) bool { return named[f] || managed[filepath.Dir(f)] })
	all = append(all, t.plainRoots(v.dir, loose)...)

	for _, r := range all {
		r.named = map[string]bool{}
		deploys := false
		for queue := slices.Clone(r.paths); len(queue) > 0; queue = queue[1:] {
			if p := queue[0]; !r.named[p] {
				r.named[p] = true
				deploys = deploys || v.deployers[p]
				queue = append(queue, refs[p]...)
				r.policies = r.policies || v.policies[p]
			}
		}

		switch {
		case named[r.dir]: // it is a root only in a cycle
			r.rank = rankBase
		case !deploys:
			r.rank = rankOrdinary
		case !strings.Contains(relative(t.top, r.dir), "cluster"):
			r.rank = rankDeployer
		}
	}

	slices.SortStableFunc(all, func(a, b *root) int { return cmp.Or(a.rank-b.rank, depth(a.dir)-depth(b.dir)) })
	return all
}

func depth(name string) int { return strings.Count(name, string(filepath.Separator)) }

// plainRoots groups files by the highest folder below top that holds objects itself.
func (t *tree) plainRoots(top string, files []string) (out []*root) {
	slices.SortStableFunc(files, func(a, b string) int { return depth(a) - depth(b) })
	groups := map[string]*root{}
	for _, file := range files {
		if text, err := t.read(file); err == nil && !yamltext.Contains(text, "apiVersion", "kind") && !mentionsPolicy(text) {
			continue
		}

		dir := filepath.Dir(file)
		for up := dir; up != top && inside(top, up); up = filepath.Dir(up) {
			if groups[up] != nil {
				dir = up
			}
		}
		if groups[dir] == nil {
			groups[dir] = &root{dir: dir, plain: true}
			out = append(out, groups[dir])
		}
		groups[dir].paths = append(groups[dir].paths, file)
	}
	return out
}

// roots renders the candidates, and keeps those that no other uses.
func (t *tree) roots(v *inventory) (kept []*root) {
	used := map[string]bool{}
	undecided := false // the user must choose, so only the roots with policies are worth counting
	owners := map[string]*root{}
	claimed := 0 // the roots of kept that owners has

	candidates := t.candidates(v)
	if len(v.deployers) == 0 { // a deployer would render most plain files itself
		t.parseAhead(candidates)
	}
	for _, r := range candidates {
		r.paths = slices.DeleteFunc(r.paths, func(p string) bool { return used[p] })
		if len(r.paths) == 0 {
			continue
		}

		for ; !undecided && r.rank >= rankOrdinary && claimed < len(kept); claimed++ {
			undecided = t.claim(owners, kept[claimed]) != ""
		}
		if undecided && r.dir != v.dir && !IsChart(r.dir) && !r.policies {
			r.cluster = t.deploy()
		} else {
			r.cluster = t.deploy(r)
		}

		maps.Copy(used, r.named)
		maps.Copy(used, r.cluster.Visited)
		for _, earlier := range kept {
			before := len(earlier.paths)
			earlier.paths = slices.DeleteFunc(earlier.paths, func(p string) bool { return r.cluster.Visited[p] })
			if len(earlier.paths) < before {
				earlier.cluster = t.deploy(earlier)
				clear(owners)
				claimed = 0
			}
		}
		kept = append(kept, t.splitAlternatives(r)...)
	}
	return slices.DeleteFunc(kept, func(r *root) bool { return len(r.paths) == 0 })
}

// parseAhead parses the files of the plain roots on all cores. Each result serves once, because rendering changes the objects.
func (t *tree) parseAhead(roots []*root) {
	var group errgroup.Group
	group.SetLimit(runtime.GOMAXPROCS(0))
	t.parsed = map[string]*parsedFile{}
	for _, r := range roots {
		if !r.plain {
			continue
		}
		for _, file := range r.paths {
			if text, err := t.read(file); err == nil {
				f := &parsedFile{text: text}
				t.parsed[file] = f
				group.Go(func() error {
					f.objects, f.err = parse(text, file)
					return nil
				})
			}
		}
	}
	_ = group.Wait() // no function fails
}

// parsedFile is a text with the result of parse.
type parsedFile struct {
	text    []byte
	objects []*object
	err     error
}

// takeParsed returns a file that parseAhead has prepared, or else reads and parses it.
func (t *tree) takeParsed(file string) (*parsedFile, error) {
	if f := t.parsed[file]; f != nil {
		delete(t.parsed, file)
		return f, nil
	}

	text, err := t.read(file)
	if err != nil {
		return nil, err
	}
	f := &parsedFile{text: text}
	f.objects, f.err = parse(text, file)
	return f, nil
}

// splitAlternatives makes a root of each plain file if the files mostly repeat each other, as
// install.yaml and install-ha.yaml do.
func (t *tree) splitAlternatives(r *root) (out []*root) {
	decides := func(o *object) bool { return o.IsPolicy() || o.IsWorkload() }
	all := len(slices.DeleteFunc(slices.Clone(r.cluster.objects), func(o *object) bool { return !decides(o) }))
	if !r.plain || r.cluster.followed || len(r.paths) < 2 || 2*all <= 3*r.count(decides) {
		return []*root{r}
	}

	for _, file := range r.paths {
		one := &root{dir: file, plain: true, paths: []string{file}}
		one.cluster = t.deploy(one)
		out = append(out, one)
	}
	return out
}

// choose renders the roots that the user named, or else all, if they make one cluster.
func (t *tree) choose(all *inventory) (*cluster, error) {
	var chosen []*root
	for _, name := range t.Roots {
		dir, err := t.resolve(filepath.Join(t.dir, name))
		if err != nil {
			return nil, fmt.Errorf("--root: %w; give a path from %s", err, t.shown(t.dir))
		}
		if t.excluded(dir) {
			return nil, fmt.Errorf("--exclude leaves nothing of the root %s; remove one of the two flags", t.shown(dir))
		}
		if KustomizationIn(dir) != "" || IsChart(dir) {
			chosen = append(chosen, &root{dir: dir, paths: []string{dir}})
			continue
		}

		below := t.roots(t.scan(dir))
		if own := slices.IndexFunc(below, func(r *root) bool { return r.dir == dir }); own >= 0 && t.conflict(below) != "" {
			below = below[own : own+1]
		}
		if why := t.conflict(below); why != "" {
			return nil, t.ask(below, why)
		}
		if len(below) == 0 {
			return nil, fmt.Errorf("--root: %s holds no objects; give a kustomization, a chart or a folder of YAML", t.shown(dir))
		}
		chosen = append(chosen, below...)
	}

	if t.Output != nil {
		chosen = append(chosen, &root{dir: t.dir, paths: []string{t.outputFile()}})
	}
	if len(chosen) > 0 {
		return t.together(chosen), nil
	}

	roots := t.roots(all)
	chosen = roots
	if t.HasSettings {
		chosen = withoutTurnedOff(roots)
	}
	if why := cmp.Or(t.conflict(chosen), t.undeployed(chosen)); why != "" {
		return nil, t.ask(roots, why)
	}

	c := t.together(chosen)
	c.leavesOutRoots = len(chosen) < len(roots)
	return c, nil
}

// withoutTurnedOff leaves out the applications that a cluster of Flux or Argo CD does not deploy.
// Such an application may have deployers of its own. Unlike a second cluster, it is smaller than the
// first and lies further down, so that both sides of a change agree on which is the cluster.
func withoutTurnedOff(roots []*root) []*root {
	i := slices.IndexFunc(roots, func(r *root) bool { return r.cluster.followed })
	if i < 0 {
		return roots
	}

	first := roots[i]
	return slices.DeleteFunc(slices.Clone(roots), func(r *root) bool {
		if !r.cluster.followed {
			return r.decidesVerdicts()
		}
		isFurtherDown := r.rank > first.rank || depth(r.dir) > depth(first.dir)
		return isFurtherDown && len(r.cluster.Visited) < len(first.cluster.Visited)
	})
}

// together joins roots. Those with objects of Flux or Argo CD are rendered again, because one
// may hold the variables of another.
func (t *tree) together(roots []*root) *cluster {
	if len(roots) == 1 && roots[0].cluster != nil {
		return roots[0].cluster
	}
	if slices.ContainsFunc(roots, func(r *root) bool { return r.cluster == nil || len(r.cluster.destinations) > 0 }) {
		return t.deploy(roots...)
	}

	c := t.deploy()
	for _, r := range roots {
		c.objects = append(c.objects, r.cluster.objects...)
		c.gaps = append(c.gaps, r.cluster.gaps...)
		c.plugins = append(c.plugins, r.cluster.plugins...)
		c.remoteReleases = append(c.remoteReleases, r.cluster.remoteReleases...)
		c.include(r.cluster.Coverage)
	}
	return c
}

// conflict names a policy or workload that two roots define, or returns "".
func (t *tree) conflict(roots []*root) string {
	owners := map[string]*root{}
	for _, r := range roots {
		if why := t.claim(owners, r); why != "" {
			return why
		}
	}
	return ""
}

// claim makes a root the owner of its policies and workloads. If one has another owner, it changes nothing, and names that one.
func (t *tree) claim(owners map[string]*root, r *root) (conflict string) {
	var ids []string
	for _, o := range r.cluster.objects {
		if !o.IsPolicy() && !o.IsWorkload() {
			continue
		}
		id := o.id(t.Namespace)
		if other := owners[id]; other != nil && other != r {
			return fmt.Sprintf("%s and %s both define %s %s", relative(t.dir, other.dir), relative(t.dir, r.dir), o.Kind(), o.Name())
		}
		ids = append(ids, id)
	}

	for _, id := range ids {
		owners[id] = r
	}
	return ""
}

// undeployed names a root that a cluster of Flux or Argo CD leaves out, or returns "".
func (t *tree) undeployed(roots []*root) string {
	first := slices.IndexFunc(roots, func(r *root) bool { return r.cluster.followed })
	for i, r := range roots {
		if first >= 0 && i != first && (r.cluster.followed || r.decidesVerdicts()) {
			return fmt.Sprintf("%s does not deploy %s", relative(t.dir, roots[first].dir), relative(t.dir, r.dir))
		}
	}
	return ""
}

func (r *root) hasPolicies() bool { return slices.ContainsFunc(r.cluster.objects, (*object).IsPolicy) }

func (r *root) decidesVerdicts() bool {
	return r.hasPolicies() || slices.ContainsFunc(r.cluster.objects, (*object).IsWorkload)
}

func (r *root) count(is func(*object) bool) int {
	ids := map[string]bool{}
	for _, o := range r.cluster.objects {
		if is(o) {
			ids[o.id("")] = true
		}
	}
	return len(ids)
}

// deploysOthers reports whether the root leads to further objects, as by Flux or Argo CD. A chart of deployers counts too,
// although it may need values before it leads anywhere.
func (r *root) deploysOthers() bool {
	return r.cluster.followed || (r.rank <= rankDeployer && IsChart(r.dir))
}

// sortRoots puts the roots that deploy others first, and then those with the most policies.
func sortRoots(roots []*root) {
	slices.SortStableFunc(roots, func(a, b *root) int {
		if a.deploysOthers() != b.deploysOthers() {
			if a.deploysOthers() {
				return -1
			}
			return 1
		}
		return cmp.Or(b.count((*object).IsPolicy)-a.count((*object).IsPolicy), b.count((*object).IsWorkload)-a.count((*object).IsWorkload))
	})
}

// ask returns the error that lists the roots.
func (t *tree) ask(roots []*root, why string) error {
	const listed = 20
	sortRoots(roots)

	shown := roots[:min(listed, len(roots))]
	width := 0
	for _, r := range shown {
		width = max(width, len(relative(t.dir, r.dir)))
	}

	var text strings.Builder
	fmt.Fprintf(&text, "%s holds several overlays or clusters (%s); let weir policy init choose, or choose one, or join several with commas:",
		t.shown(t.dir), spell.Printable(why))

	for _, r := range shown {
		policies := spell.Count(r.count((*object).IsPolicy), "policy")
		fmt.Fprintf(&text, "\n  --root %-*s  %s", width, spell.Printable(relative(t.dir, r.dir)), policies)

		// The failure may be the only reason why this root does not deploy the others.
		if i := slices.IndexFunc(r.cluster.gaps, func(g Gap) bool { return g.Cause == Failed }); i >= 0 {
			failure := r.cluster.gaps[i]
			fmt.Fprintf(&text, ", not read in full (%s: %s)", spell.Printable(failure.File), failure.Text)
		}
		if files := t.valuesChoices(r.dir); len(files) > 0 {
			for i, file := range files {
				files[i] = t.shown(file)
			}
			text.WriteString("; choices for --values: " + spell.FirstFew(files, 2))
		}
	}

	if len(roots) > listed {
		fmt.Fprintf(&text, "\n  and %d more", len(roots)-listed)
	}
	return &RootsError{Why: spell.Printable(why), text: text.String()}
}

// RootsError says that a folder has several roots, which cannot be read together.
type RootsError struct {
	Why  string
	text string // lists them, with the flag that chooses one
}

func (e *RootsError) Error() string { return e.text }
