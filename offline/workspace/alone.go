package workspace

import (
	"slices"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// AcceptFailingCharts makes a warning of each chart that fails to render, because CheckUnseen judges its changes alone.
// In the head it stays an error if the base renders it, and if there are tests, which need all policies.
func (p *Pair) AcceptFailingCharts() {
	if !p.areFolders() {
		return
	}

	base := p.Base
	base.mayFail = func(*repo.Result, string) bool { return true }
	p.Head.mayFail = func(head *repo.Result, chart string) bool {
		if base.err != nil || slices.ContainsFunc(head.Documents, func(d k8s.Document) bool { return d.Kind == k8s.KindTest }) {
			return false
		}
		_, err := base.Render()
		return err == nil && (base.Repository() == nil || !base.Repository().Renders(chart))
	}
}

// FailingCharts returns the gaps that AcceptFailingCharts has made warnings of.
func (s *Side) FailingCharts() []repo.Gap {
	result := s.Repository()
	if result == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(result.Gaps), func(g repo.Gap) bool { return g.Chart == "" || s.mayFail == nil || !s.mayFail(result, g.Chart) })
}

// withFailingCharts returns the rendered objects, with warnings for the charts that may fail.
func (s *Side) withFailingCharts() *folder.Rendered {
	accepted := s.FailingCharts()
	if len(accepted) == 0 {
		return s.rendering.objects
	}

	gaps := slices.Clone(s.Repository().Gaps)
	for i, g := range gaps {
		if slices.Contains(accepted, g) {
			gaps[i].Cause = repo.Noted
			gaps[i].Text = "not read, so a change of this chart is judged with other values, or alone: " + g.Parts.WithoutLastResort()
		}
	}

	objects := *s.rendering.objects
	objects.Gaps = s.reader.describeGaps(gaps)
	return &objects
}

// ReadAlone returns a world of nothing but some objects, translated like those of the side.
func (s *Side) ReadAlone(name string, objects []k8s.Document) (*folder.Folder, error) {
	o, err := s.fileOptions()
	if err != nil {
		return nil, err
	}
	o.Labels = labels.DefaultFilter()
	o.FileName = nil
	o.Render = func(string) (*folder.Rendered, error) {
		return &folder.Rendered{Documents: objects, Partial: true}, nil
	}
	return folder.Read(name, o, s.reader.options.Enforcement)
}
