package types

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNamesAndPatterns(t *testing.T) {
	for text, names := range map[string][2]string{ // matched, not matched
		"K.Test.":    {"k.test K.TEST.", "x.k.test kxtest k.test.x \u212a.test"},
		"*.a.test":   {"x.a.test _s-1.a.test", `a.test .a.test x.y.a.test xa.test x\.a.test`},
		"**.a.test":  {"x.a.test x.y.a.test", `a.test x.ya.test x.y\.a.test`},
		"s*3.*.test": {"s3.a.test s-33.b.test", "s.3.a.test s3.test"},
		"*":          {`. a a.b.c x\.y`, ""},
	} {
		m, err := ParseNameMatch(text)
		require.NoError(t, err)
		for i, list := range names {
			for name := range strings.FieldsSeq(list) {
				require.Equal(t, i == 0, m.Matches(name), "%s: %s", m, name)
			}
		}
	}
	for _, text := range []string{"", ".", "a..b", ".a", "a.**.b", "http://a", "a:80", "[a]", strings.Repeat("a", 64), strings.Repeat("a.", 128)} {
		_, err := ParseNameMatch(text)
		require.Error(t, err, text)
	}
}
