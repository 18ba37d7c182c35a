package repo

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/util/spell"
)

// cluster collects what some roots deploy. A deployer is an object of Flux or Argo CD that
// stands for further objects.
type cluster struct {
	*tree
	Coverage
	objects              []*object
	gaps                 []Gap
	missingVars, plugins []string             // the causes of some gaps
	byName               map[string][]*object // by kind/name
	pending              []*object            // deployers
	seen                 map[string]bool      // deployers, by identity
	destinations         map[string]bool
	ignoreRules          map[string]string // of Flux, by folder
	revisions            map[string]Revision
	remoteReleases       []string // NAMESPACE/NAME
	followed             bool     // a deployer led to a local path
	leavesOutRoots       bool     // although none was named
	ownURL               string   // under which the deployers know this repository
}

const (
	maxDeployers = 5000
	inCluster    = "in-cluster" // Argo CD's name for the cluster that it runs in
)

func (t *tree) deploy(roots ...*root) *cluster {
	c := &cluster{
		tree:         t,
		Coverage:     newCoverage(),
		byName:       map[string][]*object{},
		seen:         map[string]bool{},
		destinations: map[string]bool{},
		ignoreRules:  map[string]string{},
		revisions:    map[string]Revision{},
	}

	for _, r := range roots {
		for _, path := range r.paths {
			objects, err := c.renderRoot(path, r.plain)
			if err != nil {
				c.fail(path, 0, err)
			}
			for _, o := range objects {
				o.bootstrap = true
			}
			c.add(objects)
		}
	}

	for n := 0; len(c.pending) > 0; n++ {
		i := c.nextDeployer()
		o := c.pending[i]
		c.pending = slices.Delete(c.pending, i, i+1)
		if n == maxDeployers {
			c.fail(o.file, o.Node.Line, fmt.Errorf("more than %d objects of Flux or Argo CD deploy each other, probably in a cycle", maxDeployers))
			break
		}

		c.noteSuspension(o)

		known := len(c.gaps)
		objects, err := c.follower(o)(o)
		isRemote := slices.ContainsFunc(c.gaps[known:], func(g Gap) bool { return g.Cause == Remote })
		if isRemote {
			c.noteRemoteRelease(o, objects)
		}
		if !isRemote || len(objects) > 0 {
			c.noteUnreadFields(o)
		}
		if err != nil {
			c.fail(o.file, o.Node.Line, fmt.Errorf("%s %s: %w", o.Kind(), o.Name(), err))
		}
		for _, deployed := range objects {
			deployed.deployer = o
		}
		c.supersede(o, objects)
		c.add(objects)
	}
	return c
}

// noteRemoteRelease records a deployer whose pods are all unknown, because they come from remote input.
func (c *cluster) noteRemoteRelease(o *object, objects []*object) {
	if slices.ContainsFunc(objects, (*object).IsWorkload) {
		return
	}

	var namespace, destination string
	switch o.Kind() {
	case "HelmRelease":
		namespace = cmp.Or(o.Text("spec", "targetNamespace"), o.Namespace(), c.Namespace)
	case "Application":
		namespace = o.Text("spec", "destination", "namespace")
		destination = argoDestination(o)
	}

	// An Application without a namespace usually bundles the releases of several.
	isChosen := c.Destination == "" || destination == "" || destination == c.Destination
	if namespace != "" && isChosen {
		c.remoteReleases = append(c.remoteReleases, namespace+"/"+o.Name())
	}
}

// supersede removes the objects of a root that a deployer renders again, with its patches and variables.
func (c *cluster) supersede(deployer *object, objects []*object) {
	if strings.HasSuffix(deployer.Kind(), "Set") {
		return // its objects have no files of their own
	}

	byFile := map[string][]*object{}
	for _, o := range objects {
		byFile[o.file] = append(byFile[o.file], o)
	}

	ownRoot := byFile[deployer.file] != nil
	outdated := func(o *object) bool {
		return o.bootstrap && slices.ContainsFunc(byFile[o.file], func(again *object) bool {
			id := o.id(again.Namespace())
			return ownRoot || id == again.id("") || variable.MatchString(id)
		})
	}

	for _, o := range c.pending {
		if outdated(o) {
			delete(c.seen, deployerID(o))
		}
	}
	c.objects = slices.DeleteFunc(c.objects, outdated)
	c.pending = slices.DeleteFunc(c.pending, outdated)
}

// deployerID is equal if a deployer deploys itself, as many do.
func deployerID(o *object) string { return o.id("") + o.file + o.Text("spec", "path") }

func (c *cluster) renderRoot(path string, plain bool) ([]*object, error) {
	switch {
	case c.Output != nil && path == c.outputFile():
		return c.readOutput()
	case plain:
		return c.readPlain(path)
	case KustomizationIn(path) != "":
		return c.kustomize(path, nil)
	}
	c.RootCharts[path] = true
	c.offerValues(path)
	values, err := c.rootValues(path)
	if err != nil {
		return nil, err
	}
	return c.helm(path, ChartSettings{Values: values})
}

// readPlain returns the documents of a file. One that is no YAML belongs to another program,
// unless it speaks of policies.
func (c *cluster) readPlain(file string) ([]*object, error) {
	visited := c.Visited[file]
	c.Visited[file] = true
	f, err := c.takeParsed(file)
	if err != nil {
		return nil, err
	}

	objects, err := f.objects, f.err
	if err != nil && !mentionsPolicy(f.text) && !yamltext.Contains(f.text, k8s.KindTest, "apiVersion") && !errors.Is(err, yamltext.ErrOversize) {
		objects, err = nil, nil
	}
	if err == nil && !visited && !slices.ContainsFunc(objects, func(o *object) bool { return o.Kind() != "" }) {
		delete(c.Visited, file) // it may hold values, whose changes must not count as compared
	}
	return objects, err
}

// follower returns the function that renders a deployer, or nil for another object.
func (c *cluster) follower(o *object) func(*object) ([]*object, error) {
	return c.followersOf(o.Group())[o.Kind()]
}

// Deploys reports whether objects of a kind stand for further objects, which Read would follow.
func Deploys(apiVersion, kind string) bool {
	return new(cluster).followersOf(k8s.Document{APIVersion: apiVersion}.Group())[kind] != nil
}

// followers has a function for each kind of deployer, which returns what an object deploys.
type followers map[string]func(*object) ([]*object, error)

func (c *cluster) followersOf(group string) followers {
	switch group {
	case "kustomize.toolkit.fluxcd.io":
		return followers{"Kustomization": c.fluxKustomization}
	case "helm.toolkit.fluxcd.io":
		return followers{"HelmRelease": c.helmRelease}
	case "fluxcd.controlplane.io":
		return followers{"ResourceSet": c.resourceSet}
	case "argoproj.io":
		return followers{"Application": c.application, "ApplicationSet": c.applicationSet}
	}
	return nil
}

// refuseMisspeltDeployer makes a gap of an object that was meant to deploy others.
func (c *cluster) refuseMisspeltDeployer(o *object) {
	kinds := slices.Sorted(maps.Keys(c.followersOf(o.Group())))
	meant := spell.Near(o.Kind(), kinds)
	if meant != "" && !slices.Contains(c.SkipKinds, o.Kind()) {
		c.fail(o.file, o.Node.Line, fmt.Errorf("%s has no kind %s, which probably means %s", o.Group(), o.Kind(), meant))
	}
}

func (c *cluster) add(objects []*object) {
	for _, o := range objects {
		if c.excluded(o.file) {
			continue
		}
		if o.leftOutBy != "" {
			if o.IsPolicy() {
				c.gap(Unused, o.file, 0, "left out by "+o.leftOutBy)
			}
			continue
		}

		fillVariables(o.Node, c.Vars)
		if c.follower(o) == nil || slices.Contains(c.SkipKinds, o.Kind()) {
			c.refuseMisspeltDeployer(o)
			key := o.Kind() + "/" + o.Name()
			c.objects = append(c.objects, o)
			c.byName[key] = append(c.byName[key], o)
			c.addArtifacts(o)
			continue
		}
		if id := deployerID(o); !c.seen[id] {
			c.seen[id] = true
			c.pending = append(c.pending, o)
		}
	}
}

// find returns an object that is deployed so far, or nil.
func (c *cluster) find(kind, namespace, name string) *object {
	for _, o := range slices.Backward(c.byName[kind+"/"+name]) {
		if o.Namespace() == namespace || o.Namespace() == "" || namespace == "" {
			return o
		}
	}
	return nil
}

func (c *cluster) gap(cause Cause, path string, line int, text string) {
	if !c.excluded(path) {
		c.gaps = append(c.gaps, Gap{Cause: cause, File: c.shown(path), Line: line, Text: spell.Printable(text)})
	}
}

// deployedTo returns the objects that count for the chosen cluster. Of another cluster these
// are the deployers, which may lead to the chosen one, and their settings.
func (c *cluster) deployedTo(destination string, objects []*object) []*object {
	destination = cmp.Or(destination, inCluster)
	decides := func(o *object) bool { return o.IsPolicy() || o.IsWorkload() }
	c.destinations[destination] = c.destinations[destination] || slices.ContainsFunc(objects, decides)
	if c.Destination == "" || c.Destination == destination {
		return objects
	}

	return slices.DeleteFunc(objects, func(o *object) bool {
		if o.IsPolicy() {
			c.noteOpaque(o, " of the cluster "+destination, OtherCluster)
		}
		return c.follower(o) == nil && !slices.Contains([]string{"ConfigMap", "Secret", "GitRepository", "HelmChart", artifactGenerator}, o.Kind())
	})
}

// destinationNames returns the clusters that get policies or workloads.
func (c *cluster) destinationNames() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.destinations)), func(name string) bool { return !c.destinations[name] })
}

func (c *cluster) checkDestination() error {
	_, known := c.destinations[c.Destination]
	names := c.destinationNames()
	if known || len(names) == 0 || (c.Destination == "" && len(names) == 1) {
		return nil
	}
	return fmt.Errorf("%s deploys to %s; choose one with --destination", c.shown(c.dir), spell.Printable(strings.Join(names, ", ")))
}
