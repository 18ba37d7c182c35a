package formats

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Fixture is a test's own copy of what a release stored. Names are relative to its folder.
type Fixture struct {
	t             *testing.T
	original, dir string
}

var versionOne = regexp.MustCompile(`"version":\s*1,|,\s*"version":\s*1\b`)

// Dir returns the folder with the samples of a release.
func Dir(release string) string {
	_, self, _, _ := runtime.Caller(0)
	return filepath.Join(filepath.Dir(self), "testdata", release)
}

// Open copies the samples of a release.
func Open(t *testing.T, release string) Fixture {
	f := Fixture{t, Dir(release), t.TempDir()}
	require.NoError(t, os.CopyFS(f.dir, os.DirFS(f.original)))
	return f
}

// Each runs a test twice for each release: with its files as they are, and without the version number 1.
func Each(t *testing.T, test func(*testing.T, Fixture)) {
	each(t, "lab.json", []string{"", " without versions"}, test)
}

// EachWith runs a test for each release that has a file; at least one has. It is for the formats
// that have always had their version number.
func EachWith(t *testing.T, name string, test func(*testing.T, Fixture)) {
	each(t, name, []string{""}, test)
}

func each(t *testing.T, file string, variants []string, test func(*testing.T, Fixture)) {
	records, err := filepath.Glob(filepath.Join(Dir("*"), file))
	require.NoError(t, err)
	require.NotEmpty(t, records)

	for _, record := range records {
		release := filepath.Base(strings.TrimSuffix(record, file))
		for _, variant := range variants {
			t.Run(release+variant, func(t *testing.T) {
				f := Open(t, release)
				if variant != "" {
					for _, name := range f.Names(`\.json$`) {
						require.NoError(t, os.WriteFile(f.Path(name), versionOne.ReplaceAll(f.Original(name), nil), 0o600))
					}
				}
				test(t, f)
			})
		}
	}
}

// Sub returns the samples in a folder.
func (f Fixture) Sub(folder string) Fixture {
	return Fixture{f.t, filepath.Join(f.original, folder), f.Path(folder)}
}

// Path returns the path of a file or folder in the copy.
func (f Fixture) Path(name string) string { return filepath.Join(f.dir, name) }

// Names returns the files that match a regular expression; at least one. Those of the further scenes need Sub.
func (f Fixture) Names(pattern string) (names []string) {
	matcher := regexp.MustCompile(pattern)
	require.NoError(f.t, fs.WalkDir(os.DirFS(f.original), ".", func(name string, entry fs.DirEntry, err error) error {
		if slices.Contains([]string{"cluster", "defaults", "egress", "mesh", "policies"}, name) {
			return fs.SkipDir
		}
		if err == nil && !entry.IsDir() && matcher.MatchString(name) {
			names = append(names, name)
		}
		return err
	}))
	require.NotEmpty(f.t, names, pattern)
	return names
}

// Original returns a file as the release wrote it.
func (f Fixture) Original(name string) []byte {
	text, err := os.ReadFile(filepath.Join(f.original, name))
	require.NoError(f.t, err)
	return text
}

// Decode decodes the original of a JSON file.
func (f Fixture) Decode(name string, into any) {
	require.NoError(f.t, json.Unmarshal(f.Original(name), into), name)
}

// BootID returns the id of the boot in which the files were written.
func (f Fixture) BootID() string {
	var leases struct {
		ID string `json:"boot-id"`
	}
	f.Decode("run/state/leases.json", &leases)
	return leases.ID
}

// RequireRewritten removes a file, and requires that save writes it again with all its original content.
func (f Fixture) RequireRewritten(name string, save func() error) {
	f.t.Helper()
	require.NoError(f.t, os.Remove(f.Path(name)))
	require.NoError(f.t, save())
	text, err := os.ReadFile(f.Path(name))
	require.NoError(f.t, err)
	RequireWhole(f.t, f.Original(name), json.RawMessage(text))
}

// RequireWhole requires that the JSON form of a value has all the content of a JSON text. It may have more.
func RequireWhole(t *testing.T, original []byte, value any) {
	t.Helper()
	text, err := json.Marshal(value)
	require.NoError(t, err)
	want, have := Leaves(t, original), Leaves(t, text)
	require.NotEmpty(t, want, "the sample is empty")
	for path, leaf := range want {
		require.Equal(t, leaf, have[path], "the stored field %s", path)
	}
}

// Leaves returns the values within the first JSON value of a text, by path.
func Leaves(t *testing.T, text []byte) map[string]any {
	found := map[string]any{}
	var walk func(string, any)
	walk = func(path string, value any) {
		switch value := value.(type) {
		case nil:
		case map[string]any:
			if path != "" {
				found[path] = "an object" // so that an empty one counts
			}
			for key, member := range value {
				walk(path+"."+key, member)
			}
		case []any:
			for i, item := range value {
				walk(fmt.Sprintf("%s[%d]", path, i), item)
			}
		default:
			found[path] = value
		}
	}

	var value any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	require.NoError(t, decoder.Decode(&value))
	walk("", value)
	return found
}
