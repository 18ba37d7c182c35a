package k8s

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnEntryNeedsANamespaceAndALabel(t *testing.T) {
	for _, text := range []string{"app=x", "app.kubernetes.io/name=x", "/app=x", "edge", "edge/", "edge/app", "edge/a=b,c=d", "edge/a=b+a=c", "edge/a!=b", "edge/a=b,"} {
		_, err := ParseIngressPods(text)
		require.ErrorContains(t, err, "write NAMESPACE/KEY=VALUE", text)
	}
}

func TestAPodNeedsAllLabelsOfAnEntry(t *testing.T) {
	entries, err := ParseIngressPods("edge/app.kubernetes.io/name=proxy+public=,other/a=b")
	require.NoError(t, err)
	require.Len(t, entries, 2)
	require.True(t, entries[0].Matches(map[string]string{"app.kubernetes.io/name": "proxy", "public": "", "more": "x"}))
	require.False(t, entries[0].Matches(map[string]string{"app.kubernetes.io/name": "proxy"}))
}

func FuzzAnEntrySurvivesPrinting(f *testing.F) {
	f.Add("edge/a.b/c=d+e=,x/y=z")
	f.Fuzz(func(t *testing.T, text string) {
		entries, _ := ParseIngressPods(text)
		for _, e := range entries {
			again, err := ParseIngressPods(e.String())
			require.NoError(t, err)
			require.Equal(t, []IngressPods{e}, again)
		}
	})
}
