package repo

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/pkg/util/spell"
)

// MisspeltTests returns a gap for each document below a folder that has the expectations of a test, but would
// not be run. It is Failed for a wrong kind. For a wrong name of the file it is Noted, because people turn a
// test off by renaming it.
func MisspeltTests(path string, o Options) (gaps []Gap) {
	t, err := openTree(path, o)
	if err != nil {
		return nil // Read reports it
	}

	_ = filepath.WalkDir(t.dir, func(name string, e fs.DirEntry, err error) error { // the function returns no error
		switch {
		case err != nil || name == t.dir:
		case e.IsDir() && (e.Name()[0] == '.' || t.excluded(name)):
			return fs.SkipDir
		case !e.IsDir() && mayBeTestFile(e.Name()) && !t.excluded(name):
			gaps = append(gaps, t.misspeltTestsIn(name)...)
		}
		return nil
	})
	return gaps
}

// mayBeTestFile saves reading every file of a large repository.
func mayBeTestFile(name string) bool {
	name = strings.ToLower(name)
	ending := filepath.Ext(name)
	if ending == ".md" || ending == ".go" {
		return false
	}
	return strings.Contains(name, "test") || strings.Contains(name, ".y") || ending == "" || spell.Near(ending, []string{".yaml", ".json"}) != ""
}

func (t *tree) misspeltTestsIn(file string) (gaps []Gap) {
	text, _ := t.read(file) // Read reports the error if it needs the file
	if !yamltext.Contains(text, "verdict") {
		return nil
	}

	objects, _ := parse(text, file) // likewise
	for _, o := range slices.DeleteFunc(objects, func(o *object) bool { return !o.hasExpectations() }) {
		gap := Gap{Cause: Noted, File: t.shown(file), Line: o.Node.Line}
		switch {
		case !yamltext.HasExtension(file) || filepath.Base(file)[0] == '.':
			gap.Text = "this test is not run; give its file a name that ends in .yaml and does not begin with a dot"
		case o.Kind() != k8s.KindTest && o.Kind() != "List":
			gap = Failure(gap.File, gap.Line, diagnosis.Parts{
				Cause: fmt.Sprintf("this looks like a test, but its kind is %.80q", o.Kind()),
				Fix:   "write kind: " + k8s.KindTest,
			})
		default:
			continue
		}
		gaps = append(gaps, gap)
	}
	return gaps
}

func (o *object) hasExpectations() bool {
	isExpectation := func(n *yaml.Node) bool {
		return yamltext.KeyIndex(n, "from") >= 0 && yamltext.KeyIndex(n, "verdict") >= 0
	}
	return slices.ContainsFunc(yamltext.Field(o.Node, "expect").Content, isExpectation)
}
