package lastgood

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheIndexIsWrittenAsPackageJSONWritesIt(t *testing.T) {
	x := &Index{Boot: "null <&>", API: map[string]*File{"a": {}}}
	inner, err := json.Marshal(x)
	require.NoError(t, err)
	want, err := json.Marshal(indexFile{indexVersion, Sum(inner), inner})
	require.NoError(t, err)
	got, err := x.encode()
	require.NoError(t, err)
	require.Equal(t, string(want), string(got))
}
