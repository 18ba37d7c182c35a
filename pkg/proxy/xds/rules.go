package xds

import (
	"errors"
	"fmt"
	"strings"

	rbac "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/types"
)

const (
	// ambiguous matches the paths that servers read in different ways, also after Envoy's normalisation.
	ambiguous = `(?i).*(;|%3B|%25(2E|2F|5C)|%[01]|%7F).*`
	maxDashes = 6 // in the name of a header; each doubles its spellings
)

// rules returns a policy for each rule. Without a policy Envoy denies everything.
func rules(set types.L7Set) (*rbac.RBAC, error) {
	if set.Parser != types.ParserHTTP {
		return nil, errors.New("it has no HTTP rules")
	}
	if _, err := l7.Compile(set); err != nil {
		return nil, err
	}
	out := &rbac.RBAC{Action: rbac.RBAC_ALLOW, Policies: map[string]*rbac.Policy{}}
	for i, r := range set.Rules {
		if r.Everything {
			r.HTTP = []types.HTTPMatch{{}}
		}
		policy := &rbac.Policy{Principals: []*rbac.Principal{{Identifier: &rbac.Principal_Any{Any: true}}}} // the kernel has judged the peer
		for _, m := range r.HTTP {
			all, err := conditions(m)
			if err != nil {
				return nil, &l7.RuleError{Rule: r.ID, Err: err}
			}
			policy.Permissions = append(policy.Permissions, &rbac.Permission{Rule: &rbac.Permission_AndRules{AndRules: &rbac.Permission_Set{Rules: all}}})
			out.Policies[fmt.Sprintf("%05d-rule-%d", i, r.ID)] = policy // Envoy tries them by name
		}
	}
	return out, nil
}

func conditions(m types.HTTPMatch) ([]*rbac.Permission, error) {
	if strings.Contains(m.Path, `\?`) || strings.Contains(m.Path, ";") || strings.Contains(strings.ReplaceAll(m.Host, "(?:", ""), ":") {
		return nil, errors.New("it names a query, a path parameter or a port")
	}
	all := []*rbac.Permission{not(path(ambiguous))}
	if m.Method != "" {
		all = append(all, header(":method", regex(m.Method)))
	}
	if m.Path != "" {
		all = append(all, path(m.Path), header(":path", regex(m.Path)))
	}
	if m.Host != "" {
		all = append(all, header(":authority", regex("(?i)"+m.Host)), header(":authority", regex(`[-\w.~]*`)))
	}
	for _, h := range m.Headers {
		switch name := strings.ToLower(h.Name); {
		case h.Mismatch != types.MismatchDeny, name == "host", strings.ContainsAny(name, "_."), strings.Count(name, "-") > maxDashes:
			return nil, fmt.Errorf("the header rule %s has no translation", h)
		case h.Value == "":
			all = append(all, header(name, nil))
		default:
			all = append(all, header(name, &matcher.StringMatcher{MatchPattern: &matcher.StringMatcher_Exact{Exact: h.Value}}))
			for _, other := range spellings(name)[1:] {
				all = append(all, not(header(other, nil)))
			}
		}
	}
	return all, nil
}

// spellings returns name, followed by the names with dots that PHP takes for the same header.
func spellings(name string) (all []string) {
	first, rest, found := strings.Cut(name, "-")
	if !found {
		return []string{name}
	}
	for _, s := range spellings(rest) {
		all = append(all, first+"-"+s, first+"."+s)
	}
	return all
}

// regex matches whole values.
func regex(expr string) *matcher.StringMatcher {
	return &matcher.StringMatcher{MatchPattern: &matcher.StringMatcher_SafeRegex{SafeRegex: &matcher.RegexMatcher{Regex: expr}}}
}

// path matches the path without its query.
func path(expr string) *rbac.Permission {
	return &rbac.Permission{Rule: &rbac.Permission_UrlPath{UrlPath: &matcher.PathMatcher{Rule: &matcher.PathMatcher_Path{Path: regex(expr)}}}}
}

// header demands a header; with any value if value is nil.
func header(name string, value *matcher.StringMatcher) *rbac.Permission {
	h := &route.HeaderMatcher{Name: name, HeaderMatchSpecifier: &route.HeaderMatcher_PresentMatch{PresentMatch: true}}
	if value != nil {
		h.HeaderMatchSpecifier = &route.HeaderMatcher_StringMatch{StringMatch: value}
	}
	return &rbac.Permission{Rule: &rbac.Permission_Header{Header: h}}
}

func not(p *rbac.Permission) *rbac.Permission {
	return &rbac.Permission{Rule: &rbac.Permission_NotRule{NotRule: p}}
}
