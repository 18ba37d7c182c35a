package crds

import (
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/weirnet/weir/pkg/policy/api"
)

func TestARepeatedCheckParsesNoFile(t *testing.T) {
	allocations := testing.AllocsPerRun(1, func() { require.NoError(t, Ensure(t.Context(), nil, "example.test")) })
	require.Less(t, allocations, 100.0)
}

func TestTheSchemasAcceptEverySupportedFieldAndPruneNothing(t *testing.T) {
	const stale = "%s; run go generate ./operator/crds"
	var walk func(path string, node any, typ reflect.Type)
	walk = func(path string, node any, typ reflect.Type) {
		schema, _ := node.(map[string]any)
		require.Equal(t, true, schema["nullable"], stale, path)
		description, _ := schema["description"].(string)
		require.NotContains(t, description, "This field is not supported", stale, path)
		switch properties, _ := schema["properties"].(map[string]any); {
		case typ.Kind() == reflect.Pointer:
			walk(path, schema, typ.Elem())
		case typ.Kind() == reflect.Slice:
			walk(path, schema["items"], typ.Elem())
		case typ.Kind() == reflect.Map:
			walk(path, schema["additionalProperties"], typ.Elem())
		case schema["type"] == "object":
			require.Equal(t, true, schema["x-kubernetes-preserve-unknown-fields"], stale, path)
			for _, f := range reflect.VisibleFields(typ) {
				if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); !f.Anonymous {
					walk(path+"."+name, properties[name], f.Type)
				}
			}
		}
	}
	for file, spec := range map[string]any{
		"ciliumnetworkpolicies.yaml": api.Rule{}, "ciliumclusterwidenetworkpolicies.yaml": api.Rule{}, "ciliumcidrgroups.yaml": api.CIDRGroupSpec{},
	} {
		crd, err := read(file)
		require.NoError(t, err)
		versions, _, _ := unstructured.NestedSlice(crd.Object, "spec", "versions")
		require.NotEmpty(t, versions)
		for _, v := range versions {
			schema, _, _ := unstructured.NestedMap(v.(map[string]any), "schema", "openAPIV3Schema", "properties", "spec")
			walk(file+": spec", schema, reflect.TypeOf(spec))
		}
	}
}
