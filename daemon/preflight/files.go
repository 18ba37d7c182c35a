package preflight

import (
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// value returns the content of a file of /proc or /sys, or "" if the kernel does not offer it.
func value(path string) string {
	text, _ := os.ReadFile(path)
	return strings.Trim(string(text), "\n\x00")
}

// tree is the path of a daemon's root directory.
type tree string

// read returns at most 1 MiB of a regular file. Other files and missing ones are empty.
// Symbolic links stay within the tree.
func (t tree) read(path string) (string, error) {
	root, err := os.Open(string(t))
	if err != nil {
		return "", err
	}
	defer root.Close()
	fd, err := unix.Openat2(int(root.Fd()), path, &unix.OpenHow{Flags: unix.O_RDONLY | unix.O_NONBLOCK | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT})
	if errors.Is(err, unix.ENOENT) {
		return "", nil
	} else if err != nil {
		return "", &os.PathError{Op: "open", Path: path, Err: err}
	}
	f := os.NewFile(uintptr(fd), path)
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(f, 1<<20))
	return string(text), err
}

// find returns the files that match a pattern below the configuration folders, as systemd
// orders them: by name, and a file in /etc hides one with the same name in /usr/lib.
func (t tree) find(pattern string) (paths []string) {
	byName := map[string]string{}
	for _, dir := range []string{"lib", "usr/lib", "usr/local/lib", "run", "etc"} {
		found, _ := filepath.Glob(filepath.Join(string(t), dir, pattern)) // the patterns are valid
		for _, path := range found {
			byName[filepath.Base(path)] = strings.TrimPrefix(path, string(t))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		paths = append(paths, byName[name])
	}
	return paths
}

// settings reads KEY=VALUE lines from the files of each pattern. The keys are "[Section]Key".
// A later value replaces an earlier one, but += and the keys of [Match] append to it.
func (t tree) settings(patterns ...string) (map[string]string, error) {
	var paths []string
	for _, pattern := range patterns {
		paths = append(paths, t.find(pattern)...)
	}
	all := map[string]string{}
	for _, path := range paths {
		text, err := t.read(path)
		if err != nil {
			return nil, err
		}
		section := ""
		for line := range strings.Lines(text) {
			key, val, _ := strings.Cut(line, "=")
			key, appends := strings.CutSuffix(strings.TrimSpace(key), "+")
			switch val = strings.TrimSpace(val); {
			case key == "" || key[0] == '#' || key[0] == ';':
			case key[0] == '[':
				section = key
			case appends || section == "[Match]" && val != "":
				all[section+key] = strings.TrimSpace(all[section+key] + " " + val)
			default:
				all[section+key] = val
			}
		}
	}
	return all, nil
}

func isTrue(s string) bool {
	return slices.Contains([]string{"1", "yes", "true", "on"}, strings.ToLower(s))
}

// writeCommand returns a shell command that writes lines to a file.
func writeCommand(path string, lines ...string) string {
	return "mkdir -p " + filepath.Dir(path) + " && printf '" + strings.Join(lines, `\n`) + `\n' >` + path
}
