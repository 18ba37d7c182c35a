package l7

import (
	"net/url"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
)

func setOf(t *testing.T, matches ...types.HTTPMatch) *Set {
	return compile(t, types.ParserHTTP, types.L7Rule{ID: 1, HTTP: matches})
}

func TestAPathPassesOnlyIfEachReadingIsAllowed(t *testing.T) {
	for _, c := range []struct{ expressions, target, denial string }{
		{"/api/.*", "/api/v4/projects/g%2Fp", ""}, {"/api/.*", "/api/queues/%2f/q?a=/../..", ""}, {"/job/.*", "/job/a%252Fb", ""},
		{"/u/.*", "/u/DOM%5Cuser", ""}, {"/img/.*", "/img/http://x/y.png", ""}, {"/a%20%C3%A4", "/a%20%c3\xa4", ""}, {"/a/.*", "/a/100%25", ""},
		{"/p/[^/]+", "/p/g%2Fp", "allows /p/g/p"}, {"/p/[^/]+ /p/g/p", "/p/g%2Fp", ""}, {"/p/g(%2F|/)p", "/p/g%2fp", ""},
		{"/public/.*", "/public/..%2Fadmin", "allows /admin"}, {"/public/.*", "/admin/../public/a", "allows /admin/../public/a"},
		{"/+public/.*", "//public/admin", "allows /admin"}, {"/a/.*", "/a/%zz", "hexadecimal"}, {"/a/.*", "/a/%2500", "control character"},
		{"/a/.*", "/a/%" + strings.Repeat("25", 100), "too many ways"},
		{"/a/.* /.*", "/%zz/../..#", ""}, {"^/.*$", "/%00", ""},
	} {
		var matches []types.HTTPMatch
		for expression := range strings.FieldsSeq(c.expressions) {
			matches = append(matches, types.HTTPMatch{Path: expression})
		}
		d, reason := Receive("GET", c.target, "h", nil).Match(setOf(t, matches...))
		require.Equal(t, c.denial == "", d.Allowed, c)
		require.Contains(t, reason, c.denial, c)
	}
}

func TestARuleWithoutAPathAllowsEveryPath(t *testing.T) {
	set := setOf(t, types.HTTPMatch{Path: "/a"}, types.HTTPMatch{Method: "GET", Host: "h"})
	for target := range targets {
		d, _ := Receive("GET", "/"+target, "h", nil).Match(set)
		require.True(t, d.Allowed, target)
	}
}

func TestARuleThatChangesHeadersKeepsRequestsOutOfTunnels(t *testing.T) {
	for action, want := range map[types.MismatchAction]bool{types.MismatchLog: true, types.MismatchReplace: false} {
		set := setOf(t, types.HTTPMatch{}, types.HTTPMatch{Headers: []types.HeaderMatch{{Name: "A", Value: "b", Mismatch: action}}})
		require.Equal(t, want, Receive("GET", "/", "h", Headers{"Upgrade": {"h2c"}}).MayUpgrade(set))
	}
}

// No chain of the standard library's decoders and cleaners takes an allowed path out of its folder.
func FuzzReadings(f *testing.F) {
	for target := range targets {
		f.Add("/p"+target, []byte{0, 1, 2, 3, 4})
	}
	f.Add("/p/a;%2Fb%2Fc/..%2F..%2Fx", []byte{3, 0, 1})
	steps := []func(string) string{
		func(p string) string {
			if decoded, err := url.PathUnescape(p); err == nil {
				return decoded
			}
			return p
		},
		path.Clean,
		func(p string) string { return strings.ReplaceAll(p, `\`, "/") },
		func(p string) string { return parameters.ReplaceAllString(p, "") },
		func(p string) string { return new(url.URL).ResolveReference(&url.URL{Path: p}).Path },
	}
	set, err := Compile(types.L7Set{Parser: types.ParserHTTP, Rules: []types.L7Rule{{HTTP: []types.HTTPMatch{{Path: "/p/.*"}}}}})
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, target string, chain []byte) {
		r := Receive("GET", target, "h", nil)
		if d, _ := r.Match(set); !d.Allowed {
			return
		}
		read := r.Path()
		for _, step := range chain {
			read = steps[int(step)%len(steps)](read)
			require.True(t, strings.HasPrefix(path.Clean(read)+"/", "/p/"), read)
		}
	})
}
