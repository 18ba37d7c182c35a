package calico

import (
	"fmt"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
)

// Limits of a selector's text.
const (
	MaxDepth  = 32 // levels of brackets
	MaxLength = 16 << 10
)

// Subject says whose labels a selector is about.
type Subject uint8

// The subjects.
const (
	OfEndpoints Subject = iota
	OfNamespaces
	OfAccounts
)

// Parse reads a selector. An empty text selects everything.
//
//	selector   = and { "||" and }
//	and        = operand { "&&" operand }
//	operand    = { "!" } ( "(" selector ")" | "all()" | "global()" | "has(" key ")" | key comparison )
//	comparison = ( "==" | "!=" | "contains" | "starts with" | "ends with" ) text | [ "not" ] "in" "{" texts "}"
func Parse(text string, of Subject) (Selector, error) {
	if len(text) > MaxLength {
		return Selector{}, fmt.Errorf("has %d characters, but at most %d are allowed; split the rule", len(text), MaxLength)
	}

	p := &parser{text: text, subject: of}
	p.skipSpace()
	if p.rest() == "" {
		return Selector{}, nil
	}

	s := p.alternatives(0)
	if p.rest() != "" {
		p.expected("&& or ||")
	}
	if p.err != nil {
		return Selector{}, p.err
	}
	return s, nil
}

// parser keeps its first error, and takes nothing more after it.
type parser struct {
	text    string
	at      int
	subject Subject
	err     error
}

func (p *parser) rest() string { return p.text[p.at:] }

func (p *parser) skipSpace() { p.at = len(p.text) - len(strings.TrimLeft(p.rest(), " \t\r\n")) }

func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf(format, args...)
	}
	p.at = len(p.text)
}

func (p *parser) expected(what string) {
	found := "the end"
	if p.rest() != "" {
		found = fmt.Sprintf("%.20q", p.rest())
	}
	p.fail("has %s at position %d; write %s there", found, p.at+1, what)
}

// take consumes a token if it comes next.
func (p *parser) take(token string) bool {
	p.skipSpace()
	if !strings.HasPrefix(p.rest(), token) {
		return false
	}
	p.at += len(token)
	return true
}

func (p *parser) need(token string) {
	if !p.take(token) {
		p.expected(token)
	}
}

func (p *parser) alternatives(depth int) Selector {
	s := Selector{kind: anyOf, operands: []Selector{p.conjunction(depth)}}
	for p.take("||") {
		s.operands = append(s.operands, p.conjunction(depth))
	}
	return s
}

func (p *parser) conjunction(depth int) Selector {
	s := And(p.operand(depth))
	for p.take("&&") {
		s.operands = append(s.operands, p.operand(depth))
	}
	return s
}

func (p *parser) operand(depth int) Selector {
	negated := false
	for p.take("!") {
		negated = !negated
	}

	s := p.plainOperand(depth)
	if negated {
		return s.Not()
	}
	return s
}

func (p *parser) plainOperand(depth int) (s Selector) {
	switch {
	case p.take("("):
		if depth == MaxDepth {
			p.fail("has more than %d levels of brackets; simplify it", MaxDepth)
			return s
		}
		s = p.alternatives(depth + 1)
	case p.take("has("):
		s = compare(p.key(), labels.Exists)
	case p.take("all("):
		if p.subject == OfNamespaces {
			s = compare(keyNamespace, labels.Exists)
		}
	case p.take("global("):
		if p.subject != OfNamespaces {
			p.fail("has global(), which only a namespaceSelector may have; move it there")
		}
		s = compare(keyNamespace, labels.DoesNotExist)
	default:
		return p.comparison(p.key())
	}

	p.need(")")
	return s
}

func (p *parser) comparison(key string) Selector {
	switch {
	case p.take("=="):
		return compare(key, labels.In, p.quoted())
	case p.take("!="):
		return compare(key, labels.NotIn, p.quoted())
	case p.take("contains"):
		return compare(key, labels.Contains, p.quoted())
	case p.take("starts"):
		p.need("with")
		return compare(key, labels.StartsWith, p.quoted())
	case p.take("ends"):
		p.need("with")
		return compare(key, labels.EndsWith, p.quoted())
	case p.take("not"):
		p.need("in")
		return compare(key, labels.NotIn, p.list()...)
	case p.take("in"):
		return compare(key, labels.In, p.list()...)
	}

	p.expected("==, !=, in, not in, contains, starts with or ends with")
	return Selector{}
}

// key returns a key with the prefix of the subject.
func (p *parser) key() string {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_./-"
	p.skipSpace()
	key := p.rest()[:len(p.rest())-len(strings.TrimLeft(p.rest(), allowed))]
	if key == "" {
		p.expected("the key of a label")
	}

	p.at += len(key)
	return [...]string{OfNamespaces: namespacePrefix, OfAccounts: accountPrefix}[p.subject] + key
}

// quoted reads a text, which has no escapes.
func (p *parser) quoted() string {
	for _, quote := range []string{"'", `"`} {
		if p.take(quote) {
			text, _, _ := strings.Cut(p.rest(), quote)
			p.at += len(text)
			p.need(quote)
			return text
		}
	}

	p.expected("a value in quotes")
	return ""
}

// list allows a comma after the last value.
func (p *parser) list() (values []string) {
	p.need("{")
	for p.err == nil && !p.take("}") {
		values = append(values, p.quoted())
		if !p.take(",") {
			p.need("}")
			break
		}
	}
	return values
}
