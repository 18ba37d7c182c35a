package workspace

import (
	"cmp"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source/manifest"
)

// Documents returns the objects of the side's files, of all kinds, as kubectl apply would get them.
// It leaves out those of a cluster, and the texts that are no objects, which Read reports.
func (s *Side) Documents() (all []k8s.Document, err error) {
	r := s.reader
	for _, path := range append([]string{s.path}, s.addedPaths()...) {
		if cluster := r.options.Cluster; cluster != nil && path == cluster.Name {
			continue
		}

		documents, err := s.documentsOf(path)
		if err != nil {
			return nil, err
		}
		for _, d := range documents {
			d.DefaultNamespace = cmp.Or(d.DefaultNamespace, r.options.Namespace.Or(r.settings.Namespace))
			all = append(all, d)
		}
	}
	return all, nil
}

func (s *Side) documentsOf(path string) (documents []k8s.Document, err error) {
	rendered, err := s.renderPath(path)
	if err != nil {
		return nil, err
	}
	if rendered != nil {
		return rendered.Documents, nil
	}

	files := manifest.Listing{Files: []string{path}}
	read := manifest.ReadFile
	if folder.IsStream(path) {
		read = s.reader.readStream
	} else if IsFolder(path) {
		if files, err = manifest.Look(path); err != nil {
			return nil, err
		}
	}

	for _, file := range files.Files {
		text, err := read(file)
		if err != nil {
			return nil, err
		}
		_ = k8s.EachDocument(text, s.FileName(file), func(d k8s.Document) { documents = append(documents, d) })
	}
	return documents, nil
}
