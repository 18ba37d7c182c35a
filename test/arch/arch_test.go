package arch

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestTree checks the project itself.
func TestTree(t *testing.T) {
	for _, p := range check(t, "../..", ".") {
		if appliesToTree(p) {
			t.Error(p)
		}
	}
	floors, err := ReadFloors(".")
	if err != nil {
		t.Fatal(err)
	}
	for listed := range floors.Floor {
		if _, err := os.Stat(filepath.Join("../..", listed)); err != nil {
			t.Errorf("floors.txt lists %s, which is not there: %v", listed, err)
		}
	}
}

// appliesToTree leaves out what the exported checks report but this project allows: imports within
// one of the floors 0 to 4, and a package comment without headings.
func appliesToTree(p Problem) bool {
	switch p.Rule {
	case "sideways":
		return false
	case "neighbour":
		return strings.Contains(p.Text, "(floor 5)")
	case "docs":
		return !strings.Contains(p.Text, "has no heading")
	}
	return true
}

func TestOnlyEndToEndFoldersStartAgents(t *testing.T) {
	pkgs, err := List("../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pkgs {
		top, _, _ := strings.Cut(p.rel(), "/")
		if (top == "pkg" || top == "internal") && slices.Contains(slices.Concat(p.Imports, p.TestImports, p.XTestImports), p.Module.Path+"/test/box") {
			t.Errorf("%s imports test/box; move the test to its subject below test/", p.rel())
		}
	}
}

// TestBrokenTrees shows that every rule catches its breach: each folder of
// testdata is a small module with a file "want" that holds one line a problem,
// "rule: part of the text".
func TestBrokenTrees(t *testing.T) {
	trees, err := filepath.Glob("testdata/*/want")
	if err != nil || len(trees) < 20 {
		t.Fatalf("found %d broken trees (%v), want at least 20", len(trees), err)
	}
	for _, want := range trees {
		dir := filepath.Dir(want)
		t.Run(filepath.Base(dir), func(t *testing.T) {
			got := check(t, dir, dir)
			text, err := os.ReadFile(want)
			if err != nil {
				t.Fatal(err)
			}
			lines := strings.Split(strings.TrimSpace(string(text)), "\n")
			if lines[0] == "" {
				lines = nil
			}
			if len(got) != len(lines) {
				t.Errorf("found %d problems, want %d:\n%v", len(got), len(lines), got)
			}
			for _, line := range lines {
				if !contains(got, line) {
					t.Errorf("no problem %q among\n%v", line, got)
				}
			}
		})
	}
}

// check applies all rules to the module in dir, by the data in another folder.
func check(t *testing.T, dir, data string) []Problem {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Helper()
			t.Fatal(err)
		}
	}
	pkgs, err := List(dir)
	must(err)
	floors, err := ReadFloors(data)
	must(err)
	apart, err := ReadApart(data)
	must(err)
	sizes, err := CheckSizes(dir)
	must(err)
	shares, err := CheckShares(dir, data)
	must(err)
	writers, err := ReadWriters(data)
	must(err)
	writes, err := CheckWrites(dir, writers)
	must(err)
	leaks, err := CheckLeaks(pkgs)
	must(err)
	return slices.Concat(CheckImports(pkgs, floors), CheckApart(pkgs, apart), CheckDocs(pkgs, floors), sizes, shares, writes, leaks)
}

func contains(problems []Problem, line string) bool {
	rule, part, _ := strings.Cut(line, ": ")
	for _, p := range problems {
		if p.Rule == rule && strings.Contains(p.Text, part) {
			return true
		}
	}
	return false
}
