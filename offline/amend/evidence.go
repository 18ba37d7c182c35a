package amend

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/util/spell"
)

// User is a part of the repository that deploys some of its files. It may lie outside the folder.
type User struct {
	repo.User
	Render func() (Deployment, error)
}

// usersByFile returns the users of each file, by its real path.
func usersByFile(users []User) map[string][]*User {
	byFile := map[string][]*User{}
	for i, u := range users {
		for _, path := range u.Files {
			path = realPath(path)
			if !slices.Contains(byFile[path], &users[i]) {
				byFile[path] = append(byFile[path], &users[i])
			}
		}
	}
	return byFile
}

// objection says why the census is not enough to remove rules from a policy, and what the user can do. It returns ""
// if the policy has a known namespace, and goes nowhere but into the cluster of the census. p is nil if it cannot be edited.
func (f *Folder) objection(o k8s.Object, p *place, users []*User, pods *Census) (string, error) {
	if len(users) > 1 {
		return objectionOfMany(users), nil
	}

	isTwin := func(other k8s.Object) bool {
		return other.File == o.File && other.Line == o.Line && other.ID() != o.ID()
	}
	if p == nil && o.Namespace != UnknownNamespace && slices.ContainsFunc(f.deployed.Policies, isTwin) {
		return "several policies come from one document; remove by hand what none of them needs", nil
	}

	if len(users) == 1 && p != nil {
		if why, err := f.objectionOf(users[0], p, pods); why != "" || err != nil {
			return why, err
		}
	}
	if o.Namespace == UnknownNamespace {
		return "nothing names the namespace; give it with -n", nil
	}
	return "", nil
}

func objectionOfMany(users []*User) string {
	var names []string
	for _, u := range users {
		names = append(names, u.Name)
	}

	const format = "several places deploy the file (%s), and one cluster cannot speak for all; remove by hand what none of them needs"
	return fmt.Sprintf(format, spell.FirstFew(names, 3))
}

// CheckRemovals fails if the unsaved changes take a rule from a file that several places deploy.
// findUsers is only called if they take any.
func (f *Folder) CheckRemovals(findUsers func() ([]User, error)) error {
	usersOf := sync.OnceValues(func() (map[string][]*User, error) {
		users, err := findUsers()
		return usersByFile(users), err
	})

	for _, edited := range f.files {
		change, err := f.intentOf([]*file{edited})
		if err != nil {
			return err
		}
		if len(change.removed) == 0 {
			continue
		}

		byFile, err := usersOf()
		if err != nil {
			return fmt.Errorf("nothing was written, because it is not known what else uses the files: %w", err)
		}
		if users := byFile[realPath(edited.path)]; len(users) > 1 {
			return fmt.Errorf("nothing was written, because %s would lose rules: %s", edited.path, objectionOfMany(users))
		}
	}
	return nil
}

// objectionOf is for the only user of a document's file.
func (f *Folder) objectionOf(u *User, p *place, pods *Census) (string, error) {
	if f.isOtherOverlay(u) {
		const format = "the overlay %s uses the file; if it is that of this cluster, give the directory %s and --root %s"
		return fmt.Sprintf(format, u.Name, u.Top, u.Root), nil
	}

	theirs, err := u.Render()
	if err != nil {
		return "", fmt.Errorf("rendering %s: %w", u.Name, err)
	}
	versions := slices.DeleteFunc(slices.Clone(theirs.Policies), func(o k8s.Object) bool {
		return f.fileAt(o.File) != p.file || p.file.partAt(o.Line) != p.part
	})
	if len(versions) != 1 {
		return u.Name + " uses the file, but does not yield the policy exactly once; remove by hand what it does not need", nil
	}

	own, their := p.deployed[0], versions[0]
	switch {
	case their.Namespace != own.Namespace:
		return fmt.Sprintf("%s deploys the file to the namespace %s; %s", u.Name, their.Namespace, adviceOnNamespace(u, p, their.Namespace)), nil
	case !slices.Equal(gonePartsOf(theirs.translate(their), pods.With(theirs.Pods)), gonePartsOf(f.translate(own), pods)):
		return u.Name + " still deploys such a workload, or changes the policy; remove by hand what it does not need", nil
	}
	return "", nil
}

// adviceOnNamespace returns the way to judge a document in the namespace that its user gives it.
func adviceOnNamespace(u *User, p *place, namespace string) string {
	switch {
	case u.Overlay != "":
		return fmt.Sprintf("give the directory %s and --root %s", u.Top, u.Root)
	case !p.namesNamespace():
		return "give -n " + namespace
	}
	return "give a directory that has both"
}

// isOtherOverlay reports whether a user is a kustomization that is neither chosen nor around the folder.
func (f *Folder) isOtherOverlay(u *User) bool {
	return u.Overlay != "" && !f.deployed.Visited[u.Overlay] && !isInside(u.Overlay, realPath(f.path))
}

func isInside(dir, path string) bool {
	const separator = string(filepath.Separator)
	return strings.HasPrefix(path+separator, dir+separator)
}
