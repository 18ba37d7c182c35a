package workspace

import (
	"maps"
	"slices"
	"sync"

	"github.com/weirnet/weir/offline/amend"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/pkg/source"
)

// Renderer returns what tells the writer of files what a path deploys by itself, without a cluster, a context or peers.
// A part that cannot be read does not stop it.
func Renderer(options Options) amend.Renderer {
	return func(path string) (amend.Deployment, error) {
		side, err := Open(byItself(options), path)
		if err != nil {
			return amend.Deployment{}, err
		}

		side.layout.Render = "" // printed objects have no file to edit

		// Other commands also read the folders that a kustomization leaves out, but kustomize does not deploy them.
		if len(side.layout.Roots) == 0 && repo.KustomizationIn(path) != "" {
			side.layout.Roots = []string{"."}
		}
		snap, problems, err := side.LoadOrEmpty()
		if err != nil {
			return amend.Deployment{}, err
		}

		deployed := deploymentOf(snap, problems)
		if result := side.Repository(); result != nil {
			deployed.Inputs, deployed.Top = result.Inputs, result.Top
			deployed.Visited = result.Visited
		}
		return deployed, nil
	}
}

// Users returns all that deploys files in the repository around a path.
func Users(options Options, path string) ([]amend.User, error) {
	side, err := Open(byItself(options), path)
	if err != nil {
		return nil, err
	}
	found, err := repo.Users(path, side.RepoOptions())
	if err != nil {
		return nil, err
	}

	var users []amend.User
	for _, u := range found {
		render := func() (amend.Deployment, error) { return side.deploymentOfUser(u) }
		users = append(users, amend.User{User: u, Render: sync.OnceValues(render)})
	}
	return users, nil
}

// deploymentOfUser reads the user's objects in place of the side's own.
func (s *Side) deploymentOfUser(u repo.User) (amend.Deployment, error) {
	o, err := s.fileOptions()
	if err != nil {
		return amend.Deployment{}, err
	}
	o.Render = func(string) (*folder.Rendered, error) { return &folder.Rendered{Documents: u.Documents()}, nil }

	snap, problems, err := folder.Load([]string{s.path}, o)
	if err != nil {
		return amend.Deployment{}, err
	}
	return deploymentOf(snap, problems), nil
}

// byItself returns options that read nothing but the path, and warn of nothing.
func byItself(options Options) Options {
	options.Cluster = nil
	options.Context = ""
	options.Peers = nil
	options.Parsed = nil
	options.Warn = nil
	return options
}

func deploymentOf(snap *folder.Snapshot, problems []source.Problem) amend.Deployment {
	return amend.Deployment{
		Policies:   snap.Objects,
		References: snap.References,
		Pods:       slices.Collect(maps.Values(snap.Pods)),
		Problems:   source.Errors(slices.Concat(problems, snap.Gaps)),
	}
}
