package arch

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// unsynced are the calls that put content or a name where a power cut may take it
// away, by package.
var unsynced = map[string]map[string]bool{
	"os":         {"WriteFile": true, "Create": true, "CreateTemp": true, "OpenFile": true, "Rename": true},
	"atomicfile": {"Write": true, "Stream": true},
}

// ReadWriters reads writes.txt from a folder: the files that may write without
// forcing it to the disk, each with its reason. A missing one counts as empty.
func ReadWriters(dir string) (map[string]string, error) {
	out := map[string]string{}
	err := eachLine(filepath.Join(dir, "writes.txt"), func(words []string) error {
		if len(words) < 2 {
			return fmt.Errorf("want: file reason")
		}
		out[words[0]] = strings.Join(words[1:], " ")
		return nil
	})
	if err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	return out, nil
}

// CheckWrites reports files of the agent and of the programs beside it that write
// otherwise than by atomicfile.WriteSync and are not listed, and those listed that
// do not.
func CheckWrites(dir string, listed map[string]string) ([]Problem, error) {
	var out []Problem
	used := map[string]bool{}
	for _, part := range []string{"pkg", "daemon", "offline", "operator", "proxy", "speaker"} {
		if _, err := os.Stat(filepath.Join(dir, part)); err != nil {
			continue
		}
		err := filepath.WalkDir(filepath.Join(dir, part), func(path string, d os.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if d.IsDir() && (d.Name() == "testdata" || d.Name() == "node_modules") {
				return filepath.SkipDir
			}
			if d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return nil
			}
			rel, err := filepath.Rel(dir, path)
			if err != nil {
				return err
			}
			calls, err := writesOf(path)
			if folder := filepath.Dir(rel) + "/"; listed[folder] != "" {
				used[folder] = true
				return err
			}
			if len(calls) > 0 && listed[rel] == "" {
				out = append(out, Problem{"writes", fmt.Sprintf("%s calls %s; use atomicfile.WriteSync, or list the file in writes.txt with the reason why a power cut may take it away", rel, strings.Join(calls, ", "))})
			}
			used[rel] = len(calls) > 0
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for rel := range listed {
		if !used[rel] {
			out = append(out, Problem{"writes", fmt.Sprintf("writes.txt lists %s, which writes nothing", rel)})
		}
	}
	return out, nil
}

// writesOf names the calls of a file that are in unsynced.
func writesOf(path string) (calls []string, err error) {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	names := map[string]map[string]bool{} // by the name that the file has for the package
	for _, i := range file.Imports {
		full, err := strconv.Unquote(i.Path.Value)
		if err != nil {
			return nil, err
		}
		name := filepath.Base(full)
		if i.Name != nil {
			name = i.Name.Name
		}
		if strings.HasSuffix(full, "pkg/util/atomicfile") {
			full = "atomicfile"
		}
		if set := unsynced[full]; set != nil {
			names[name] = set
		}
	}
	seen := map[string]bool{}
	ast.Inspect(file, func(n ast.Node) bool { // also where the function is passed on
		sel, ok := n.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		pkg, ok := sel.X.(*ast.Ident)
		if ok && names[pkg.Name][sel.Sel.Name] && !seen[sel.Sel.Name] {
			calls, seen[sel.Sel.Name] = append(calls, pkg.Name+"."+sel.Sel.Name), true
		}
		return true
	})
	return calls, nil
}
