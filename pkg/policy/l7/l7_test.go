package l7

import (
	"net/textproto"
	"net/url"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
)

// targets maps a target to its normal form; "" means refused.
var targets = map[string]string{
	"/": "/", "/a/": "/a/", "//a///b": "/a/b", "/a/../b": "/b", "/../..": "/", "/a/b/..": "/a/", "/a/.": "/a/",
	"/a/%2e%2E/b": "/b", "/%61%3f%c3": "/a%3F%C3", "/ä": "/%C3%A4", "/a;v=1": "/a;v=1", "/100%25": "/100%25",
	"/a/../b?x=/../%2F": "/b?x=/../%2F", "HTTP://h/a/../b": "/b", "http://h": "/", "http://h?q": "/?q",
	"": "", "a": "", "*": "", "ftp://h/": "", "http:///a": "", "http://u@h/": "", "/a%2fb": "", `/a\..\b`: "", "/a%5cb": "",
	"/a%00": "", "/a%0d%0a": "", "/a\x00": "", "/a\rb": "", "/a b": "", "/a#/../b": "", "/%": "", "/%4": "", "/%u002e": "", "/%+4": "",
	"/a/..;/b": "", "/a/%2e%2e%3b/b": "", "/a/%252e%252e/b": "", "/a/%25%32%65": "",
}

func TestTargetsAreNormalisedOrRefused(t *testing.T) {
	for target, want := range targets {
		r, err := NewRequest("GET", target, "h", nil)
		require.Equal(t, want, r.Target, "%q", target)
		require.Equal(t, want == "", err != nil, "%q", target)
	}
}

func TestMalformedHostsAreRefused(t *testing.T) {
	for host, ok := range map[string]bool{"": true, "A.test.:80": true, "[::1]": true, "[::1]:80": true,
		"a:b": false, "a:80:80": false, "a b": false, "a,b": false, "a@b": false, "a/b": false, "[": false, "[a]": false, "::1": false} {
		_, err := NewRequest("GET", "/", host, nil)
		require.Equal(t, ok, err == nil, host)
	}
}

// A server that decodes and cleans the forwarded path finds nothing more to resolve.
func FuzzNewRequest(f *testing.F) {
	for target := range targets {
		f.Add(target, "h:80")
	}
	f.Fuzz(func(t *testing.T, target, host string) {
		r, err := NewRequest("GET", target, host, nil)
		if err != nil {
			return
		}
		again, err := NewRequest("GET", r.Target, r.Host, nil)
		require.NoError(t, err)
		require.Equal(t, r, again)
		decoded, err := url.PathUnescape(r.Path())
		require.NoError(t, err)
		require.Equal(t, strings.TrimSuffix(decoded, "/"), strings.TrimSuffix(path.Clean(decoded), "/"))
		require.Equal(t, strings.Count(r.Path(), "/"), strings.Count(decoded, "/"))
	})
}

func compile(t *testing.T, p types.Parser, rules ...types.L7Rule) *Set {
	s, err := Compile(types.L7Set{Parser: p, Rules: rules})
	require.NoError(t, err)
	return s
}

func TestHTTPMatches(t *testing.T) {
	type m = types.HTTPMatch
	header := func(name, value string) m { return m{Headers: []types.HeaderMatch{{Name: name, Value: value}}} }
	for _, c := range []struct {
		match  m
		target string
		want   bool
	}{
		{m{}, "/x", true}, {m{Method: "GET|PUT"}, "/", true}, {m{Method: "GE|PUT"}, "/", false}, {m{Method: "get"}, "/", false},
		{m{Path: "/a"}, "/a/b", false}, {m{Path: "/a"}, "/a?q", false}, {m{Path: `/a(\?.*)?`}, "/a?q", true}, {m{Path: `/a\?q`}, "/a?q", true},
		{m{Path: "/a/.*"}, "/a/b?q", true}, {m{Path: "/a/.*"}, "/a/../b", false}, {m{Path: `/.*\.png`}, "/admin?.png", false}, {m{Path: `\Q/a`}, "/a", true},
		{m{Path: `/.*\.png(\?.*)?`}, "/admin?.png", false}, {m{Path: `/.*\.png(\?.*)?`}, "/a.png?q", true}, {m{Path: `/[^/]+/x\?q`}, "/admin?/x?q", false},
		{m{Path: `(?s)/.+x\?q`}, "/admin?x?q", false}, {m{Path: `/a(/|\?).+`}, "/a?q?", true}, {m{Path: `(?i)/A\?(qq)+[\x01\x03]?`}, "/a?QQqq", true},
		{m{Path: `/a\?ä=[^&]+`}, "/a?ä=ö\xff", true}, {m{Path: `/a\?\pL`}, "/a?ö", true}, {m{Path: `/a\?ä`}, "/a?ö", false},
		{m{Path: `/.*\.png`}, "/admin;.png", false}, {m{Path: `/a/[^/]+/b`}, "/a/;/b", false}, {m{Path: `/a/.*`}, "/a/b;v=1?q;r", true},
		{m{Path: `/a;v=1`}, "/a;v=1", true}, {m{Path: `/a`}, "/a;v=1", false},
		{m{Host: "api.test"}, "/", true}, {m{Host: "api.test:80"}, "/", true}, {m{Host: "api.test:81"}, "/", false}, {m{Host: ".*80"}, "/", false},
		{m{Host: "api.test"}, "http://other.test/", false},
		{header("x-one", "a"), "/", true}, {header("X-One", "A"), "/", false}, {header("X-One", ""), "/", true},
		{header("X-None", ""), "/", false}, {header("X-Two", "a"), "/", false}, {header("host", "API.test:80"), "/", true},
	} {
		r, err := NewRequest("GET", c.target, "API.test:80", textproto.MIMEHeader{"X-One": {"a"}, "X-Two": {"a", "b"}})
		require.NoError(t, err)
		require.Equal(t, c.want, matchOneForm(r, compile(t, types.ParserHTTP, types.L7Rule{ID: 1, HTTP: []m{c.match}})).Allowed, "%s: %s", c.match, c.target)
	}
}

func TestActionsComeOnceFromEveryRuleThatAllows(t *testing.T) {
	add := []types.HeaderMatch{{Name: "A", Value: "1", Mismatch: types.MismatchAdd}}
	s := compile(t, types.ParserHTTP, types.L7Rule{ID: 1, Everything: true}, types.L7Rule{ID: 2, HTTP: []types.HTTPMatch{
		{Headers: add}, {Method: "PUT", Headers: []types.HeaderMatch{{Name: "B", Mismatch: types.MismatchLog}}}}})
	require.Equal(t, Decision{Allowed: true, Rule: 1, Mismatches: add}, matchOneForm(Request{Method: "GET", Target: "/"}, s, s))
}

func TestSetsAreJoinedUnlessTheirParsersDiffer(t *testing.T) {
	dns := compile(t, types.ParserDNS, types.L7Rule{ID: 1, DNS: []types.NameMatch{"a.test"}}, types.L7Rule{ID: 2, DNS: []types.NameMatch{"*.b.test"}, AnyServer: true})
	http := compile(t, types.ParserHTTP, types.L7Rule{ID: 3, Everything: true})
	require.Equal(t, Decision{Allowed: true, Rule: 1}, MatchDNS("A.test.", dns, nil))
	require.Equal(t, Decision{Allowed: true, Rule: 2, AnyServer: true}, MatchDNS("x.b.test", dns))
	require.True(t, MatchDNS("c.test", dns, Everything).Allowed)
	require.Zero(t, MatchDNS("c.test", dns))
	require.Zero(t, MatchDNS("a.test"))
	require.Zero(t, MatchDNS("a.test", dns, http))
	require.Equal(t, types.ParserDNS, ParserOf(Everything, dns, nil))
	require.Equal(t, types.ParserNone, ParserOf(dns, http, dns))
}

func TestCompileNamesTheWrongRule(t *testing.T) {
	for _, m := range []types.HTTPMatch{{Path: "a)|(b"}, {Host: "*.test"}, {Path: strings.Repeat("a{1000}", 6)},
		{Headers: []types.HeaderMatch{{Name: "Content-Length", Mismatch: types.MismatchDelete}}},
		{Headers: []types.HeaderMatch{{Name: "A", Value: "\r\n"}}}, {Headers: []types.HeaderMatch{{Name: "A", Mismatch: "NEW"}}}} {
		_, err := Compile(types.L7Set{Parser: types.ParserHTTP, Rules: []types.L7Rule{{ID: 7, HTTP: []types.HTTPMatch{m}}}})
		var wrong *RuleError
		require.ErrorAs(t, err, &wrong, m)
		require.EqualValues(t, 7, wrong.Rule)
	}
}

// The proxy refuses a whole update for one wrong rule, so the check must not accept one.
func TestCheckRefusesAnExpressionThatIsTooLongOnlyAsAHost(t *testing.T) {
	prefix := strings.Repeat("a", MaxInstructions*2/3) // shared by both branches unless case is ignored
	expr := "(?-i:" + prefix + "x)|" + prefix + "y"
	_, err := compileHTTP(types.HTTPMatch{Host: expr})
	require.ErrorContains(t, err, "limit")
	require.ErrorContains(t, CheckExpression(expr), "limit")
}

func BenchmarkCheckExpression(b *testing.B) {
	for b.Loop() {
		require.NoError(b, CheckExpression("/users/[^/]+/orders/[^/]+"))
	}
}

// matchOneForm judges a request as it is written, without its other readings.
func matchOneForm(r Request, sets ...*Set) Decision {
	return matchHTTP(r, sets, func(*httpMatch) bool { return true })
}
