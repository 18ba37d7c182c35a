package repo

import (
	"cmp"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"

	"sigs.k8s.io/kustomize/api/konfig"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/resid"

	"github.com/weirnet/weir/offline/yamltext"
)

const (
	// filesPerPart spreads the fixed cost of a run of kustomize.
	filesPerPart = 16
	// minParts leaves small builds whole.
	minParts = 8
)

// part is some resources of a build, which kustomize gets without the others.
type part struct {
	types.Kustomization
	objects []*object
	renames bool // it may change names or namespaces, and kustomize then corrects the references to them
	global  bool // it has something that acts on the whole build, such as vars
}

// runInParts gives the same objects as run, in a time that follows their number: kustomize compares each object of
// a build with all others. So a long list of resources is built piece by piece, unless one piece could change another.
func (b *build) runInParts() ([]*object, error) {
	parts := b.divide()
	if len(parts) < minParts {
		return b.runPart(nil)
	}

	var all []*object
	for _, p := range parts {
		var err error
		p.objects, err = b.runPart(p)
		if p.global {
			return b.runPart(nil)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, p.objects...)
	}

	if mayReferToRenamed(parts) {
		return b.runPart(nil)
	}
	if err := checkUnique(all); err != nil {
		return nil, err
	}
	return all, nil
}

// runPart builds one part, or with nil everything. countBases has limited the bases of all parts together.
func (b *build) runPart(p *part) ([]*object, error) {
	b.part = p
	b.bases = 0
	b.err = nil
	return b.run()
}

// divide returns the parts in the order of their objects: each directory alone, and a few files together.
// It returns none unless the kustomization treats each object on its own.
func (b *build) divide() (parts []*part) {
	k, ok := b.listIn(b.dir, keepsNames)
	if !ok {
		return nil
	}

	hasRoom := false
	for _, path := range b.flatten(k.Resources, []string{b.dir}) {
		isFile := !isDir(path)
		if !isFile || !hasRoom {
			parts = append(parts, &part{Kustomization: k})
			parts[len(parts)-1].Resources = nil
		}

		last := parts[len(parts)-1]
		last.Resources = append(last.Resources, "./"+relative(b.dir, path))
		hasRoom = isFile && len(last.Resources) < filesPerPart
	}
	return parts
}

// flatten returns the paths of the resources of the last of dirs. It replaces a directory that only lists further
// resources by these.
func (b *build) flatten(resources, dirs []string) (paths []string) {
	for _, entry := range resources {
		path := filepath.Join(dirs[len(dirs)-1], entry)

		// kustomize reports the cycle.
		leadsUp := slices.ContainsFunc(dirs, func(dir string) bool { return inside(path, dir) })
		if !leadsUp && isDir(path) {
			if k, ok := b.listIn(path, onlyLists); ok {
				paths = append(paths, b.flatten(k.Resources, append(slices.Clip(dirs), path))...)
				continue
			}
		}
		paths = append(paths, path)
	}
	return paths
}

// listIn returns the confined kustomization of a directory, if it is simple. It leaves all that is unusual or wrong
// to kustomize.
func (b *build) listIn(dir string, isSimple func(types.Kustomization) bool) (k types.Kustomization, ok bool) {
	names := slices.DeleteFunc(konfig.RecognizedKustomizationFileNames(), func(name string) bool { return !exists(filepath.Join(dir, name)) })
	generated := len(names) == 0 && dir == b.dir && b.edit != nil
	if target, _ := b.resolve(dir); target != dir || (len(names) != 1 && !generated) {
		return k, false
	}

	file := filepath.Join(dir, "kustomization.yaml")
	var text []byte
	var err error
	if !generated {
		file = filepath.Join(dir, names[0])
		if text, err = b.read(file); err != nil || checkAliases(text) != nil {
			return k, false
		}
	}

	b.virtual = map[string][]*object{} // an edit may add some
	k, err = b.parseKustomization(file, text, generated)
	isUsual := err == nil && k.Kind == types.KustomizationKind && len(k.EnforceFields()) == 0 && len(b.virtual) == 0
	if !isUsual || !isSimple(k) || slices.ContainsFunc(k.Resources, filepath.IsAbs) || b.confine(file, &k) != nil {
		return k, false
	}

	b.files = append(b.files, file)
	b.Visited[file], b.Visited[dir] = true, true
	return k, true
}

// onlyLists reports whether a kustomization has nothing but resources.
func onlyLists(k types.Kustomization) bool {
	k.TypeMeta, k.MetaData = types.TypeMeta{}, nil
	k.Resources = nil
	k.BuildMetadata = slices.DeleteFunc(slices.Clone(k.BuildMetadata), func(option string) bool { return option == types.OriginAnnotations })

	for _, field := range reflect.ValueOf(k).Fields() {
		isList := field.Kind() == reflect.Slice || field.Kind() == reflect.Map
		if !field.IsZero() && (!isList || field.Len() > 0) {
			return false
		}
	}
	return true
}

// keepsNames reports whether a kustomization changes each object on its own, and neither its name nor its namespace.
func keepsNames(k types.Kustomization) bool {
	k.Labels, k.CommonAnnotations = nil, nil
	k.Images = nil
	return onlyLists(k)
}

// noteKustomization records what a kustomization of the part may do to other parts.
func (p *part) noteKustomization(k types.Kustomization) {
	p.renames = p.renames || !keepsNames(k)
	p.global = p.global || len(k.Vars)+len(k.OpenAPI)+len(k.Configurations)+len(k.Crds) > 0 //nolint:staticcheck // repositories still use vars
}

// noteFile looks for objects that kustomize drops at the end, because no check of the result sees these.
func (p *part) noteFile(text []byte) {
	p.global = p.global || yamltext.Contains(text, konfig.IgnoredByKustomizeAnnotation)
}

// idInKustomize is equal for the objects that kustomize takes for the same.
func idInKustomize(o *object) resid.ResId {
	group, version := resid.ParseGroupVersion(o.Text("apiVersion"))
	id := resid.NewResIdWithNamespace(resid.NewGvk(group, version, o.Kind()), o.Name(), o.Namespace())
	id.Namespace = id.EffectiveNamespace()
	return id
}

func checkUnique(objects []*object) error {
	seen := map[resid.ResId]bool{}
	for _, o := range objects {
		id := idInKustomize(o)
		if seen[id] {
			id.Namespace = o.Namespace()
			return fmt.Errorf("kustomize: may not add resource with an already registered id: %s", id)
		}
		seen[id] = true
	}
	return nil
}

// mayReferToRenamed reports whether an object could name one that another part renames or moves.
func mayReferToRenamed(parts []*part) bool {
	const everywhere = resid.TotallyNotANamespace

	partsIn := map[string]map[*part]bool{} // by namespace
	for _, p := range parts {
		for _, o := range p.objects {
			for _, namespace := range scopesOfReferences(o) {
				if partsIn[namespace] == nil {
					partsIn[namespace] = map[*part]bool{}
				}
				partsIn[namespace][p] = true
			}
		}
	}

	for _, neighbours := range partsIn {
		for p := range partsIn[everywhere] {
			neighbours[p] = true
		}
		for p := range neighbours {
			if p.renames && len(neighbours) > 1 {
				return true
			}
		}
	}
	return false
}

// scopesOfReferences returns the namespaces within which kustomize follows the references from and to an object.
func scopesOfReferences(o *object) []string {
	if o.Kind() == "Namespace" || o.Kind() == "CustomResourceDefinition" {
		return nil
	}

	scopes := []string{idInKustomize(o).Namespace}
	if o.Kind() == "RoleBinding" {
		for _, subject := range yamltext.Field(o.Node, "subjects").Content {
			scopes = append(scopes, cmp.Or(yamltext.Field(subject, "namespace").Value, scopes[0]))
		}
	}
	return scopes
}
