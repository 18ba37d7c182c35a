package l7

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/types"
)

// MaxInstructions limits the program of one regular expression, and so the time of a match.
const MaxInstructions = 5000

// Set is a compiled types.L7Set. It is safe for concurrent use.
type Set struct {
	parser types.Parser
	rules  []rule
}

// Everything is the set with the number types.L7Everything. It has no parser of its own.
var Everything = &Set{rules: []rule{{L7Rule: types.L7Rule{Everything: true, AnyServer: true}}}}

type rule struct {
	types.L7Rule
	http []httpMatch
}

type httpMatch struct {
	method, path, host *regexp.Regexp // nil: any
	query              *regexp.Regexp // see queryExpression; nil if path is
	port               bool           // the host expression has a colon, so it may name a port
	headers            []types.HeaderMatch
	acts               bool // a header has a mismatch action
}

// RuleError names the rule that cannot be compiled.
type RuleError struct {
	Rule types.RuleID
	Err  error
}

func (e *RuleError) Error() string { return fmt.Sprintf("rule %d: %v", e.Rule, e.Err) }
func (e *RuleError) Unwrap() error { return e.Err }

// Compile prepares a set for matching. The error is a *RuleError, unless the parser is unknown.
func Compile(s types.L7Set) (*Set, error) {
	if s.Parser != types.ParserHTTP && s.Parser != types.ParserDNS && s.Parser != types.ParserTLS {
		return nil, fmt.Errorf("parser %d is not known", s.Parser)
	}
	out := &Set{parser: s.Parser, rules: make([]rule, len(s.Rules))}
	for i, r := range s.Rules {
		out.rules[i].L7Rule = r
		for _, m := range r.HTTP {
			c, err := compileHTTP(m)
			if err != nil {
				return nil, &RuleError{r.ID, err}
			}
			out.rules[i].http = append(out.rules[i].http, c)
		}
	}
	return out, nil
}

func compileHTTP(m types.HTTPMatch) (httpMatch, error) {
	c := httpMatch{headers: m.Headers}
	c.port = strings.Contains(m.Host, ":")
	errs := make([]error, 4)
	c.method, errs[0] = anchored(m.Method, "")
	c.path, errs[1] = anchored(m.Path, "")
	c.host, errs[2] = anchored(m.Host, "(?i)")
	if c.path != nil {
		c.query, errs[3] = queryExpression(c.path)
	}
	for _, h := range m.Headers {
		c.acts = c.acts || h.Mismatch != types.MismatchDeny
		errs = append(errs, CheckHeader(h))
	}
	return c, errors.Join(errs...)
}

// CheckExpression returns an error for an expression that RE2 refuses or that exceeds MaxInstructions.
// Compile accepts every other one, as method, path or host.
func CheckExpression(expr string) error {
	_, err := compileHTTP(types.HTTPMatch{Path: expr})
	if err == nil {
		_, err = compileHTTP(types.HTTPMatch{Host: expr})
	}
	return err
}

// anchored compiles an expression for whole values; nil for the empty one. It parses the
// expression alone first, because "a)|(b" would escape from the anchors.
func anchored(expr, flags string) (*regexp.Regexp, error) {
	if expr == "" {
		return nil, nil
	}
	tree, err := syntax.Parse(flags+expr, syntax.Perl)
	if err != nil {
		return nil, err
	}
	program, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil, err
	}
	if n := len(program.Inst); n > MaxInstructions {
		return nil, fmt.Errorf("the expression compiles to %d instructions, but the limit is %d", n, MaxInstructions)
	}
	if re, err := regexp.Compile(flags + "^(?:" + expr + ")$"); err == nil {
		return re, nil
	}
	return regexp.Compile(flags + "^(?:" + expr + `\E)$`) // the expression ends inside \Q
}

// framing are the headers that say where a request goes and where it ends.
var framing = []string{"host", "content-length", "transfer-encoding", "connection", "upgrade", "te", "trailer", "expect"}

// CheckHeader returns an error for a malformed name, value or action, and for an action
// that would change the framing of a request.
func CheckHeader(h types.HeaderMatch) error {
	if !IsToken(h.Name) {
		return fmt.Errorf("%q is not the name of a header; write one such as X-Team", h.Name)
	}
	if strings.ContainsFunc(h.Value, func(c rune) bool { return c < ' ' && c != '\t' || c == 0x7f }) {
		return fmt.Errorf("the value of header %s has a control character; remove it", h.Name)
	}
	switch h.Mismatch {
	case types.MismatchDeny, types.MismatchLog:
	case types.MismatchAdd, types.MismatchDelete, types.MismatchReplace:
		if slices.Contains(framing, strings.ToLower(h.Name)) {
			return fmt.Errorf("a rule cannot change the header %s; remove mismatch, or use LOG", h.Name)
		}
	default:
		return fmt.Errorf("mismatch %q is not known; give LOG, ADD, DELETE or REPLACE, or leave it out to deny", h.Mismatch)
	}
	return nil
}
