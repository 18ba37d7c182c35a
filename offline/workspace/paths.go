package workspace

import (
	"bytes"
	"fmt"
	"os"
	"strings"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/util/spell"
)

// IsFolder reports whether a path is a folder, or a link to one.
func IsFolder(path string) bool {
	info, err := folder.Stat(path)
	return err == nil && info.IsDir() && path != folder.Stdin
}

// Exists reports whether an argument is a path, or stands for the standard input.
func Exists(arg string) bool {
	_, err := os.Lstat(arg)
	return err == nil || arg == folder.Stdin
}

// PrintableName returns a path as it may be shown. It also defuses a name that begins like a command for GitHub or Azure.
func PrintableName(path string) string {
	start := strings.TrimSpace(path)
	if strings.HasPrefix(start, "::") || strings.HasPrefix(start, "##") {
		path = "./" + path
	}
	return spell.Printable(path)
}

// RefuseEmpty returns an error if the paths are only empty files, as a failed command leaves them.
// It is not for the objects that those are compared with or added to.
func RefuseEmpty(paths ...string) error {
	if len(paths) == 0 {
		return nil
	}
	for _, path := range paths {
		if !isEmptyFile(path) {
			return nil
		}
	}
	return emptyFileError(PrintableName(paths[0]))
}

// isEmptyFile is false for a file that cannot be read, which the reader reports.
func isEmptyFile(path string) bool {
	if folder.IsStream(path) {
		return false
	}
	text, err := manifest.ReadFile(path)
	return err == nil && len(bytes.TrimSpace(text)) == 0
}

func emptyFileError(name string) error {
	return fmt.Errorf("%s is empty; check the command that wrote it", name)
}

// onlyComments reports whether YAML has nothing but comments and separators.
func onlyComments(text []byte) bool {
	for line := range strings.Lines(string(yamltext.UTF8(text))) {
		line = strings.TrimSpace(strings.TrimPrefix(line, "---"))
		if line != "" && line[0] != '#' {
			return false
		}
	}
	return true
}
