package ui

import (
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
)

// maxFile is the size of the largest file of which a panel shows a part.
const maxFile = 16 << 20

// Stamp changes when a manifest, or a template of one, is edited, added or removed. It reads no file.
func (v *FolderView) Stamp() string {
	sum := fnv.New64a()
	root := v.Path
	if target, err := filepath.EvalSymlinks(root); err == nil {
		root = target
	}

	// Read reports what cannot be read.
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && path != root && strings.HasPrefix(entry.Name(), ".") {
			return filepath.SkipDir
		}
		if !slices.Contains([]string{".yaml", ".yml", ".json", ".tpl"}, filepath.Ext(path)) {
			return nil
		}

		if info, err := os.Stat(path); err == nil {
			_, _ = fmt.Fprintln(sum, path, info.Size(), info.ModTime().UnixNano())
		}
		return nil
	})
	return fmt.Sprintf("%x", sum.Sum64())
}

// readPolicyFiles returns the texts to which the line numbers of the policies belong, by file.
func readPolicyFiles(s simulate.Sketch) map[string]string {
	texts := map[string]string{}
	for _, p := range s.Policies {
		file := p.Resource.File
		if _, isRead := texts[file]; !isRead {
			texts[file] = readText(file)
		}
	}
	return texts
}

// readText returns "" for what is no ordinary file, or too large.
func readText(file string) string {
	info, err := os.Stat(file)
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxFile {
		return ""
	}

	text, _ := os.ReadFile(file)
	return string(text)
}
