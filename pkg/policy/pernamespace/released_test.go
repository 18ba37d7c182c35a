package pernamespace

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestTheReleasedLabelsOfNamespacesKeepTheirMeaning(t *testing.T) {
	const name = "defaults/namespaces.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		namespaces := Namespaces{}
		for _, n := range formats.Objects[metav1.PartialObjectMetadata](f, name, "Namespace") {
			namespaces[n.Name] = n.Labels
		}

		require.True(t, namespaces.isOpenOnPurpose("open"))
		require.Equal(t, "true", namespaces["enforced"][chained.EnforceLabel])
	})
}
