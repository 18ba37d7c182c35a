package meshapi

import (
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/yaml"
)

type schema struct {
	Properties map[string]*schema
	Items      *schema
}

// The server silently drops a field that its CRD lacks.
func TestTheCRDsHaveExactlyTheFieldsOfTheTypes(t *testing.T) {
	var compare func(path string, s *schema, typ reflect.Type)
	compare = func(path string, s *schema, typ reflect.Type) {
		require.NotNil(t, s, path)
		if typ.Kind() == reflect.Slice {
			compare(path, s.Items, typ.Elem())
		}
		if typ.Kind() != reflect.Struct || typ.PkgPath() != reflect.TypeFor[WeirPeer]().PkgPath() {
			return
		}

		for f := range typ.Fields() {
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
				compare(path+"."+name, s.Properties[name], f.Type)
				delete(s.Properties, name)
			}
		}
		delete(s.Properties, "apiVersion")
		delete(s.Properties, "kind")
		assert.Empty(t, s.Properties, path)
	}

	for i, typ := range []reflect.Type{reflect.TypeFor[WeirPeerNode](), reflect.TypeFor[WeirPeer]()} {
		var crd struct {
			Spec struct {
				Versions []struct {
					Schema struct{ OpenAPIV3Schema *schema }
				}
			}
		}
		require.NoError(t, yaml.NewYAMLToJSONDecoder(strings.NewReader(CRDs()[i])).Decode(&crd))
		compare(typ.Name(), crd.Spec.Versions[0].Schema.OpenAPIV3Schema, typ)
	}
}

func TestTheCopiesOfLongNamesHaveValidAndDifferentNames(t *testing.T) {
	assert.Equal(t, "n1-0.west.mesh", CopyName("west", "n1-0"))

	long := strings.Repeat("n", 250)
	a, b := CopyName("west", long+"-0"), CopyName("west", long+"-1")
	assert.NotEqual(t, a, b)
	assert.Empty(t, validation.IsDNS1123Subdomain(a))
}
