package clauses

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Clause is the smallest statement of a policy.
type Clause struct {
	Policy    *types.Policy
	Direction types.Direction
	Rule      *types.Rule // nil: the clause isolates the subject, and has no further field

	Peer    *types.Peer // nil: anybody
	Port    *types.Port // nil: all
	Request string      // one element of Rule.L7; empty: all
}

// Of returns the clauses of some policies.
func Of(policies ...*types.Policy) (all []Clause) {
	for _, p := range policies {
		if p.IsolatesIngress {
			all = append(all, Clause{Policy: p, Direction: types.Ingress})
		}
		if p.IsolatesEgress {
			all = append(all, Clause{Policy: p, Direction: types.Egress})
		}
		for i := range p.Rules {
			all = append(all, ofRule(p, &p.Rules[i])...)
		}
	}
	return all
}

func ofRule(p *types.Policy, r *types.Rule) (all []Clause) {
	requests := []string{""}
	if r.L7 != nil {
		requests = r.L7.Requests()
	}

	for _, peer := range each(r.Peers) {
		for _, port := range each(r.Ports) {
			for _, request := range requests {
				all = append(all, Clause{Policy: p, Direction: r.Direction, Rule: r, Peer: peer, Port: port, Request: request})
			}
		}
	}
	return all
}

// each returns one nil for a nil list, which in a rule stands for everything.
func each[T any](list []T) (pointers []*T) {
	if list == nil {
		return []*T{nil}
	}
	for i := range list {
		pointers = append(pointers, &list[i])
	}
	return pointers
}

// Allows reports whether the clause belongs to an allowing rule.
func (c Clause) Allows() bool { return c.Rule != nil && c.Rule.Verdict == types.Allow }

// HasPort reports whether the clause applies to a port.
func (c Clause) HasPort(p types.Port) bool { return coversPort(c.Port, &p) }

// effect is what two clauses must have in common before their selectors are worth comparing.
type effect struct {
	direction types.Direction
	nodes     bool
	isolates  bool
	verdict   types.Verdict
	tier      types.Tier
	priority  uint16
}

func (c Clause) effect() effect {
	e := effect{direction: c.Direction, nodes: c.Policy.Nodes, isolates: c.Rule == nil}
	if c.Rule != nil {
		e.verdict = c.Rule.Verdict
		e.tier, e.priority = c.Rule.Tier, c.Rule.Priority
	}
	return e
}

// key is equal for clauses that say the same in the same words, in whichever policy they stand.
type key struct {
	effect
	subject, peer, request string
	port                   types.Port
	parser                 types.Parser
}

func (c Clause) key() key {
	k := key{effect: c.effect(), subject: c.Policy.Subject.Key(), request: c.Request, parser: c.parser()}
	if c.Port != nil {
		k.port = *c.Port
	}

	switch p := c.Peer; {
	case p == nil:
	case p.Labels != nil:
		k.peer = "labels " + p.Labels.Key()
	case p.CIDR != nil:
		k.peer = fmt.Sprint(*p.CIDR)
	}
	return k
}

func (c Clause) parser() types.Parser {
	if c.Rule == nil || c.Rule.L7 == nil {
		return types.ParserNone
	}
	return c.Rule.L7.Parser
}

// Without returns the clauses that are not among the others word for word.
func Without(all, others []Clause) []Clause {
	known := make(map[key]bool, len(others))
	for _, c := range others {
		known[c.key()] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(c Clause) bool { return known[c.key()] })
}

// String describes the clause for people, without its policy.
func (c Clause) String() string {
	if c.Rule == nil {
		return fmt.Sprintf("the isolation of the %s of %s", c.Direction, Describe(c.Policy.Subject))
	}
	return ends(c.Direction, Describe(c.Policy.Subject), describePeer(c.Peer)) + " on " + c.portAndRequest()
}

// ends names the client first.
func ends(direction types.Direction, subject, peer string) string {
	if direction == types.Ingress {
		return peer + " -> " + subject
	}
	return subject + " -> " + peer
}

func (c Clause) portAndRequest() string {
	if c.Port == nil {
		return "all ports"
	}
	return strings.TrimSpace(c.Port.String() + " " + c.Request)
}

func describePeer(p *types.Peer) string {
	switch {
	case p == nil || p.Entity != "":
		return "anybody"
	case p.Name != "":
		return string(p.Name)
	case p.Labels != nil:
		return Describe(*p.Labels)
	case len(p.CIDR.Except) > 0:
		return fmt.Sprint(p.CIDR.Prefix, " except ", p.CIDR.Except)
	}
	return p.CIDR.Prefix.String()
}

// Describe returns a short name for what a selector matches, such as shop/app=web.
func Describe(s labels.Selector) string {
	var parts []string
	for r := range s.All() {
		switch {
		case r.Source == labels.SourceReserved && r.Operator == labels.Exists:
			return r.Key
		case r.Key == labels.KeyCluster:
		case isNamespace(r) && (r.Operator == labels.Exists || isEquality(r)):
		case isEquality(r):
			parts = append(parts, r.Key+"="+r.Values[0])
		default:
			parts = append(parts, r.Text(r.Key))
		}
	}

	namespace := Namespace(s)
	if namespace == "" {
		namespace = "*"
	}
	if parts == nil {
		return namespace + "/*"
	}
	return namespace + "/" + strings.Join(parts, ",")
}

// Namespace returns the only namespace whose pods a selector can match, or "".
func Namespace(s labels.Selector) string {
	for r := range s.All() {
		if isNamespace(r) && isEquality(r) {
			return r.Values[0]
		}
	}
	return ""
}

// isNamespace knows both labels that hold the name of a pod's namespace.
func isNamespace(r labels.Requirement) bool {
	return r.Key == labels.KeyPodNamespace || r.Key == labels.KeyNamespaceName
}

func isEquality(r labels.Requirement) bool { return r.Operator == labels.In && len(r.Values) == 1 }
