package changes

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzAnOutlineShowsANewSettingOfPolicies(f *testing.F) {
	f.Add("a:\n  - b: {{ .c }}\n{{ end }}\n# d")
	f.Fuzz(func(t *testing.T, text string) {
		require.Contains(t, policyBlocks(text+"\nnetworkPolicy: false"), "networkPolicy: false")
		changed := changedLeaves(outline([]byte(text)), outline([]byte(text+"\nnetworkPolicy: false")))
		require.Equal(t, "networkPolicy", policySetting(changed, nil))
	})
}
