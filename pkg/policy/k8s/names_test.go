package k8s

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/validation"
)

func TestNamesAreValidExactlyIfKubernetesAcceptsThem(t *testing.T) {
	var texts []string
	for n := range 256 {
		c := string([]byte{byte(n)})
		texts = append(texts, strings.Repeat("a", n), c, c+"a", "a"+c, "a"+c+"a", "a"+c+c+"a")
	}
	for _, s := range texts {
		require.Equal(t, len(validation.IsDNS1123Label(s)) == 0, ValidNamespace(s), "%q", s)
		require.Equal(t, len(validation.IsDNS1123Subdomain(s)) == 0, ValidName(s), "%q", s)
		require.Equal(t, len(validation.IsQualifiedName(s)) == 0, validLabelKey(s), "%q", s)
		require.Equal(t, len(validation.IsValidLabelValue(s)) == 0, validLabelValue(s), "%q", s)
	}
}
