package workspace

import (
	"slices"

	"github.com/weirnet/weir/internal/offline/amend"
	"github.com/weirnet/weir/internal/offline/repo"
	"github.com/weirnet/weir/pkg/source"
)

// Renderer returns what tells the writer of files what a path deploys by itself, without a cluster, a context or peers.
// A part that cannot be read does not stop it.
func Renderer(options Options) amend.Renderer {
	options.Cluster = nil
	options.Context = ""
	options.Peers = nil
	options.Parsed = nil
	options.Warn = nil

	return func(path string) (amend.Deployment, error) {
		side, err := Open(options, path)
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

		deployed := amend.Deployment{
			Policies:   snap.Objects,
			References: snap.References,
			Problems:   source.Errors(slices.Concat(problems, snap.Gaps)),
		}
		if result := side.Repository(); result != nil {
			deployed.Inputs, deployed.Top = result.Inputs, result.Top
		}
		return deployed, nil
	}
}
