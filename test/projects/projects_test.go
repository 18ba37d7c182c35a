package projects

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/cli/cmd"
	"github.com/weirnet/weir/offline/repo"
)

func TestPublicProjects(t *testing.T) {
	folders, err := os.ReadDir("testdata")
	require.NoError(t, err)
	require.Len(t, projects, len(folders), "a folder has no expectations")

	for _, p := range projects {
		t.Run(p.name, func(t *testing.T) {
			dir := p.folder(t)
			policy(t, true, "validate", dir)
			t.Run("table", func(t *testing.T) { assert.Subset(t, cells(t, dir), p.cells) })
			t.Run("lint", func(t *testing.T) {
				found, notes := findings(t, dir, len(p.lint) == 0)
				assert.ElementsMatch(t, p.lint, found)
				assert.Subset(t, notes, p.notes)
			})
			t.Run("diff", func(t *testing.T) { assert.ElementsMatch(t, p.changes, changes(t, dir, p.folder(t, p.edit))) })
			t.Run("fmt", func(t *testing.T) { formatLosesNothing(t, p.rendered(t), p.rendered(t)) })
			for question, allowed := range p.services {
				policy(t, allowed, append([]string{"explain", "-f", dir}, strings.Fields(question)...)...)
			}
		})
	}
}

// application deploys a chart as the release "demo", into the namespace of its name.
const application = `apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: demo}
spec: {source: {repoURL: "https://git.example/charts", path: %s}, destination: {namespace: %[1]s}}
`

// folder returns a new copy of the project with the edits.
func (p project) folder(t *testing.T, edits ...edit) string {
	t.Helper()
	top := t.TempDir()
	dir := filepath.Join(top, p.name)
	require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", p.name))))
	texts := files(t, dir)
	for _, e := range edits {
		require.Equal(t, 1, strings.Count(texts[e.file], e.old), "%q in %s", e.old, e.file)
		require.NoError(t, os.WriteFile(filepath.Join(dir, e.file), []byte(strings.Replace(texts[e.file], e.old, e.new, 1)), 0o600))
	}
	if texts["Chart.yaml"] == "" {
		return dir
	}
	require.NoError(t, os.WriteFile(filepath.Join(top, "application.yaml"), fmt.Appendf(nil, application, p.name), 0o600))
	return top
}

// rendered returns a folder of plain files for fmt: the project, or what Helm prints for its chart.
func (p project) rendered(t *testing.T) string {
	dir := p.folder(t)
	if files(t, dir)["application.yaml"] == "" {
		return dir
	}
	result, err := repo.Read(dir, repo.Options{FileName: filepath.Base})
	require.NoError(t, err)
	var all []byte
	for _, d := range result.Documents {
		text, err := d.Text()
		require.NoError(t, err)
		all = fmt.Appendf(all, "---\n# Source: %s\n%s", d.File, text)
	}
	dir = t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "rendered.yaml"), all, 0o600))
	return dir
}

// files returns the texts below a folder, by relative path.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(filepath.Join(dir, path))
		all[path] = string(text)
		return err
	}))
	return all
}

// policy runs "weir policy", which must answer yes (exit code 0) or no (1), and returns its output.
func policy(t *testing.T, yes bool, args ...string) []byte {
	t.Helper()
	want := 1
	if yes {
		want = 0
	}
	var out, errOut bytes.Buffer
	require.Equal(t, want, cmd.Execute(append([]string{"policy"}, args...), &out, &errOut), "%v: %s%s", args, &out, &errOut)
	return out.Bytes()
}

var namespace = regexp.MustCompile(`^[A-Za-z -]+/`)

// short leaves out the kind and the namespace of a name.
func short(name string) string { return namespace.ReplaceAllString(name, "") }

// cells lists the table pod by pod, however the pods are grouped.
func cells(t *testing.T, dir string) (all []string) {
	var tables []struct {
		Columns      []string
		Rows, Groups []struct {
			Name           string
			Cells, Members []string
		}
	}
	require.NoError(t, json.Unmarshal(policy(t, true, "table", dir, "-o", "json"), &tables))
	require.Len(t, tables, 1)
	table := tables[0]
	members := func(name string) []string {
		for _, g := range table.Groups {
			if g.Name == name {
				return g.Members
			}
		}
		return []string{name}
	}
	for _, row := range table.Rows {
		for i, column := range table.Columns {
			group, port, _ := strings.Cut(column, ":")
			for _, from := range members(row.Name) {
				for _, to := range members(group) {
					all = append(all, fmt.Sprintf("%s %s:%s %s", short(from), short(to), port, row.Cells[i]))
				}
			}
		}
	}
	return all
}

func findings(t *testing.T, dir string, clean bool) (all, notes []string) {
	var report struct {
		Findings, Notes []struct{ Code, Object string }
	}
	require.NoError(t, json.Unmarshal(policy(t, clean, "lint", dir, "-o", "json"), &report))
	for _, f := range report.Findings {
		all = append(all, f.Code+" "+short(f.Object))
	}
	for _, f := range report.Notes {
		notes = append(notes, f.Code+" "+short(f.Object))
	}
	return all, notes
}

func changes(t *testing.T, old, now string) (all []string) {
	var diff struct {
		Verdicts []struct {
			From, To      []string
			Ports, Family string
			New           struct{ Verdict string }
		}
	}
	require.NoError(t, json.Unmarshal(policy(t, false, "diff", old, now, "-o", "json"), &diff))
	for _, v := range diff.Verdicts {
		if v.Family != "" {
			v.Ports += " (" + v.Family + ")"
		}
		for _, from := range v.From {
			for _, to := range v.To {
				all = append(all, fmt.Sprintf("%s -> %s %s: %s", short(from), short(to), v.Ports, v.New.Verdict))
			}
		}
	}
	return all
}

// formatLosesNothing formats dir, a copy of original, twice.
func formatLosesNothing(t *testing.T, original, dir string) {
	policy(t, true, "fmt", "-w", dir)
	before, once := files(t, original), files(t, dir)
	require.NotEqual(t, before, once, "there was nothing to format")
	policy(t, true, "fmt", "-w", dir)
	require.Equal(t, once, files(t, dir))
	policy(t, true, "fmt", "--check", dir)
	policy(t, true, "diff", original, dir)
	for name := range before {
		assert.Equal(t, documents(t, before[name]), documents(t, once[name]), name)
	}
}

// document is the value that Kubernetes would read, as JSON, and the sorted comments.
type document struct {
	value    string
	comments []string
}

// documents reads a file without the formatter's own parser. Empty documents are left out.
func documents(t *testing.T, text string) (all []document) {
	for _, part := range regexp.MustCompile(`(?m)^---$`).Split(text, -1) {
		value, err := yaml.YAMLToJSON([]byte(part))
		require.NoError(t, err)
		d := document{string(value), regexp.MustCompile(`#.*`).FindAllString(part, -1)}
		slices.Sort(d.comments)
		if d.value != "null" || d.comments != nil {
			all = append(all, d)
		}
	}
	return all
}
