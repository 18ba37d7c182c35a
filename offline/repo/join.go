package repo

import (
	"cmp"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/offline/yamltext"
)

// fixturePath matches the folders of test fixtures and examples. Further down, test is usually an environment or a namespace.
var fixturePath = regexp.MustCompile(`^test(/|$)|(^|/)(testdata|tests|[\w-]*fixtures\w*|e2e[\w.-]*|[\w-]+-e2e|examples?|samples?)(/|$)`)

// IsExample reports whether a folder is named like one of test fixtures or examples.
func IsExample(dir string) bool { return fixturePath.MatchString(dir) }

// proposeRoots returns the best root and all that belong into its cluster; none if that is what reading takes anyway.
// others are the remaining roots with policies.
func (t *tree) proposeRoots(all *inventory, roots []*root) (names, others []string) {
	mustChoose := cmp.Or(t.conflict(roots), t.undeployed(roots)) != ""
	roots = slices.Clone(roots)
	sortRoots(roots)

	candidates := t.withoutFixtures(all, roots)
	charts := slices.DeleteFunc(slices.Clone(candidates), func(r *root) bool { return !IsChart(r.dir) })
	isCollection := len(charts) > 1
	leavesOutFixture := slices.ContainsFunc(roots, func(r *root) bool { return r.decidesVerdicts() && !slices.Contains(candidates, r) })
	if !mustChoose && !isCollection && !leavesOutFixture {
		return nil, nil
	}

	first := t.bestRoot(all, candidates)
	if !mustChoose && first.cluster.followed {
		return nil, nil
	}

	// Charts are installed one by one, so in a collection only a selector shows that one belongs with another root.
	belong := func(a, b *root) bool {
		if isCollection && (IsChart(a.dir) || IsChart(b.dir)) {
			return a.selectsPodOf(b) || b.selectsPodOf(a)
		}
		return b.hasPolicies() || (!mustChoose && b.hasObjects())
	}
	chosen := []*root{first}
	if !first.cluster.followed {
		chosen = t.joinRoots(first, candidates, belong)
	}

	for _, r := range chosen {
		names = append(names, t.namesOf(r, roots, chosen)...)
	}
	for _, r := range roots {
		if r.hasPolicies() && !slices.Contains(chosen, r) {
			others = append(others, relative(t.dir, r.dir))
		}
	}
	return names, others
}

// joinRoots adds the candidates that belong with a chosen root. Of those that define the same object, it takes the one for production.
func (t *tree) joinRoots(first *root, candidates []*root, belong func(chosen, candidate *root) bool) []*root {
	open := slices.DeleteFunc(slices.Clone(candidates), func(r *root) bool { return r == first })
	slices.SortStableFunc(open, func(a, b *root) int { return t.productionRank(b) - t.productionRank(a) })

	owners := map[string]*root{}
	t.claim(owners, first)
	chosen := []*root{first}
	for i := 0; i < len(chosen); i++ {
		var unrelated []*root
		for _, r := range open {
			if !belong(chosen[i], r) {
				unrelated = append(unrelated, r)
			} else if t.claim(owners, r) == "" {
				chosen = append(chosen, r)
			}
		}
		open = unrelated
	}
	return chosen
}

// productionRank counts the folders in a root's path that are named like production, so that products/prod outranks products/dev.
func (t *tree) productionRank(r *root) (rank int) {
	for folder := range strings.SplitSeq(filepath.ToSlash(relative(t.dir, r.dir)), "/") {
		if production([]string{folder}) != "" {
			rank++
		}
	}
	return rank
}

// withoutFixtures keeps them if nothing else is worth reading, as in a repository of examples.
func (t *tree) withoutFixtures(all *inventory, roots []*root) []*root {
	rest := slices.DeleteFunc(slices.Clone(roots), func(r *root) bool { return IsExample(relative(t.dir, r.dir)) })
	isWorthReading := func(r *root) bool {
		return r.cluster.followed || r.decidesVerdicts() || t.policyTemplatesOf(all, r) > 0
	}
	if slices.ContainsFunc(rest, isWorthReading) {
		return rest
	}
	return roots
}

// bestRoot takes sorted roots.
func (t *tree) bestRoot(all *inventory, roots []*root) *root {
	first := roots[0]
	i := slices.IndexFunc(roots, (*root).hasPolicies)
	if i < 0 && !first.cluster.followed {
		i = t.mostPolicyTemplates(all, roots)
	}
	if i >= 0 && (roots[i].cluster.followed || !first.isClusterWithGaps()) {
		first = roots[i]
	}

	for _, r := range roots {
		if filepath.Dir(r.dir) == filepath.Dir(first.dir) && production([]string{r.dir}) != "" && r.hasPolicies() {
			first = r
			break
		}
	}

	// The environment may also stand further up in the path, as in prod/shop.
	for _, r := range roots {
		mayReplace := t.productionRank(r) > t.productionRank(first) && r.cluster.followed == first.cluster.followed && r.hasPolicies()
		if mayReplace && t.conflict([]*root{first, r}) != "" {
			first = r
		}
	}
	return first
}

// mostPolicyTemplates returns the index of the root that renders and has the most, or -1.
func (t *tree) mostPolicyTemplates(all *inventory, roots []*root) int {
	best, most := -1, 0
	for i, r := range roots {
		if n := t.policyTemplatesOf(all, r); n > most && !r.cluster.failed[r.dir] {
			best, most = i, n
		}
	}
	return best
}

// isClusterWithGaps reports whether a root deploys workloads, and may have its policies in a part that failed.
func (r *root) isClusterWithGaps() bool {
	return r.cluster.followed && len(r.cluster.failed) > 0 && r.count((*object).IsWorkload) > 0
}

// hasObjects reports whether the root has Kubernetes objects or gaps, and not only the YAML of other programs.
func (r *root) hasObjects() bool {
	return len(r.cluster.gaps) > 0 || slices.ContainsFunc(r.cluster.objects, func(o *object) bool { return o.Text("apiVersion") != "" })
}

// namesOf returns the folder of a chosen root. If that would bring back a root below it, it returns the files.
func (t *tree) namesOf(r *root, roots, chosen []*root) (names []string) {
	below := slices.DeleteFunc(slices.Clone(roots), func(other *root) bool { return !inside(r.dir, other.dir) })
	bringsBack := slices.ContainsFunc(below, func(other *root) bool { return other.decidesVerdicts() && !slices.Contains(chosen, other) })
	if !r.plain || !bringsBack || t.conflict(below) != "" {
		return []string{relative(t.dir, r.dir)}
	}

	for _, file := range r.paths {
		names = append(names, relative(t.dir, file))
	}
	return names
}

// selectsPodOf reports whether a policy names labels that a pod of the other root has, and none of its own.
func (r *root) selectsPodOf(other *root) bool {
	if !r.hasPolicies() {
		return false
	}

	own, foreign := r.podLabels(), other.podLabels()
	for _, o := range r.cluster.objects {
		if !o.IsPolicy() {
			continue
		}
		for _, wanted := range labelsBelow(o.Node, "matchLabels") {
			has := func(pod labels.Set) bool { return wanted.AsSelector().Matches(pod) }
			if isDistinctive(wanted) && slices.ContainsFunc(foreign, has) && !slices.ContainsFunc(own, has) {
				return true
			}
		}
	}
	return false
}

// isDistinctive reports whether labels tell the pods of one chart from those of others. The release's name does not,
// because all charts are rendered under one name.
func isDistinctive(l labels.Set) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(l)), func(value string) bool { return value != "release-name" && value != "Helm" })
}

func (r *root) podLabels() (out []labels.Set) {
	for _, o := range r.cluster.objects {
		if o.IsWorkload() {
			out = append(out, labelsBelow(o.Node, "labels")...)
		}
	}
	return out
}

// labelsBelow returns the mappings that stand under a key, at any depth.
func labelsBelow(n *yaml.Node, key string) (out []labels.Set) {
	if found := stringMap(yamltext.Field(n, key)); len(found) > 0 {
		out = append(out, found)
	}
	for _, child := range n.Content {
		out = append(out, labelsBelow(child, key)...)
	}
	return out
}

// OtherChart is a chart that the chosen roots do not deploy.
type OtherChart struct {
	Dir         string // from the folder
	HasPolicies bool   // in its templates, whether or not they are turned on
	Fails       bool   // it cannot be rendered with its defaults
}

// otherCharts knows that a chart fails only if it is among the roots.
func (c *cluster) otherCharts(all *inventory, roots []*root) (out []OtherChart) {
	for _, dir := range all.charts {
		if c.Visited[dir] {
			continue
		}

		chart := OtherChart{Dir: relative(c.dir, dir)}
		chart.HasPolicies = c.policyTemplates(all, func(file string) bool { return inside(dir, file) }) > 0
		if i := slices.IndexFunc(roots, func(r *root) bool { return r.dir == dir }); i >= 0 {
			chart.Fails = roots[i].cluster.failed[dir]
			chart.HasPolicies = chart.HasPolicies || roots[i].hasPolicies() || c.policyTemplatesOf(all, roots[i]) > 0
		}
		out = append(out, chart)
	}
	return out
}

// noteOtherCharts records the charts with policies that nothing deploys.
func (c *cluster) noteOtherCharts(all *inventory) {
	for _, chart := range c.otherCharts(all, nil) {
		if chart.HasPolicies {
			c.gap(Unused, filepath.Join(c.dir, chart.Dir), 0, "part of charts which the roots do not deploy")
		}
	}
}

// policyTemplatesOf counts those of the charts that a root has loaded, whether or not they are turned on.
func (t *tree) policyTemplatesOf(all *inventory, r *root) int {
	return t.policyTemplates(all, func(file string) bool { return r.cluster.Visited[file] })
}

// policyTemplates counts the templates of policies among the wanted files.
func (t *tree) policyTemplates(all *inventory, wanted func(file string) bool) (n int) {
	for _, file := range all.templates {
		isLibrary := strings.HasPrefix(filepath.Base(file), "_") // its users count
		if !isLibrary && wanted(file) && t.isPolicyTemplate(file) {
			n++
		}
	}
	return n
}

var includesPolicy = regexp.MustCompile(`(include|template) +"[^"]*(?i:net(work)?[-_.]?pol)`)

func (t *tree) isPolicyTemplate(file string) bool {
	text, _ := t.read(file) // rendering reports the error
	if !yamltext.Contains(text, "Pol", "pol") || yamltext.Contains(text, "CustomResourceDefinition") {
		return false
	}
	return yamltext.PolicyKindLine.Match(text) || (!literalKind.Match(text) && includesPolicy.Match(text))
}
