package types

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestPatternsThatContradictEachOtherHaveNoCommonName(t *testing.T) {
	for _, pair := range [][2]NameMatch{
		{"*.pay.test", "*.shop.test"},
		{"api*.*.test", "web*.*.test"},
		{"*-eu.pay.test", "*-us.pay.test"},
		{"*.pay.test", "*.*.pay.test"},
		{"**.pay.test", "*.test"},
	} {
		_, found := pair[0].CommonName(pair[1])
		require.False(t, found, pair)
	}
}

func TestTwoPatternsOfOneNameHaveACommonName(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		labels := rapid.SliceOfN(rapid.StringMatching(`[ab]{1,5}`), 2, 4).Draw(t, "labels")
		blurred := func() NameMatch {
			var parts []string
			for _, label := range labels {
				for range rapid.IntRange(0, 2).Draw(t, "stars") {
					from := rapid.IntRange(0, len(label)).Draw(t, "from")
					to := rapid.IntRange(from, len(label)).Draw(t, "to")
					label = strings.ReplaceAll(strings.ReplaceAll(label[:from]+"*"+label[to:], "**", "*"), "**", "*")
				}
				parts = append(parts, label)
			}
			if hidden := rapid.IntRange(0, len(parts)-1).Draw(t, "hidden"); hidden > 0 {
				parts = append([]string{"**"}, parts[hidden:]...)
			}
			return NameMatch(strings.Join(parts, "."))
		}

		a, b := blurred(), blurred()
		name, found := a.CommonName(b)
		require.True(t, found, "%s and %s give %s", a, b, name)
	})
}
