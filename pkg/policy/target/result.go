package target

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/whytext"
	"github.com/weirnet/weir/pkg/types"
)

// Notes are sentences that a reader needs to understand an answer.
type Notes []string

func (n *Notes) add(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(*n, text) {
		*n = append(*n, text)
	}
}

// Answer is the verdict on one connection, in one family.
type Answer struct {
	Family      string
	Connection  string // for people: "10.0.0.0/8 except 10.1.0.0/16 -> shop/api 80/TCP"
	From, To    End
	Explanation explain.Explanation
	Encryption  types.PathState // of the path; only an agent knows it
	Gateway     egress.Path     // of an allowed connection; zero: none
	Via         string          // the frontend that leads to the destination, as "ADDRESS:PORT on NODE"; empty: none
	Way         string          // for people: what the policies see on that way
	Doubt       string          // why the verdict is unknown unless an end denies; empty: it is known
	TooLarge    string          // a policy that denies, and is in force without its CIDRs and DNS names
}

// Judged reports whether a policy is asked at one of the ends.
func (a Answer) Judged() bool { return a.Explanation.Egress != nil || a.Explanation.Ingress != nil }

// partial reports whether another node judges one of the ends, and its verdict was not predicted.
func (a Answer) partial() bool {
	return a.From.JudgedOn != a.From.Predicted || a.To.JudgedOn != a.To.Predicted
}

// Verdict returns "allow" or "deny", or "unknown" if the connection depends on another node's verdict or has a Doubt.
func (a Answer) Verdict() string {
	verdict := a.Explanation.Verdict.String()
	if verdict == whytext.Allow && (a.partial() || a.Doubt != "") {
		return whytext.Unknown
	}
	return verdict
}

// Text prints the explanation with that verdict.
func (a Answer) Text() string { return a.Outline(whytext.Style{}).String() }

// Outline words the explanation, with what is known about the way between the ends.
func (a Answer) Outline(style whytext.Style) whytext.Answer {
	out := a.Explanation.Outline(style)
	out.Verdict = a.Verdict()
	out.Egress.IsOutside = a.From.Labels.HasWorld()
	out.Ingress.IsOutside = a.To.Labels.HasWorld()
	if a.Gateway.Policy != "" {
		out.Gateway = a.Gateway.WithPolicy()
	}
	for _, line := range []string{a.Way, a.Doubt, a.Encryption.Explanation()} {
		if line == whytext.MayEndAtGateway {
			out.MayEndAtGateway = true
		} else if line != "" {
			out.Remarks = append(out.Remarks, line)
		}
	}
	if condition := a.resolverCondition(); condition != "" {
		out.Notes = append(out.Notes, condition)
	}
	if a.TooLarge != "" {
		out.Notes = append(out.Notes, a.TooLarge+" is too large, so none of its CIDRs and DNS names is allowed, and a deny of CIDRs denies all; see weir status")
	}
	return out
}

// deciders is equal for answers that have the same verdict for the same reasons.
func (a Answer) deciders() string {
	side := func(j *explain.Judgement, p explain.Peer) string {
		if j == nil {
			return p.Reason
		}
		if j.Proxy != nil {
			return fmt.Sprint(j.Verdict, j.Proxy.Rules, p.Audit, p.Predicted != "")
		}
		return fmt.Sprint(j.Verdict, j.Rule.Ref.Key(), p.Audit, p.Predicted != "")
	}
	e := a.Explanation
	return side(e.Egress, e.From) + "\x00" + side(e.Ingress, e.To) + a.Verdict() + a.Encryption.String() + a.Gateway.WithPolicy() + a.Way + a.Doubt
}

// Result holds the answers to a question.
type Result struct {
	// From and To are the full names of the ends, To with its port. They are empty if the
	// question is about a single connection in each family.
	From, To string
	Answers  []Answer // at least one; IPv4 first
	Notes    Notes
}

// Many reports whether an end of the question stands for many ends.
func (r Result) Many() bool { return r.From != "" }

// Mixed is the verdict of a Result of which some connections are allowed and some denied.
const Mixed = "mixed"

// Verdict returns that of the answers if all agree. Otherwise it is Mixed if one is "deny", and else "unknown".
func (r Result) Verdict() string {
	verdicts := make([]string, len(r.Answers))
	for i, a := range r.Answers {
		verdicts[i] = a.Verdict()
	}
	return whytext.Overall(verdicts)
}

// Part is a set of connections that the same rules decide.
type Part struct {
	Answer               // for the first connection
	Connections []string // each with its family if the other family is in another part
}

// Parts groups the answers, in the order of their first connections.
func (r Result) Parts() []Part {
	connections := make([]whytext.Connection, len(r.Answers))
	for i, a := range r.Answers {
		connections[i] = whytext.Connection{Name: a.Connection, Family: a.Family, Deciders: a.deciders()}
	}
	var parts []Part
	for _, p := range whytext.Group(connections) {
		parts = append(parts, Part{r.Answers[p.First], p.Names})
	}
	return parts
}

// String prints the result for people. For many ends it prints the verdict of the whole,
// the connections of each part, and then the explanation of one connection of each part.
func (r Result) String() string {
	if r.Many() {
		return r.summary(whytext.Style{})
	}

	var b strings.Builder
	for _, a := range r.Answers {
		if text := a.Text(); text != b.String() {
			b.WriteString(text)
		}
	}
	return b.String()
}

// summary prints a result about many ends.
func (r Result) summary(style whytext.Style) string {
	var parts []whytext.Explained
	for _, p := range r.Parts() {
		parts = append(parts, p.Outline(style).For(p.Connections))
	}
	return whytext.Summary(r.From+" -> "+r.To, r.Verdict(), parts, r.Notes)
}
