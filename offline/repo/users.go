package repo

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

// User is a root, or an object of Flux or Argo CD, that deploys files with policies.
type User struct {
	Name  string   // for messages
	Files []string // absolute; also those that it names but cannot render, or deletes by a patch

	// Overlay is the absolute directory of a kustomization that nothing in the repository deploys; else it is empty.
	// Top and Root choose it, as the folder and the flag --root of a command.
	Overlay, Top, Root string

	// Documents returns its policies, and all workloads that its root deploys to the same cluster.
	Documents func() []k8s.Document
}

// Users renders every root of the repository around a path, whatever the options choose or exclude.
func Users(path string, o Options) ([]User, error) {
	own, err := openTree(path, o)
	if err != nil {
		return nil, err
	}

	o.Roots = nil
	o.Exclude = nil
	o.OwnValues = nil
	o.Output = nil
	o.Destination = ""
	o.ClusterLabels = nil
	t, err := openTree(FromHere(own.top, path), o)
	if err != nil {
		return nil, err
	}

	return Guarded(t.shown(t.dir), func() (all []User) {
		for _, r := range t.roots(t.scan(t.dir)) {
			all = append(all, t.usersIn(r, own.isGivenValues)...)
		}
		return all
	})
}

// FromHere returns the way from the working directory to an absolute path, if the user's own path is relative too.
func FromHere(absolute, usersPath string) string {
	here, err := realPath(".")
	if err != nil || filepath.IsAbs(usersPath) {
		return absolute
	}
	return filepath.FromSlash(relative(here, absolute))
}

// usersIn returns the root itself, and each of its deployers that has policies.
// What stands for further environments, such as a chart's other file of values, is a user of the same files.
func (t *tree) usersIn(r *root, isChosen func(values string) bool) (all []User) {
	var deployers []*object
	policies := map[*object][]*object{}
	rendered := map[string]bool{}
	for _, o := range r.cluster.objects {
		if !o.IsPolicy() {
			continue
		}
		if o.deployer != nil && policies[o.deployer] == nil {
			deployers = append(deployers, o.deployer)
		}
		policies[o.deployer] = append(policies[o.deployer], o)
		rendered[o.file] = true
	}

	own := t.user(r, nil, policies[nil])
	own.Files = sortedUnion(own.Files, t.unrenderedFiles(r, rendered))
	if !r.plain && KustomizationIn(r.dir) != "" {
		own.Overlay = r.dir
		own.Top = t.shown(t.dir)
		own.Root = relative(t.dir, r.dir)
		if own.Name == "." {
			own.Name = t.shown(KustomizationIn(r.dir))
		}
	}

	all = append(all, own)
	for _, values := range slices.DeleteFunc(t.valuesChoices(r.dir), isChosen) {
		all = append(all, own.named(t.shown(values)))
	}

	for _, d := range deployers {
		u := t.user(r, d, policies[d])
		all = append(all, u)
		for above := d; above != nil; above = above.deployer {
			if above.selectsClusters {
				all = append(all, u.named("the other clusters of ApplicationSet "+above.Name()))
			}
		}
	}
	return all
}

func (u User) named(name string) User {
	u.Name = name
	return u
}

// user returns the User for the policies that one object of a root deploys. deployer is nil for the root's own policies.
func (t *tree) user(r *root, deployer *object, policies []*object) User {
	u := User{Name: t.shown(r.dir)}
	if deployer != nil {
		u.Name = deployer.Kind() + " " + deployer.Name() + " in " + t.shown(deployer.file)
	}
	for _, o := range policies {
		u.Files = append(u.Files, o.file)
	}

	u.Documents = func() []k8s.Document {
		c := t.deploy()
		c.objects = slices.Clone(policies)
		for _, o := range r.cluster.objects {
			if o.IsWorkload() && destinationOf(o.deployer) == destinationOf(deployer) {
				c.objects = append(c.objects, o)
			}
		}
		return c.documents()
	}
	return u
}

// destinationOf returns the cluster to which a deployer sends its objects. It takes nil for a root.
func destinationOf(deployer *object) string {
	if deployer == nil || argoDestination(deployer) == "" {
		return inCluster
	}
	return argoDestination(deployer)
}

// unrenderedFiles returns the files that a root needs although none of its policies comes from them, and those of failed builds.
func (t *tree) unrenderedFiles(r *root, rendered map[string]bool) (files []string) {
	if !r.plain {
		files = slices.DeleteFunc(slices.Collect(maps.Keys(r.named)), func(file string) bool { return rendered[file] })
	}

	for file := range r.cluster.failed {
		if IsKustomization(file) {
			files = append(files, t.namedPolicyFiles(filepath.Dir(file))...)
		}
	}
	return files
}
