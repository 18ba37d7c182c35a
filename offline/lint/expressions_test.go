package lint

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
)

func TestPathsThatCannotMatch(t *testing.T) {
	for expr, wrong := range map[string]bool{
		"": false, "/": false, ".*": false, "^/a$": false, "/a/.*": false, `/\..*`: false, "/a%[0-9]+": false, "/a%2[0-4]": false, `/a\?u=//x`: false, "(?i)/A": false, "/a|b": false,
		"a": true, "^a/.*": true, "/a/*": true, "/a/*/b": true, "/a//b": true, `/a/\.\./b`: true, "/a b": true, "/a%2Fb": true, "/ä": true,
	} {
		reason, _ := wrongPath(expr)
		require.Equal(t, wrong, reason != "", expr)
	}
}

func TestAnotherElementCanAllowTheOtherReadingOfAPath(t *testing.T) {
	elements := []types.HTTPMatch{{Path: "/a%2Fb/.+"}, {Path: "/a/b/.+"}}
	require.True(t, allowsEachReading(elements, elements[0].Path))
	require.False(t, allowsEachReading(elements[:1], elements[0].Path))
}
