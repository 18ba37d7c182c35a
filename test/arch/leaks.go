package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
)

// CheckLeaks reports the packages outside test/ that start goroutines and whose tests do not look
// for leaked ones.
func CheckLeaks(pkgs []Package) (out []Problem, err error) {
	for _, p := range pkgs {
		name := strings.TrimPrefix(p.ImportPath, p.Module.Path+"/")
		checked := slices.Contains(slices.Concat(p.TestImports, p.XTestImports), p.Module.Path+"/pkg/testutils/leaks")
		if checked || strings.HasPrefix(name, "test/") || len(p.TestGoFiles)+len(p.XTestGoFiles) == 0 {
			continue
		}
		for _, file := range p.GoFiles {
			tree, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, file), nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			if startsGoroutines(tree) {
				out = append(out, Problem{"leaks", name + " starts goroutines in " + file + "; add: func TestMain(m *testing.M) { os.Exit(leaks.Check(m)) }"})
				break
			}
		}
	}
	return out, nil
}

// startsGoroutines finds go statements, and methods such as Go of sync.WaitGroup.
func startsGoroutines(file *ast.File) bool {
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.GoStmt:
			return true
		case *ast.SelectorExpr:
			if n.Sel.Name == "Go" {
				return true
			}
		}
	}
	return false
}
