package explain

import (
	"errors"
	"fmt"
	"maps"
	"net/textproto"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

// Request is an HTTP request, a DNS query or a TLS ClientHello. ParseRequest and WithServerName make it.
type Request struct {
	parser               types.Parser
	name                 string // of a query, or of the TLS server
	encrypted            bool   // the ClientHello has the extension ECH
	method, target, host string
	headers              textproto.MIMEHeader
}

// ParseRequest reads an HTTP request ("GET /path" or "/path", with an optional host and
// headers as "Name: value"), or the name of a DNS query. It returns nil if all are empty.
func ParseRequest(http, host string, headers []string, dns string) (*Request, error) {
	switch {
	case http == "" && (host != "" || len(headers) > 0):
		return nil, errors.New(`a host or a header needs an HTTP request; give one such as "GET /"`)
	case http != "" && dns != "":
		return nil, errors.New("a question is about an HTTP request or a DNS query; leave out one of them")
	case dns != "":
		if m, err := types.ParseNameMatch(dns); err != nil || m.IsPattern() {
			return nil, fmt.Errorf("%q is not a DNS name; give one such as api.example.com", dns)
		}
		return &Request{parser: types.ParserDNS, name: types.CanonicalName(dns)}, nil
	case http == "":
		return nil, nil
	}
	words := strings.Fields(http)
	if len(words) == 1 {
		words = []string{"GET", words[0]}
	}
	if len(words) != 2 || !l7.IsToken(words[0]) || !strings.HasPrefix(words[1], "/") && words[0] != "CONNECT" {
		return nil, fmt.Errorf(`%q is not an HTTP request; give a method and a path, as in "GET /index.html"`, http)
	}
	r := &Request{parser: types.ParserHTTP, method: words[0], target: words[1], host: host, headers: textproto.MIMEHeader{}}
	for _, line := range headers {
		name, value, ok := strings.Cut(line, ":")
		if !ok || !l7.IsToken(name) {
			return nil, fmt.Errorf(`%q is not a header; write "Name: value"`, line)
		}
		r.headers.Add(name, strings.TrimSpace(value))
	}
	if r.host == "" {
		r.host = r.headers.Get("Host")
	}
	return r, nil
}

// String prints "GET /path", "GET example.com/path with X-Team" or "query for example.com".
// It leaves out the values of headers.
func (r *Request) String() string {
	if r.parser == types.ParserDNS {
		return "query for " + r.name
	}
	if r.parser == types.ParserTLS {
		return r.helloText()
	}
	s := r.method + " " + r.host + r.target
	if !strings.HasPrefix(r.target, "/") { // CONNECT
		s = r.method + " " + r.target
	}
	if len(r.headers) > 0 {
		s += " with " + strings.Join(slices.Sorted(maps.Keys(r.headers)), ", ")
	}
	return s
}

// after returns the request as the proxy forwards it.
func (r *Request) after(mismatches []types.HeaderMatch) *Request {
	if len(mismatches) == 0 {
		return r
	}
	out := *r
	out.headers = maps.Clone(r.headers)
	l7.Act(out.headers, mismatches)
	return &out
}

// Proxied describes the proxy's part in one direction.
type Proxied struct {
	Parser     types.Parser
	Rules      []ProxyRule
	AllowedBy  *types.RuleRef      // nil: the request is refused, or the question has none
	Refusal    string              // why the request is refused; otherwise empty
	Mismatches []types.HeaderMatch // the headers on which the proxy acts
}

// ProxyRule is a rule by which the proxy judges.
type ProxyRule struct {
	Ref      types.RuleRef
	Requests string // that it allows, for people
}

// proxied judges a request, which may be nil, by a result of DirectionPolicy.Proxied.
func proxied(d *policy.DirectionPolicy, rules []*policy.ResolvedRule, r *Request, server labels.LabelArray) *Proxied {
	set := d.L7Set(rules)
	p := &Proxied{Parser: set.Parser}
	for i := range set.Rules {
		set.Rules[i].ID = types.RuleID(i + 1) // the rules of a tried change have no numbers
		rule := ProxyRule{d.Default.Ref, "every request"}
		if i < len(rules) {
			if rule.Ref = rules[i].Ref; rules[i].L7 != nil {
				rule.Requests = strings.Join(rules[i].L7.Requests(), ", ")
			}
		}
		if set.Rules[i].NeedsLookup && server.HasWorld() {
			rule.Requests += " (at addresses from DNS answers)"
		}
		p.Rules = append(p.Rules, rule)
	}
	if r == nil {
		return p
	}
	switch decision, err := r.match(set, server); {
	case err != nil:
		p.Refusal = err.Error()
	case !decision.Allowed:
		p.Refusal = fmt.Sprintf("no %s rule matches", p.Parser)
	default:
		p.AllowedBy, p.Mismatches = &p.Rules[decision.Rule-1].Ref, decision.Mismatches
	}
	return p
}

func (r *Request) match(s types.L7Set, server labels.LabelArray) (l7.Decision, error) {
	set, err := l7.Compile(s)
	switch {
	case err != nil:
		return l7.Decision{}, err
	case s.Parser == types.ParserTLS:
		return r.matchTLS(set, server)
	case r.parser != s.Parser:
		return l7.Decision{}, fmt.Errorf("the proxy accepts only %s on this port", s.Parser)
	case r.parser == types.ParserDNS:
		return l7.MatchDNS(r.name, set), nil
	}
	d, reason := l7.Receive(r.method, r.target, r.host, r.headers).Match(set)
	if path, _, hasQuery := strings.Cut(r.target, "?"); hasQuery && !d.Allowed && reason == "" {
		if bare, _ := l7.Receive(r.method, path, r.host, r.headers).Match(set); bare.Allowed {
			reason = whytext.DeniedForQuery
		}
	}
	if reason != "" {
		return d, errors.New(reason)
	}
	return d, nil
}
