package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"sort"
)

// kernelCall stands for testutils.Kernel in a call graph.
const kernelCall = "testutils.Kernel"

// callGraph holds, by the name of a function or method of a package's test
// files, the names that it mentions.
type callGraph map[string]map[string]bool

func (g callGraph) add(path string) error {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	for _, decl := range file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok || fn.Body == nil {
			continue
		}
		mentions := g[fn.Name.Name]
		if mentions == nil {
			mentions = map[string]bool{}
			g[fn.Name.Name] = mentions
		}
		ast.Inspect(fn.Body, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.Ident:
				mentions[n.Name] = true
			case *ast.SelectorExpr:
				if pkg, ok := n.X.(*ast.Ident); ok {
					mentions[pkg.Name+".*"] = true
					mentions[pkg.Name+"."+n.Sel.Name] = true
				}
			}
			return true
		})
	}
	return nil
}

// tests returns the test functions from which one of the calls is reached. "box.*" is any name of that package.
func (g callGraph) tests(calls ...string) []string {
	reaches := map[string]bool{}
	for _, call := range calls {
		reaches[call] = true
	}
	for again := true; again; {
		again = false
		for fn, mentions := range g {
			if reaches[fn] {
				continue
			}
			for name := range mentions {
				if reaches[name] {
					reaches[fn], again = true, true
					break
				}
			}
		}
	}
	var out []string
	for fn := range g {
		if reaches[fn] && isTest(fn) {
			out = append(out, fn)
		}
	}
	sort.Strings(out)
	return out
}

// isTest reports whether "go test" runs the function of this name. It runs a fuzz target with its seeds.
func isTest(name string) bool {
	return name != "TestMain" && testName.MatchString(name)
}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)`)
