package mutations

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// gate is one way to set up "weir policy ci".
type gate struct {
	Name     string
	Settings object // replaces keys of the file that "weir policy init" writes; null removes one
	Flags    []string
}

// initialize returns the text of .weir.yaml.
func (g gate) initialize(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	writeFiles(t, dir, files)
	out := run(t, dir, *weir, "policy", "init", ".")
	text, err := os.ReadFile(filepath.Join(dir, ".weir.yaml"))
	require.NoError(t, err, out.stderr)

	settings := object{}
	require.NoError(t, yaml.Unmarshal(text, &settings))
	maps.Copy(settings, g.Settings)
	maps.DeleteFunc(settings, func(_ string, value any) bool { return value == nil })

	text, err = yaml.Marshal(settings)
	require.NoError(t, err)
	return string(text)
}

// allClear includes "not compared" and "not read", by which the gate says that it sees no sign of an effect.
var allClear = regexp.MustCompile(`nothing differs|^no (verdict differs|rule that was read)[^;]*(; (\d+ \w+ not compared|\d+ changed \w+ not read|see the step others[^;]*|no policy was read))*$`)

type answer struct {
	code   int
	silent bool // the comparison reports nothing
	opens  bool // it fails for a verdict, not only for a doubt
	text   string
}

// ask compares the folders base and head of a directory, and leaves the report there.
func (g gate) ask(t *testing.T, dir string) answer {
	command := []string{*weir, "policy", "ci", "base", "head", "--fail-on-diff=opens", "--output=json"}
	out := run(t, dir, append(command, g.Flags...)...)
	writeFiles(t, dir, map[string]string{"report.json": out.stdout, "stderr.txt": out.stderr})
	require.NotContains(t, out.stderr, "\ngoroutine ", "weir has crashed in %s", dir)

	var report struct {
		Steps []struct {
			Name, Result, Summary, Error string
			Remarks                      []struct{ Text string }
		}
	}
	a := answer{code: out.code}
	if err := json.Unmarshal([]byte(out.stdout), &report); err != nil {
		require.NotZero(t, out.code, "weir has passed without a report: %v", err)
		a.text = out.stderr
	}

	for _, step := range report.Steps {
		if step.Name == "diff" {
			a.silent = step.Result == "passed" && allClear.MatchString(step.Summary)
			a.opens = step.Result == "failed" && strings.Contains(step.Summary, "newly allowed")
		} else if step.Name == "others" && !strings.HasSuffix(step.Summary, " 0 with differences") {
			a.silent = false
		} else if step.Result == "passed" || step.Result == "skipped" {
			continue
		}

		a.text += fmt.Sprintf(" %s: %s %s", step.Name, step.Summary, step.Error)
		if len(step.Remarks) > 0 {
			a.text += " (" + step.Remarks[0].Text + ")"
		}
	}
	a.text = strings.Join(strings.Fields(a.text), " ")
	return a
}

// askAboutManifests compares what the renderer printed, where the gate has nothing to predict.
func askAboutManifests(t *testing.T, dir string, base, head []object) answer {
	for side, objects := range map[string][]object{"base": base, "head": head} {
		all := []byte("apiVersion: v1\nkind: Namespace\nmetadata: {name: default}\n")
		for _, o := range objects {
			text, err := yaml.Marshal(o)
			require.NoError(t, err)
			all = fmt.Appendf(all, "---\n%s", text)
		}
		writeFiles(t, dir, map[string]string{side + "/all.yaml": string(all)})
	}
	return gate{}.ask(t, dir)
}
