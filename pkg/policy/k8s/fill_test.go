package k8s

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"pgregory.net/rapid"
	"sigs.k8s.io/network-policy-api/apis/v1alpha2"

	"github.com/weirnet/weir/pkg/policy/api"
)

// drawTree draws the JSON form of a value of a type.
func drawTree(t *rapid.T, of reflect.Type) any {
	n := rapid.IntRange(0, 7).Draw(t, "choice")
	switch kind := of.Kind(); {
	case n == 7:
		return nil
	case of == quantity:
		return json.RawMessage([]string{`"1"`, `2`}[n%2])
	case of == intOrString:
		return []any{"1", int64(2)}[n%2]
	case shapeOf(of).readsItself:
		return nil
	case kind == reflect.Pointer:
		return drawTree(t, of.Elem())
	case kind == reflect.String:
		return rapid.String().Draw(t, "text")
	case kind == reflect.Bool:
		return n%2 == 0
	case kind == reflect.Slice:
		list := jsonList{}
		for range n % 3 {
			list = append(list, jsonField{value: drawTree(t, of.Elem())})
		}
		return list
	case kind == reflect.Map:
		object := jsonObject{}
		for range n % 3 {
			object = append(object, jsonField{rapid.String().Draw(t, "key"), drawTree(t, of.Elem()), nil, 0})
		}
		return object
	case kind == reflect.Struct:
		object, fields := jsonObject{}, shapeOf(of).fields
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			if rapid.Bool().Draw(t, name) {
				object = append(object, jsonField{name, drawTree(t, fields[name].typ), fields[name], 0})
			}
		}
		return object
	}
	return int64(n)
}

// Also an empty list must differ from a missing one, because policies give them different
// meanings.
func TestAssignGivesTheSameObjectAsPackageJSON(t *testing.T) {
	for _, object := range []any{corev1.Pod{}, corev1.Node{}, corev1.Service{}, discoveryv1.EndpointSlice{},
		networkingv1.NetworkPolicy{}, v1alpha2.ClusterNetworkPolicy{}, api.Rule{}, api.CiliumCIDRGroup{}} {
		of := reflect.TypeOf(object)
		t.Run(of.Name(), rapid.MakeCheck(func(t *rapid.T) {
			tree, want, got := drawTree(t, of), reflect.New(of), reflect.New(of)
			require.NoError(t, fill(want.Interface(), tree))
			require.True(t, assign(got.Elem(), tree))
			require.Equal(t, want.Interface(), got.Interface())
		}))
	}
}
