package arch

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
)

// Package is what "go list -json" says of one package.
type Package struct {
	Dir          string
	ImportPath   string
	Name         string
	Module       *struct{ Path, Dir string }
	GoFiles      []string
	TestGoFiles  []string
	XTestGoFiles []string
	Imports      []string
	TestImports  []string
	XTestImports []string
	Standard     bool
	DepsErrors   []struct{ Err string }
}

// List returns the packages of the module in dir.
func List(dir string) ([]Package, error) {
	cmd := exec.Command("go", "list", "-e", "-json", "./...")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOFLAGS=-mod=mod", "GOWORK=off")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list in %s: %w: %s", dir, err, stderr.String())
	}
	var pkgs []Package
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p Package
		err := dec.Decode(&p)
		if errors.Is(err, io.EOF) {
			return pkgs, nil
		}
		if err != nil {
			return nil, fmt.Errorf("reading go list in %s: %w", dir, err)
		}
		pkgs = append(pkgs, p)
	}
}

// rel is the package's path below its module; "." for the module's root.
func (p Package) rel() string {
	if rel, ok := p.below(p.ImportPath); ok {
		return rel
	}
	return p.ImportPath
}

// below cuts the module path off an import path.
func (p Package) below(imp string) (string, bool) {
	if p.Module == nil {
		return "", false
	}
	if imp == p.Module.Path {
		return ".", true
	}
	rel, ok := strings.CutPrefix(imp, p.Module.Path+"/")
	return rel, ok
}
