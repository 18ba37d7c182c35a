package repo

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/yamltext"
)

// An artifact is not built. Its folder is rendered where it lies in the repository, so that objects keep their
// files and lines. keepToSource then checks that the artifact would have given the same.

const (
	externalArtifact  = "ExternalArtifact"
	artifactGenerator = "ArtifactGenerator"
)

// artifact has, for each of its paths, the files of the repository that are merged into it.
type artifact map[string][]string

// copyStep is an entry of an artifact's copy.
type copyStep struct {
	From, To, Strategy string
	Exclude            []string
}

// fluxFolder is what a deployer of Flux renders.
type fluxFolder struct {
	dir     string // empty: remote or excluded
	path    string // in the source or the artifact
	sources []reference

	artifact    artifact // nil for other sources
	valuesFiles []string // from dir; they make the values.yaml of a chart in an artifact
}

var capture = regexp.MustCompile(`\{\w+\}`)

// addArtifacts lets find return an ArtifactGenerator by the names of its artifacts.
func (c *cluster) addArtifacts(o *object) {
	if o.Kind() != artifactGenerator {
		return
	}
	for name := range c.artifactsOf(o) {
		key := externalArtifact + "/" + name
		c.byName[key] = append(c.byName[key], o)
	}
}

// artifactsOf returns the copy of each artifact by its name.
func (c *cluster) artifactsOf(generator *object) map[string]*yaml.Node {
	all := map[string]*yaml.Node{}
	for _, captures := range c.capturesOf(generator) {
		list := yamltext.Clone(yamltext.Field(generator.Node, "spec", "artifacts"))
		yamltext.EachScalar(list, "", func(_ string, n *yaml.Node) { n.Value = captures.Replace(n.Value) })
		for _, entry := range list.Content {
			all[strings.ToLower(yamltext.Field(entry, "name").Value)] = yamltext.Field(entry, "copy")
		}
	}
	return all
}

// capturesOf returns a replacer for each folder that a pathPattern such as @repo/apps/{app} matches.
func (c *cluster) capturesOf(generator *object) (all []*strings.Replacer) {
	_, pattern, found := strings.Cut(generator.Text("spec", "pathPattern"), "/")
	if !found {
		return []*strings.Replacer{strings.NewReplacer()}
	}

	pattern = path.Clean(pattern)
	glob := capture.ReplaceAllString(pattern, "*")
	literals := capture.Split(pattern, -1)
	for i, text := range literals {
		literals[i] = regexp.QuoteMeta(text)
	}
	expression := regexp.MustCompile("^" + strings.Join(literals, "([^/]+)") + "$")

	base, _ := c.baseOf(generator, glob)
	names, _ := fs.Glob(os.DirFS(base), glob) // without a match, the artifacts count as remote
	for _, name := range names {
		values := expression.FindStringSubmatch(name)
		if values == nil || !isDir(filepath.Join(base, name)) {
			continue
		}

		var pairs []string
		for i, placeholder := range capture.FindAllString(pattern, -1) {
			pairs = append(pairs, placeholder, values[i+1])
		}
		all = append(all, strings.NewReplacer(pairs...))
	}
	return all
}

// locateForFlux returns the folder that a path means in a source.
func (c *cluster) locateForFlux(o *object, ref reference, name string) (from fluxFolder, err error) {
	if ref.Kind == externalArtifact {
		return c.locateInArtifact(o, ref, path.Join(".", name))
	}

	dir, err := c.locate(o, c.sourceURL(o, ref), name)
	if dir != "" {
		c.noteSource(o, "", ref)
	}
	return fluxFolder{dir: dir, path: name, sources: []reference{ref}}, err
}

func (c *cluster) locateInArtifact(o *object, ref reference, name string) (from fluxFolder, err error) {
	var steps *yaml.Node
	generator := c.find(ref.Kind, cmp.Or(ref.Namespace, o.Namespace()), ref.Name)
	if generator != nil {
		steps = c.artifactsOf(generator)[ref.Name]
	}
	if steps == nil { // another controller makes it
		c.noteRemote(o, "", o.Kind()+" "+o.Name(), c.remoteSettings(o)...)
		return from, nil
	}

	if from, err = c.listArtifact(generator, steps); err != nil {
		return from, fmt.Errorf("the artifact %s: %w", ref.Name, err)
	}
	if from.artifact == nil {
		c.noteRemote(o, "", o.Kind()+" "+o.Name(), append(c.remoteSettings(o), yamltext.PlainValue(steps))...)
		return from, nil
	}

	c.noteUnreadFields(generator)
	for _, source := range from.sources {
		c.noteSource(o, source.Name, source)
	}

	isChart := o.Kind() == "HelmRelease"
	if isChart {
		name = from.artifact.chartFolder()
	}
	dir := from.artifact.origin(name)
	if dir == "" {
		return from, &fixableError{cause: fmt.Sprintf("the artifact %s has no copy of a folder at %s", ref.Name, name), fix: "check its ArtifactGenerator"}
	}

	if isChart {
		values := path.Join(name, "values.yaml")
		for _, file := range from.artifact[values] {
			from.valuesFiles = append(from.valuesFiles, relative(dir, file))
		}
		delete(from.artifact, values)
	}

	from.path = name
	from.dir, err = c.follow(dir)
	return from, err
}

// listArtifact returns an artifact and its sources, or nothing if a part of it is remote.
func (c *cluster) listArtifact(generator *object, list *yaml.Node) (from fluxFolder, err error) {
	var steps []copyStep
	if err := decode(list, &steps); err != nil {
		return from, err
	}

	from.artifact = artifact{}
	for _, step := range steps {
		alias, pattern, _ := strings.Cut(strings.TrimPrefix(step.From, "@"), "/")
		source, err := sourceByAlias(generator, alias)
		if err != nil {
			return from, err
		}

		base, found := c.baseOf(generator, pattern)
		isDerived := source.Kind == "HelmChart" || source.Kind == externalArtifact
		if isDerived || !c.isOwn(c.sourceURL(generator, source), found && beforeWildcards(path.Clean(pattern)) != ".") {
			return fluxFolder{}, nil
		}

		if !slices.Contains(from.sources, source) {
			from.sources = append(from.sources, source)
		}
		if err := c.copyInto(from.artifact, base, path.Clean(pattern), step); err != nil {
			return from, err
		}
	}
	return from, nil
}

func sourceByAlias(generator *object, alias string) (source reference, err error) {
	for _, entry := range yamltext.Field(generator.Node, "spec", "sources").Content {
		if yamltext.Field(entry, "alias").Value == alias {
			err = decode(entry, &source)
			source.Namespace = cmp.Or(source.Namespace, generator.Namespace())
			return source, err
		}
	}
	return source, &fixableError{cause: "no source has the alias " + alias, fix: "add it to the ArtifactGenerator"}
}

// copyInto adds the files below base that a step copies.
func (t *tree) copyInto(a artifact, base, pattern string, step copyStep) error {
	if !slices.Contains([]string{"", "Overwrite", "Merge"}, step.Strategy) {
		return &fixableError{cause: "the strategy " + step.Strategy + " is not supported", fix: "keep the files unpacked"}
	}
	if strings.Contains(strings.Join(step.Exclude, ""), "{") {
		return &fixableError{cause: "braces in exclude are not supported", fix: "give one pattern for each alternative"}
	}

	names, _ := fs.Glob(os.DirFS(base), pattern) // a malformed pattern matches nothing
	if len(names) == 0 {
		return &fixableError{cause: step.From + " matches no file", fix: "correct the ArtifactGenerator"}
	}

	for _, name := range names {
		start, err := t.resolve(filepath.Join(base, name))
		if err != nil {
			return err
		}

		to := a.destination(step, pattern, name, isDir(start))
		err = filepath.WalkDir(start, func(file string, e fs.DirEntry, err error) error {
			switch below := relative(start, file); {
			case err != nil:
				return err
			case e.IsDir() && e.Name() == ".git":
				return fs.SkipDir
			case e.IsDir() || step.excludes(beforeWildcards(pattern), path.Join(name, below)):
			case step.Strategy == "Merge" && file == start: // Flux merges no files inside a copied folder
				a[to] = append(a[to], file)
			default:
				a[path.Join(to, below)] = []string{file}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// destination returns the path that a match of a step's pattern gets.
func (a artifact) destination(step copyStep, pattern, match string, isFolder bool) string {
	to := path.Clean(strings.TrimPrefix(step.To, "@artifact/"))
	switch {
	case strings.HasSuffix(pattern, "/**"):
		return path.Join(to, strings.TrimPrefix(match, strings.TrimSuffix(pattern, "**")))
	case pattern != match:
		return path.Join(to, match)
	case isFolder || strings.HasSuffix(step.To, "/") || len(a.below(to)) > 0:
		return path.Join(to, path.Base(match))
	}
	return to
}

// excludes takes paths from the top of the source. A pattern may start there, or in the folder that is copied.
func (step copyStep) excludes(folder, file string) bool {
	fromTop := strings.Split(file, "/")
	fromFolder := strings.Split(strings.TrimPrefix(file, folder+"/"), "/")
	return slices.ContainsFunc(step.Exclude, func(pattern string) bool {
		if !strings.Contains(pattern, "/") {
			return matchesParts("**/"+pattern+"/**", fromFolder)
		}
		return matchesParts(pattern+"/**", fromTop) || matchesParts(pattern+"/**", fromFolder)
	})
}

// below returns the paths inside a folder of the artifact, the highest first.
func (a artifact) below(folder string) []string {
	names := slices.Sorted(maps.Keys(a))
	slices.SortStableFunc(names, func(x, y string) int { return strings.Count(x, "/") - strings.Count(y, "/") })
	return slices.DeleteFunc(names, func(name string) bool { return folder != "." && !strings.HasPrefix(name, folder+"/") })
}

func (a artifact) chartFolder() string {
	for _, name := range a.below(".") {
		if path.Base(name) == "Chart.yaml" {
			return path.Dir(name)
		}
	}
	return "."
}

// origin returns the folder of the repository from which a folder of the artifact is copied, or "".
func (a artifact) origin(folder string) string {
	for _, name := range a.below(folder) {
		if dir, found := strings.CutSuffix(a[name][0], filepath.FromSlash("/"+relative(folder, name))); found {
			return dir
		}
	}
	return ""
}

// keepToSource marks the objects whose files the source lacks. It fails if an artifact would render other files.
func (c *cluster) keepToSource(o *object, from fluxFolder, objects []*object) error {
	if from.artifact == nil {
		c.markIgnored(o, from.sources[0], from.path, objects)
		return nil
	}

	for _, source := range from.sources {
		c.markIgnored(o, source, ".", objects)
	}
	lacks := func(file string) bool {
		return from.artifact[path.Join(from.path, relative(from.dir, file))] == nil && exists(file) && !isDir(file)
	}
	for _, built := range objects {
		if lacks(built.file) {
			built.leftOutBy = "an ArtifactGenerator of Flux"
		}
	}

	const fix = "let the ArtifactGenerator copy folders as they lie in the repository, or name them with --root"
	if file := KustomizationIn(from.dir); o.Kind() == "Kustomization" && file != "" && lacks(file) {
		return &fixableError{cause: "its artifact leaves out " + c.shown(file) + ", which is not supported", fix: fix}
	}
	for _, name := range from.artifact.below(".") {
		inPlace := filepath.Join(from.dir, relative(from.path, name))
		counts := inside(from.dir, inPlace) || c.Visited[inPlace]
		if files := from.artifact[name]; counts && !slices.Equal(files, []string{inPlace}) {
			return &fixableError{cause: fmt.Sprintf("its artifact moves %s to %s, which is not supported", c.shown(files[len(files)-1]), name), fix: fix}
		}
	}
	return nil
}
