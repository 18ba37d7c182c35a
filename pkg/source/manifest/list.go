package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// EmptyMark is the name of an empty file. In a folder without YAML it means that the
// folder is empty on purpose.
const EmptyMark = ".weir-empty"

// MaxOfflineBytes is the longest text that the commands without an agent read.
const MaxOfflineBytes = 256 << 20

// MaxValuesBytes is the longest file of a chart's values. It is parsed at once, to ten times its size.
const MaxValuesBytes = 32 << 20

// labMark is a file that lists outside hosts for weir lab. A subfolder named lab that
// holds it is not searched for objects.
const labMark = "outside.yaml"

// maxDepth bounds how far below a folder files are looked for.
const maxDepth = 32

// renderers lists the files that make their folder a recipe, from which a program makes
// the objects, each with the command.
var renderers = []struct{ file, command string }{
	{"kustomization.yaml", "kubectl kustomize %s"}, {"kustomization.yml", "kubectl kustomize %s"}, {"Kustomization", "kubectl kustomize %s"},
	{"Chart.yaml", "helm template %s"},
}

// Listing is the content of a folder.
type Listing struct {
	Files   []string            // to be read, in the order of their names
	Dirs    map[string]Identity // the folder and those below it that are read
	Recipes []Recipe            // folders below that are not read
	Failed  map[string]error    // folders below that cannot be read
	Empty   bool                // EmptyMark is there
}

// Identity distinguishes a folder from another one with the same name.
type Identity struct{ Device, Inode uint64 }

// Recipe is a folder from which a program makes objects.
type Recipe struct{ Dir, Command string }

// String says that the folder is not read and what to do.
func (r Recipe) String() string {
	return fmt.Sprintf("is not read, because its objects must be rendered first; write them into a file of the source folder with: %s > FILE.yaml; to check them: %s | weir policy validate -", r.Command, r.Command)
}

// Unrendered fails if a folder is itself a recipe.
func Unrendered(dir string) error {
	for _, r := range renderers {
		if _, err := os.Stat(filepath.Join(dir, r.file)); err == nil {
			return fmt.Errorf("%s holds a %s, so its objects must be rendered first; give - instead of the folder, as in: %s | weir policy validate -", dir, r.file, fmt.Sprintf(r.command, dir))
		}
	}
	return nil
}

// Look lists the files that the agent, and the commands without an agent, read in a
// folder. It includes subfolders, except hidden ones, links to folders, and recipes.
func Look(dir string) (Listing, error) {
	l := Listing{Dirs: map[string]Identity{}, Failed: map[string]error{}}
	err := l.look(dir, 0)
	if err == nil {
		info, failed := os.Lstat(filepath.Join(dir, EmptyMark))
		l.Empty = failed == nil && info.Mode().IsRegular() && info.Size() == 0
	}
	slices.Sort(l.Files)
	return l, err
}

func (l *Listing) look(dir string, depth int) error {
	id, err := identify(dir)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if depth > 0 {
		holds := func(name string) bool {
			return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name && !e.IsDir() })
		}
		if filepath.Base(dir) == "lab" && holds(labMark) {
			return nil
		}
		for _, r := range renderers {
			if holds(r.file) {
				l.Recipes = append(l.Recipes, Recipe{dir, fmt.Sprintf(r.command, dir)})
				return nil
			}
		}
	}
	l.Dirs[dir] = id
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		switch {
		case e.Name()[0] == '.':
		case e.IsDir():
			if depth == maxDepth {
				l.Failed[path] = fmt.Errorf("%s is more than %d folders deep; move it to a folder further up", path, maxDepth)
			} else if err := l.look(path, depth+1); err != nil {
				l.Failed[path] = err
			}
		case isYAML(e.Name()) && !linkToFolder(path, e):
			l.Files = append(l.Files, path)
		}
	}
	return nil
}

func isYAML(name string) bool {
	ext := filepath.Ext(name)
	return ext == ".yaml" || ext == ".yml" || ext == ".json"
}

func linkToFolder(path string, e fs.DirEntry) bool {
	if e.Type()&fs.ModeSymlink == 0 {
		return false
	}
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// identify returns the identity of a folder. It fails for anything else.
func identify(dir string) (Identity, error) {
	info, err := atomicfile.Stat(dir)
	if err != nil {
		return Identity{}, &os.PathError{Op: "open", Path: dir, Err: errors.Unwrap(err)}
	}
	if !info.IsDir() {
		return Identity{}, &os.PathError{Op: "open", Path: dir, Err: errors.New("is not a folder; give the folder that holds the YAML")}
	}
	return Identity{Device: info.Device, Inode: info.Inode}, nil
}

// ReadFile reads a file of objects. It refuses pipes and devices: reading them may never
// end, and a second reader, such as lint or the tests, would find nothing.
func ReadFile(name string) ([]byte, error) {
	tooLong := refuse(name, fmt.Errorf("has more than %d bytes; split it into several files", MaxOfflineBytes))
	if info, err := os.Stat(name); err == nil && info.Size() > MaxOfflineBytes {
		return nil, tooLong
	}
	text, _, err := readFile(name, MaxOfflineBytes, func(*os.File) bool { return false })
	if len(text) > MaxOfflineBytes {
		return nil, tooLong
	}
	return text, err
}

// ReadWritten does the same as ReadFile, and also reports whether somebody has the file
// open for writing. While it reads, nobody can open the file for writing.
func ReadWritten(name string) (text []byte, writing bool, err error) {
	return readFile(name, k8s.MaxBytes, atomicfile.BeingWritten)
}

func readFile(name string, limit int64, before func(*os.File) bool) (text []byte, is bool, err error) {
	if err := regular(os.Stat(name)); err != nil {
		return nil, false, refuse(name, err)
	}
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe or device may have replaced the file
	if err != nil {
		return nil, false, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err := regular(info, err); err != nil {
		return nil, false, refuse(name, err)
	}
	is = before(f)
	all := bytes.NewBuffer(make([]byte, 0, min(info.Size(), limit)+bytes.MinRead))
	_, err = all.ReadFrom(io.LimitReader(f, limit+1)) // the caller refuses a longer text
	return all.Bytes(), is, err
}

func regular(info fs.FileInfo, err error) error {
	switch {
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return errNoFile
	}
	return nil
}

func refuse(name string, err error) error {
	if pe := new(os.PathError); errors.As(err, &pe) {
		return err
	}
	return &os.PathError{Op: "read", Path: name, Err: err}
}

var errNoFile = errors.New("is a pipe, a device or a folder; give a file")

// ReadAll reads a stream, and refuses one of more than limit bytes.
func ReadAll(from io.Reader, limit int64) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(from, limit+1))
	if int64(len(text)) > limit {
		return nil, fmt.Errorf("the input has more than %d MiB; give a smaller one", limit>>20)
	}
	return text, err
}

// ReadGiven is ReadAll for a file or a pipe that the user has named.
func ReadGiven(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(f, limit)
}
