package k8s

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestAReleasedLearningPolicyKeepsItsDeadline(t *testing.T) {
	const name = "cluster/learning.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		var released struct {
			Metadata struct{ Annotations map[string]time.Time }
			Specs    []any
		}
		f.Decode(name, &released)
		deadline := released.Metadata.Annotations["weir.net/expires"]
		require.NotZero(t, deadline)

		objects, err := Decode(f.Original(name), name)
		require.NoError(t, err)
		policies, err := TranslateAll(objects, Options{})
		require.NoError(t, err)

		require.Len(t, policies, len(released.Specs))
		for _, p := range policies {
			assert.Equal(t, deadline, p.Expires)
			assert.NotEmpty(t, p.Rules)
		}
	})
}
