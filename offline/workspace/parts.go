package workspace

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/weirnet/weir/offline/yamltext"
)

// part is the standard output of a command, or a file that it has written.
type part struct {
	namespace string // of the objects that name none; may be empty
	text      []byte
}

// readParts returns the files below a folder whose subfolders are named after namespaces. The folder may be missing.
func readParts(dir string, maxBytes int64) (parts []part, err error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	files := os.DirFS(dir)
	err = fs.WalkDir(files, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}

		namespace, _, isInFolder := strings.Cut(name, "/")
		if !isInFolder || !e.Type().IsRegular() {
			return fmt.Errorf("the command wrote %q into $RENDER_DIR; write only regular files, below $RENDER_DIR/NAMESPACE", name)
		}

		info, err := e.Info()
		if err != nil {
			return err
		}
		maxBytes -= info.Size()
		if maxBytes < 0 {
			return errTooMuch
		}

		text, err := fs.ReadFile(files, name)
		parts = append(parts, part{namespace: namespace, text: text})
		return err
	})
	return parts, err
}

func parse(parts []part) (all []*yamltext.Object, err error) {
	for _, p := range parts {
		objects, err := yamltext.ParseObjects(p.text)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			o.DefaultNamespace = p.namespace
		}
		all = append(all, objects...)
	}
	return all, nil
}
