package arch

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The size that one room may have, in lines.
const (
	MaxGoLines     = 600
	MaxTestLines   = 900
	MaxHeaderLines = 400
)

// CheckDocs reports packages without a doc.go.
func CheckDocs(pkgs []Package) []Problem {
	var out []Problem
	for _, p := range pkgs {
		if slices.ContainsFunc(p.GoFiles, byHand) && !generated(p.rel()) && !slices.Contains(p.GoFiles, "doc.go") {
			out = append(out, Problem{"docs", fmt.Sprintf("%s has no doc.go; say what it is for, and its approach", p.rel())})
		}
	}
	return out
}

// CheckSizes reports files below dir that outgrew one room.
func CheckSizes(dir string) ([]Problem, error) {
	var out []Problem
	err := eachSource(dir, func(rel string, lines int) {
		limit := MaxGoLines
		switch {
		case strings.HasSuffix(rel, "_test.go"):
			limit = MaxTestLines
		case strings.HasSuffix(rel, ".h"):
			limit = MaxHeaderLines
		case strings.HasSuffix(rel, ".c"):
			return
		}
		if lines > limit {
			out = append(out, Problem{"size", fmt.Sprintf("%s has %d lines, more than %d; split it by noun", rel, lines, limit)})
		}
	})
	return out, err
}

// eachSource calls fn with each file of Go and C below dir that somebody wrote by hand.
func eachSource(dir string, fn func(rel string, lines int)) error {
	return filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := d.Name()
		if d.IsDir() {
			if path != dir && (strings.HasPrefix(name, ".") || name == "testdata" || name == "gen" || name == "bin" || name == "build" || name == "node_modules") {
				return filepath.SkipDir
			}
			return nil
		}
		if ext := filepath.Ext(name); ext != ".go" && ext != ".c" && ext != ".h" || !byHand(name) {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, path)
		fn(filepath.ToSlash(rel), bytes.Count(text, []byte("\n")))
		return err
	})
}

// generated reports whether a package is written by a generator alone.
func generated(rel string) bool { return strings.HasSuffix(rel, "/gen") }

// byHand reports whether the name of a file is none of those that generators use.
func byHand(name string) bool {
	return !strings.HasPrefix(name, "zz_") && !strings.HasSuffix(name, ".pb.go") && !strings.HasSuffix(name, ".connect.go")
}
