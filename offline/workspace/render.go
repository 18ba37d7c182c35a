package workspace

import (
	"slices"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/repo"
)

// rendering is what a path deploys. The first two fields are nil for plain files, which are read as an agent would.
type rendering struct {
	objects    *folder.Rendered
	repository *repo.Result
	misspelt   []repo.Gap // files that are meant as tests, but are not read as such
}

// newRendering takes nil for plain files.
func (r *reader) newRendering(result *repo.Result) *rendering {
	if result == nil {
		return &rendering{}
	}
	objects := &folder.Rendered{Documents: result.Documents, Gaps: r.describeGaps(result.Gaps), Partial: result.Partial}
	objects.Charts = result.Charts
	return &rendering{objects: objects, repository: result}
}

// Render returns the objects that the side's own path deploys; nil for plain files and streams.
func (s *Side) Render() (*folder.Rendered, error) {
	if s.absent && s.rendering == nil {
		return &folder.Rendered{}, nil
	}

	if s.rendering == nil {
		rendering, err := s.reader.render(s.path, s.RepoOptions())
		if err != nil {
			return nil, err
		}
		if IsFolder(s.path) {
			rendering.misspelt = repo.MisspeltTests(s.path, s.RepoOptions())
		}
		s.rendering = rendering
	}
	return s.withFailingCharts(), nil
}

// Repository returns the result of rendering; nil if the side is no repository, or has not been read.
func (s *Side) Repository() *repo.Result {
	if s.rendering == nil {
		return nil
	}
	return s.rendering.repository
}

// RepoOptions returns the options with which the side's own path is rendered.
func (s *Side) RepoOptions() repo.Options {
	o := s.reader.repoOptions(s.layout)
	o.Output = s.output()
	if s.valueFiles != nil {
		o.ValueFiles = s.valueFiles
	}
	if s.alwaysRender {
		o.Always = true
	}
	return o
}

// renderPath answers offline/folder for any path of the side. An added path is rendered by its own settings.
func (s *Side) renderPath(path string) (*folder.Rendered, error) {
	if path == s.path {
		return s.Render()
	}

	r := s.reader
	if objects, known := r.added[path]; known {
		return objects, nil
	}

	settings, err := r.settingsIn(path)
	if err != nil {
		return nil, err
	}
	o := r.repoOptions(orEmpty(settings))
	isContext := !slices.Contains(s.more, path)
	o.Output = r.output(path, orEmpty(settings).Render, !isContext)
	if isContext {
		o.Roots = orEmpty(settings).Roots // --root is about the command's own paths
	}

	rendering, err := r.render(path, o)
	if err != nil {
		return nil, err
	}
	r.added[path] = rendering.objects
	return rendering.objects, nil
}

func (r *reader) render(path string, o repo.Options) (*rendering, error) {
	if cluster := r.options.Cluster; cluster != nil && path == cluster.Name {
		return &rendering{objects: cluster.Objects}, nil
	}
	if folder.IsStream(path) {
		return &rendering{}, nil
	}
	if _, err := folder.Stat(path); err != nil {
		return nil, err
	}

	result, err := repo.Read(path, o)
	if err != nil {
		return nil, err
	}
	return r.newRendering(result), nil
}

// clusterNameIn returns the name that the policies of a repository give their cluster, unless it is the default.
func clusterNameIn(result *repo.Result) string {
	if result == nil || result.Cluster == DefaultClusterName {
		return ""
	}
	return result.Cluster
}
