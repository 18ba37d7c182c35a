package arch

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// The size that one room may have, in lines.
const (
	MaxGoLines     = 600
	MaxTestLines   = 900
	MaxHeaderLines = 400
)

// headings that the doc.go of a package must hold; floors 2 and 3 also say
// what happens after a restart.
var headings = []string{"# What", "# Neighbours", "# Rules", "# Try it"}

const restartHeading = "# After a restart"

// CheckDocs reports packages without a complete doc.go.
func CheckDocs(pkgs []Package, f *Floors) []Problem {
	var out []Problem
	for _, p := range pkgs {
		rel := p.rel()
		if !slices.ContainsFunc(p.GoFiles, byHand) || generated(rel) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(p.Dir, "doc.go"))
		if err != nil {
			out = append(out, Problem{"docs", fmt.Sprintf("%s has no doc.go; say what it is, its neighbours and its rules", rel)})
			continue
		}
		want := headings
		if floor := f.Floor[rel]; floor == 2 || floor == 3 {
			want = append([]string{restartHeading}, headings...)
		}
		for _, h := range want {
			if !bytes.Contains(text, []byte("// "+h+"\n")) {
				out = append(out, Problem{"docs", fmt.Sprintf("%s/doc.go has no heading %q", rel, h)})
			}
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

// CheckShares reports parts of the tree that hold more than their share of its lines, in
// percent: share.txt in the folder says how many. A missing one allows all.
func CheckShares(dir, data string) ([]Problem, error) {
	most := 100
	err := eachLine(filepath.Join(data, "share.txt"), func(words []string) (err error) {
		most, err = strconv.Atoi(words[0])
		return err
	})
	if err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	lines, all := map[string]int{}, 0
	err = eachSource(dir, func(rel string, n int) {
		parts := strings.Split(rel, "/")
		part := parts[0]
		if part == "pkg" || part == "internal" {
			part = strings.Join(parts[:2], "/")
		}
		lines[part], all = lines[part]+n, all+n
	})
	var out []Problem
	for _, part := range slices.Sorted(maps.Keys(lines)) {
		if 100*lines[part] > most*all {
			out = append(out, Problem{"share", fmt.Sprintf("%s has %d of %d lines, more than %d %%; move a part of it to a separate place", part, lines[part], all, most)})
		}
	}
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
