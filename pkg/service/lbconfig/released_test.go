package lbconfig

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestAReleasedLastGoodSpecStaysInForce(t *testing.T) {
	const name = "load-balancer/objects.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		var list struct{ Items []Object } // in the order of Kinds
		f.Decode(name, &list)
		require.Len(t, list.Items, len(Kinds))

		for i, object := range list.Items {
			want, err := Kinds[i].Parse(object.Spec)
			require.NoError(t, err)

			object.Spec = json.RawMessage(`{"misspelt": true}`)
			require.Equal(t, want, Kinds[i].Resolve(object, "").InForce, Kinds[i].Name)
		}
	})
}
