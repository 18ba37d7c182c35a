package changes

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzTheBlocksOfATemplateShowANewSettingOfPolicies(f *testing.F) {
	f.Add("a:\n  - b: {{ .c }}\n{{ end }}\n# d")
	f.Fuzz(func(t *testing.T, text string) {
		require.Contains(t, policyBlocks(text+"\nnetworkPolicy: false"), "networkPolicy: false")
	})
}
