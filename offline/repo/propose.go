package repo

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"

	"github.com/weirnet/weir/offline/yamltext"
)

// Proposal holds options with which a repository can be read.
type Proposal struct {
	Options
	Command           string   // that prints the objects; if there is one, nothing else is proposed
	Remote            bool     // something is remote
	AppliedByFlux     bool     // Flux would take a file of settings in the folder for a manifest
	Dispensable       []string // excluded, because they fail and have no sign of a policy
	OtherRoots        []string // that have policies, and do not fit into the same cluster
	OtherDestinations []string
	OtherValues       []string // files in the chosen charts
	OtherCharts       []OtherChart

	PolicyFiles, ReadPolicyFiles int // see countPolicyFiles
}

// Propose completes the user's options.
func Propose(path string, o Options) (Proposal, error) {
	t, err := openTree(path, o)
	if err != nil {
		return Proposal{}, err
	}
	return withinLimits(o.FileName(path), t.propose)
}

func (t *tree) propose() (p Proposal, err error) {
	defer lockLibraries()()

	given := t.Options
	all := t.scan(t.dir)
	t.PartialCharts = len(all.charts) > 0 // sooner or later a chart requires a secret
	p.AppliedByFlux = t.appliedByFlux()
	if err := t.proposeValues(all); err != nil {
		return p, err
	}
	var roots []*root
	if len(t.Roots) == 0 {
		roots = t.roots(all)
		if command := t.proposeCommand(all, roots); command != "" && len(given.Set)+len(given.OwnValues) == 0 {
			p = Proposal{Options: given, Command: command}
			p.PolicyFiles, _ = t.deploy().countPolicyFiles(all)
			return p, nil
		}
		t.Roots, p.OtherRoots = t.proposeRoots(all, roots)
	}

	c, err := t.choose(all)
	if err != nil {
		return p, err
	}
	if t.KubeVersion == "" {
		c = t.proposeKubeVersion(all, c)
	}
	if names := c.destinationNames(); t.Destination == "" && len(names) > 1 {
		t.Destination = cmp.Or(production(names), names[0])
		p.OtherDestinations = slices.DeleteFunc(names, func(name string) bool { return name == t.Destination })
	}

	c.applyKyverno()
	c.addUnvisited(all)
	c.documents()

	p.Options = t.Options
	p.PolicyFiles, p.ReadPolicyFiles = c.countPolicyFiles(all)
	p.OtherValues = c.otherValues()
	p.OtherCharts = c.otherCharts(all, roots)
	isCluster := c.followed && len(c.seen) > 1 // the makers of a chart often add one deployer as a sample
	if len(p.Set)+len(p.OwnValues) == 0 && !isCluster && !slices.ContainsFunc(c.objects, (*object).IsPolicy) {
		p.Set = c.policySwitches(all)
	}
	// ci reads the other roots with the same settings.
	p.Remote = c.hasRemoteInput() || slices.ContainsFunc(roots, func(r *root) bool { return r.cluster.hasRemoteInput() })
	p.UnknownVars = sortedUnion(p.UnknownVars, c.missingVars)
	p.SkipKinds = sortedUnion(p.SkipKinds, c.plugins)
	p.Dispensable = sortedUnion(c.dispensable(all), nil)
	p.Exclude = sortedUnion(p.Exclude, p.Dispensable)

	isTestData := func(name string) bool { return strings.Contains("/"+name+"/", "/testdata/") }
	inTestData := func(file string) bool { return isTestData(relative(t.dir, file)) }
	if slices.ContainsFunc(p.OtherRoots, isTestData) && !slices.ContainsFunc(slices.Collect(maps.Keys(c.Visited)), inTestData) {
		p.Exclude = append(p.Exclude, "testdata")
		p.OtherRoots = slices.DeleteFunc(p.OtherRoots, isTestData)
	}
	return p, nil
}

// countPolicyFiles counts the manifests and templates with policies, except the examples that were not read.
func (c *cluster) countPolicyFiles(all *inventory) (total, read int) {
	for file := range all.policies {
		isRead := c.Visited[file] && !c.HasFailed(file)
		if (!isRead && IsExample(relative(c.dir, filepath.Dir(file)))) || !c.isPolicyTemplate(file) {
			continue
		}
		total++
		if isRead {
			read++
		}
	}
	return total, read
}

func (c *cluster) hasRemoteInput() bool {
	return slices.ContainsFunc(c.gaps, func(g Gap) bool { return g.Cause == Remote })
}

func sortedUnion(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// production returns the first name that sounds like production, or "".
func production(names []string) string {
	for _, name := range names {
		if strings.Contains(strings.NewReplacer("preprod", "", "nonprod", "").Replace(filepath.Base(name)), "prod") {
			return name
		}
	}
	return ""
}

// proposeValues chooses the values for production of the only chart, or of the only one that deploys others.
func (t *tree) proposeValues(all *inventory) (err error) {
	charts := slices.Clone(all.charts)
	if len(t.Roots) > 0 {
		charts = slices.DeleteFunc(charts, func(dir string) bool { return !slices.Contains(t.Roots, relative(t.dir, dir)) })
	}
	if len(charts) > 1 || (len(t.Roots) == 0 && len(all.deployers) > 0) {
		charts = slices.DeleteFunc(charts, func(dir string) bool { return !all.deployers[dir] })
	}
	if len(charts) != 1 || len(t.OwnValues) > 0 {
		return nil
	}

	elsewhere := slices.DeleteFunc(slices.Sorted(maps.Keys(all.policies)), func(file string) bool { // the keys are all manifests
		return production([]string{file}) == "" || !t.fitsChart(file, charts[0])
	})
	if file := production(append(t.valuesChoices(charts[0]), elsewhere...)); file != "" {
		t.OwnValues = append(t.sharedValues(file, charts[0]), relative(t.dir, file))
	}
	if all.deployers[charts[0]] {
		t.completeAppOfApps(all, charts[0])
	}
	t.values, err = t.givenValues()
	return err
}

var sharedValuesName = regexp.MustCompile(`^(values[-_.])?(common|base|shared|global)([-_.]values)?\.ya?ml$`)

// sharedValues returns the files beside that of an environment which are named as if all environments had them.
func (t *tree) sharedValues(environment, chart string) (names []string) {
	dir := filepath.Dir(environment)
	entries, _ := os.ReadDir(dir) // it was listed before
	for _, e := range entries {
		file := filepath.Join(dir, e.Name())
		if sharedValuesName.MatchString(e.Name()) && t.fitsChart(file, chart) {
			names = append(names, relative(t.dir, file))
		}
	}
	return names
}

func (c *cluster) otherValues() (names []string) {
	for _, dir := range slices.Sorted(maps.Keys(c.RootCharts)) {
		for _, file := range slices.DeleteFunc(c.valuesChoices(dir), c.isGivenValues) {
			names = append(names, relative(c.dir, file))
		}
	}
	return names
}

// oldestProposedMinor bounds the search for a version of Kubernetes.
const oldestProposedMinor = 25

// proposeKubeVersion looks for the newest version that a chart accepts, if it is the only root and refuses the default.
// It returns the rendering with that version, or else the given one.
func (t *tree) proposeKubeVersion(all *inventory, given *cluster) *cluster {
	if len(given.RootCharts) != 1 {
		return given
	}
	dir := slices.Collect(maps.Keys(given.RootCharts))[0]
	if !given.failed[dir] || !t.checksKubeVersion(dir, given) {
		return given
	}

	newest := t.kubeVersion
	minor, _ := strconv.Atoi(newest.Minor) // it is the default
	for minor--; minor >= oldestProposedMinor; minor-- {
		t.KubeVersion = fmt.Sprint("1.", minor)
		t.kubeVersion, _ = common.ParseKubeVersion(t.KubeVersion) // it has the right form
		if c, err := t.choose(all); err == nil && !c.failed[dir] {
			return c
		}
	}
	t.KubeVersion = ""
	t.kubeVersion = newest
	return given
}

// checksKubeVersion reports whether a chart has a template that asks for the version, and may fail on purpose.
func (t *tree) checksKubeVersion(dir string, c *cluster) bool {
	for file := range c.Visited {
		if inside(dir, file) {
			text, _ := t.read(file) // a folder has no text
			if yamltext.Contains(text, "Capabilities.KubeVersion") && yamltext.Contains(text, "fail ") {
				return true
			}
		}
	}
	return false
}

var policySwitch = regexp.MustCompile(`\.Values\.((\w+\.)*(?i:net(work)?pol)\w*\.(enabled|create))\b`)

// policySwitches returns the values that turn on the policies of charts, which most leave off by default.
func (c *cluster) policySwitches(all *inventory) (set []string) {
	for _, file := range all.templates {
		if !c.Visited[file] {
			continue
		}
		text, _ := c.read(file) // it was read before
		if !mentionsPolicy(text) && !c.isPolicyTemplate(file) {
			continue
		}

		// (.Values.a).b is .Values.a.b.
		for _, m := range policySwitch.FindAllStringSubmatch(strings.ReplaceAll(string(text), ").", "."), -1) {
			if !c.isSetByRelease(m[1]) {
				set = append(set, m[1]+"=true")
			}
		}
	}
	return sortedUnion(set, nil)
}

func (c *cluster) isSetByRelease(path string) bool {
	for _, use := range c.ChartUses {
		if _, err := common.Values(use.Values).PathValue(path); err == nil {
			return true
		}
	}
	return false
}

// dispensable returns what cannot be rendered, and has no sign of a policy, a test or a deployer.
func (c *cluster) dispensable(all *inventory) (names []string) {
	needed := slices.Collect(maps.Keys(all.deployers))
	needed = slices.AppendSeq(needed, maps.Keys(all.tests))
	for file, mentions := range all.policies {
		if mentions {
			needed = append(needed, file)
		}
	}
	for _, root := range c.Roots {
		needed = append(needed, filepath.Join(c.dir, root))
	}
	for _, dir := range all.kustomizations {
		if c.failed[dir] && len(c.namedPolicyFiles(dir)) > 0 {
			needed = append(needed, dir)
		}
	}

	for path := range c.failed {
		reported := slices.ContainsFunc(c.gaps, func(g Gap) bool { return g.Cause == Failed && g.File == c.shown(path) })
		if reported && path != c.dir && !slices.ContainsFunc(needed, func(file string) bool { return inside(path, file) }) {
			names = append(names, "./"+relative(c.dir, path))
		}
	}
	return names
}

// appliedByFlux reports whether a Kustomization of Flux names the folder, or one above it, with no kustomization file between.
func (t *tree) appliedByFlux() bool {
	if ignored, _ := t.read(filepath.Join(t.top, sourceIgnore)); yamltext.Contains(ignored, ".weir.yaml") {
		return false
	}

	applied := map[string]bool{}
	for file := range t.scan(t.top).deployers {
		for _, o := range t.source(file) {
			dir := filepath.Join(t.top, o.Text("spec", "path"))
			ownSource := dir != t.top || o.Text("spec", "sourceRef", "name") == "flux-system" // every repository has a top
			applied[dir] = applied[dir] || (o.Group() == "kustomize.toolkit.fluxcd.io" && ownSource)
		}
	}

	dir := t.dir
	for !applied[dir] && dir != t.top && KustomizationIn(dir) == "" {
		dir = filepath.Dir(dir)
	}
	return applied[dir] && KustomizationIn(dir) == ""
}
