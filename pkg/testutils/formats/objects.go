package formats

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Objects decodes the objects of one kind in a list that kubectl has printed; at least one.
func Objects[T any](f Fixture, name, kind string) (objects []T) {
	var list struct{ Items []json.RawMessage }
	f.Decode(name, &list)

	for _, text := range list.Items {
		var head struct{ Kind string }
		require.NoError(f.t, json.Unmarshal(text, &head))
		if head.Kind != kind {
			continue
		}

		var object T
		require.NoError(f.t, json.Unmarshal(text, &object))
		objects = append(objects, object)
	}

	require.NotEmpty(f.t, objects, "%s has no %s", name, kind)
	return objects
}

// RequireCRDKept requires that a CRD has the whole spec of a released one. Descriptions may differ.
func RequireCRDKept(t *testing.T, released []byte, current any) {
	t.Helper()
	text, err := json.Marshal(current)
	require.NoError(t, err)
	have := Leaves(t, text)

	for path, leaf := range Leaves(t, released) {
		if strings.HasPrefix(path, ".spec.") && !changeableInCRD.MatchString(path) {
			require.Equal(t, leaf, have[path], path)
		}
	}
}

// changeableInCRD matches descriptions, and the defaults that an API server adds.
var changeableInCRD = regexp.MustCompile(`\.description$|^\.spec\.(conversion|names\.(listKind|singular))`)
