package compat

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/box"
)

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
