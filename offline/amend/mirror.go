package amend

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/gate"
)

// mirror is a temporary directory that stands for the root of the file system. It has only what a rendering has read,
// because a repository may be huge, and a kustomization may use any part of it.
type mirror struct {
	root   string
	copied map[string]string // the real path of each original
}

// newMirror copies some files and the inputs of the views, and makes the edits there.
func newMirror(files []string, views []view, edits []FileEdit) (*mirror, error) {
	root, err := os.MkdirTemp("", "weir-trial-")
	if err != nil {
		return nil, err
	}

	m := &mirror{root: realPath(root), copied: map[string]string{}}
	for _, v := range views {
		files = slices.Concat(files, v.Inputs, []string{filepath.Join(v.path, gate.FileName)})
		err = errors.Join(err, m.markTop(v))
	}
	for _, path := range files {
		_, failed := m.copy(path)
		err = errors.Join(err, failed)
	}
	for _, e := range edits {
		err = errors.Join(err, m.apply(e))
	}

	if err != nil {
		return nil, errors.Join(err, m.remove())
	}
	return m, nil
}

func (m *mirror) remove() error { return os.RemoveAll(m.root) }

// pathOf returns the path of the copy.
func (m *mirror) pathOf(original string) string {
	absolute, _ := filepath.Abs(original) // see realPath
	return filepath.Join(m.root, absolute[len(filepath.VolumeName(absolute)):])
}

// asOriginal makes a message about the copies one about their originals.
func (m *mirror) asOriginal(message string) string { return strings.ReplaceAll(message, m.root, "") }

// markTop lets the rendering of the copy reach as far up as that of the original, whose top may be the working directory.
func (m *mirror) markTop(v view) error {
	if v.Top == "" {
		return nil
	}

	mark := filepath.Join(v.Top, ".git")
	if _, err := m.copy(mark); err != nil || exists(mark) || v.Top == realPath(v.path) {
		return err
	}
	return os.MkdirAll(m.pathOf(mark), 0o700)
}

// copy copies a file, a link with its target, or a directory without its entries. It leaves out what does not exist.
func (m *mirror) copy(path string) (real string, err error) {
	path, _ = filepath.Abs(path) // see realPath
	dir := filepath.Dir(path)
	if dir == path {
		return path, nil
	}
	if dir, err = m.copy(dir); err != nil {
		return "", err
	}

	path = filepath.Join(dir, filepath.Base(path))
	if m.copied[path] == "" {
		m.copied[path], err = m.copyEntry(path)
	}
	return m.copied[path], err
}

func (m *mirror) copyEntry(path string) (real string, err error) {
	info, err := os.Lstat(path)
	switch {
	case err != nil:
		return path, nil
	case info.IsDir():
		return path, os.Mkdir(m.pathOf(path), 0o700)
	case info.Mode().IsRegular():
		text, err := os.ReadFile(path)
		if err != nil {
			return path, nil // the rendering of the original could not read it either
		}
		return path, os.WriteFile(m.pathOf(path), text, 0o600)
	case info.Mode()&fs.ModeSymlink == 0:
		return path, nil
	}

	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return path, nil // the link leads nowhere
	}
	if _, err := m.copy(target); err != nil {
		return "", err
	}
	return target, os.Symlink(m.pathOf(target), m.pathOf(path))
}

func (m *mirror) apply(e FileEdit) error {
	real, err := m.copy(e.Path)
	switch {
	case err != nil:
		return err
	case e.Deletes:
		return os.Remove(m.pathOf(e.Path))
	}

	if err := os.MkdirAll(filepath.Dir(m.pathOf(real)), 0o700); err != nil {
		return err
	}
	return os.WriteFile(m.pathOf(real), e.After, 0o600)
}
