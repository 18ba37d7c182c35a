package mutations

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// projectSettings is the file NAME.yaml beside a project.
type projectSettings struct {
	Switches []object // sets of values that together take every branch of the policies
	Helmfile []string // the arguments of helmfile, if the project is no chart
	Gates    []gate   // default: one, as "weir policy init" sets it up
}

type project struct {
	projectSettings
	name  string
	files map[string]string
}

func readProject(t *testing.T, settingsFile string) project {
	dir := strings.TrimSuffix(settingsFile, ".yaml")
	p := project{name: filepath.Base(dir), files: map[string]string{}}

	text, err := os.ReadFile(settingsFile)
	require.NoError(t, err)
	require.NoError(t, yaml.UnmarshalStrict(text, &p.projectSettings))
	if len(p.Gates) == 0 {
		p.Gates = []gate{{Name: "init"}}
	}

	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		p.files[name] = string(content)
		return err
	}))
	return p
}

// renderings has the policies and workloads with the defaults, and then with each set of switches.
type renderings struct {
	Objects [][]object
	Failure string
}

func (p project) renderCached(t *testing.T, files map[string]string) renderings {
	if *cacheDir == "" {
		return p.render(t, files)
	}

	key := sha256.Sum256(toJSON(t, []any{files, p.Switches, p.Helmfile}))
	file := filepath.Join(*cacheDir, fmt.Sprintf("%s-%x.json", p.name, key[:12]))
	var r renderings
	if text, err := os.ReadFile(file); err == nil {
		require.NoError(t, json.Unmarshal(text, &r), file)
		return r
	}

	r = p.render(t, files)
	require.NoError(t, os.MkdirAll(*cacheDir, 0o700))
	require.NoError(t, atomicfile.Write(file, toJSON(t, r), 0o600))
	return r
}

func (p project) render(t *testing.T, files map[string]string) renderings {
	dir, outside := t.TempDir(), t.TempDir()
	defer func() { _ = os.RemoveAll(dir) }()
	writeFiles(t, dir, files)

	valuesFile := filepath.Join(outside, "switches.yaml")
	command := []string{apiserver.Program("helm"), "template", "demo", ".", "--namespace=default", "--skip-tests", "--values", valuesFile}
	if p.Helmfile != nil {
		command = append([]string{"helmfile", "--state-values-file", valuesFile}, p.Helmfile...)
	}

	var r renderings
	for _, values := range append([]object{{}}, p.Switches...) {
		require.NoError(t, os.WriteFile(valuesFile, toJSON(t, values), 0o600))
		out := run(t, dir, command...)
		if out.code != 0 {
			return renderings{Failure: cmp.Or(out.stderr, "no message")}
		}

		var objects []object
		for document := range strings.SplitSeq(out.stdout, "\n---") {
			var o object
			if err := yaml.Unmarshal([]byte(document), &o); err != nil {
				return renderings{Failure: err.Error()}
			}
			if isPolicy(o) || podOf(o) != nil {
				objects = append(objects, o)
			}
		}
		r.Objects = append(r.Objects, objects)
	}
	return r
}

type output struct {
	code           int
	stdout, stderr string
}

func run(t *testing.T, dir string, command ...string) output {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()

	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = dir
	cmd.Stdout, cmd.Stderr = &stdout, &stderr

	err := cmd.Run()
	code := cmd.ProcessState.ExitCode()
	require.GreaterOrEqual(t, code, 0, "%v: %v", command, err)
	return output{code, stdout.String(), stderr.String()}
}

func writeFiles(t *testing.T, dir string, files map[string]string) {
	for name, text := range files {
		file := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	}
}

func toJSON(t *testing.T, value any) []byte {
	text, err := json.Marshal(value)
	require.NoError(t, err)
	return text
}
