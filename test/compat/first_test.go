package compat

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/internal/testmode"
	"github.com/weirnet/weir/test/box"
)

func TestAProgramForTheFirstReleasePrintsTheSame(t *testing.T) {
	program, err := filepath.Abs("testdata/first/main.go")
	require.NoError(t, err)
	output := func(source string, buildFlags ...string) string {
		dir := t.TempDir()
		shell(t, source, `go build "${@:2}" -o "$0/program" "$1"`, append([]string{dir, program}, buildFlags...)...)
		return shell(t, dir, "./program")
	}
	require.Equal(t, output(box.FormerSource(t, box.Releases(t)[0]), testmode.FormerBuildFlag), output("../.."))
}

func TestJSONFieldsOfTheFirstReleaseStandBesideTheNewOnes(t *testing.T) {
	first, current := versionsSince(t, box.Releases(t)[0])
	for _, edit := range []string{"s|port: 5432|port: 5433|", "s|203.0.113.64/26|203.0.113.0/26|"} {
		changes := func(v version) map[string]bool {
			var diff struct{ Verdicts []object }
			require.NoError(t, json.Unmarshal([]byte(shell(t, t.TempDir(), `cp -r "$1/shop" next; sed -i "$2" next/policies.yaml
				! "$0/weir" policy diff "$1/shop" next -o json 2>warnings`, v.bin, v.examples, edit)), &diff))
			found := map[string]bool{}
			for _, change := range diff.Verdicts {
				found[compact([]any{change["port"], change["proto"], change["families"]})] = true
			}
			require.NotEmpty(t, found)
			return found
		}
		assert.Equal(t, changes(first), changes(current), edit)
	}
	assert.Contains(t, shell(t, current.examples, `"$0/weir" policy table shop -o json`, current.bin), `"family": "IPv4/IPv6"`)
}
