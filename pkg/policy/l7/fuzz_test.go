package l7

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
)

// An accepted expression compiles in the proxy, and allows only targets that it matches as a whole.
func FuzzExpression(f *testing.F) {
	for _, expr := range []string{`/a.*`, `/a|/b`, `a)|(b`, `/a(\?[^/]*)?`, `\Q/a`, `(?im)^/A$`} {
		f.Add(expr, "/a?b")
		f.Add(expr, "/a")
	}
	f.Fuzz(func(t *testing.T, expr, target string) {
		r, err := NewRequest("GET", target, "host", http.Header{})
		if err != nil || expr == "" || CheckExpression(expr) != nil {
			return
		}
		compile(t, types.ParserHTTP, types.L7Rule{HTTP: []types.HTTPMatch{{Method: expr, Host: expr}}})
		allowed := matchOneForm(r, compile(t, types.ParserHTTP, types.L7Rule{HTTP: []types.HTTPMatch{{Path: expr}}})).Allowed
		model := regexp.MustCompile(expr)
		model.Longest()
		if allowed || !strings.ContainsAny(r.Target, "?;") {
			require.Equal(t, model.FindString(r.Target) == r.Target, allowed)
		}
	})
}

// A pattern of DNS names means the same as the regular expression of its definition.
func FuzzNamePattern(f *testing.F) {
	for _, pattern := range []string{"*.B.test.", "**.test", "a*.*.test", "a.b.test", "[a].b.test"} {
		f.Add(pattern, "A.b.test.")
		f.Add(pattern, `a\.b.test`)
	}
	definition := strings.NewReplacer("**.", `([-\w]+\.)+`, "*", `[-\w]*`, ".", `\.`)
	f.Fuzz(func(t *testing.T, pattern, name string) {
		m, err := types.ParseNameMatch(pattern)
		if err != nil || m == types.AnyName {
			return
		}
		plain := types.CanonicalName(name)
		want := regexp.MustCompile("^"+definition.Replace(string(m))+"$").MatchString(plain) && !strings.Contains("."+plain+".", "..")
		require.Equal(t, want, MatchDNS(name, compile(t, types.ParserDNS, types.L7Rule{DNS: []types.NameMatch{m}})).Allowed)
	})
}
