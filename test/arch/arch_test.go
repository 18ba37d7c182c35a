package arch

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestTree checks the project itself.
func TestTree(t *testing.T) {
	for _, p := range check(t, "../..", ".") {
		t.Error(p)
	}
}

// depguard has no pattern for an import, so its rule lists the cells.
func TestTheRuleOfImportsKnowsEachCell(t *testing.T) {
	pkgs, err := List("../..")
	require.NoError(t, err)
	config, err := os.ReadFile("../../.golangci.yml")
	require.NoError(t, err)

	cells := slices.DeleteFunc(pkgs, func(p Package) bool { return p.Name != "cell" })
	require.NotEmpty(t, cells)
	for _, p := range cells {
		require.Contains(t, string(config), "pkg: "+p.ImportPath+"\n")
	}
}

func TestOnlyEndToEndFoldersStartAgents(t *testing.T) {
	pkgs, err := List("../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pkgs {
		top, _, _ := strings.Cut(p.rel(), "/")
		if (top == "pkg" || top == "offline") && slices.Contains(slices.Concat(p.Imports, p.TestImports, p.XTestImports), p.Module.Path+"/test/box") {
			t.Errorf("%s imports test/box; move the test to its subject below test/", p.rel())
		}
	}
}

// TestBrokenTrees shows that every rule catches its breach: each folder of
// testdata is a small module with a file "want" that holds one line a problem,
// "rule: part of the text".
func TestBrokenTrees(t *testing.T) {
	trees, err := filepath.Glob("testdata/*/want")
	if err != nil || len(trees) < 7 {
		t.Fatalf("found %d broken trees (%v), want at least 7", len(trees), err)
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
	apart, err := ReadApart(data)
	must(err)
	sizes, err := CheckSizes(dir)
	must(err)
	writers, err := ReadWriters(data)
	must(err)
	writes, err := CheckWrites(dir, writers)
	must(err)
	leaks, err := CheckLeaks(pkgs)
	must(err)
	return slices.Concat(CheckApart(pkgs, apart), CheckDocs(pkgs), sizes, writes, leaks)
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
