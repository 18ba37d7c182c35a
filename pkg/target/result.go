package target

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/explain"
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
}

// Judged reports whether a policy is asked at one of the ends. If not, the connection is allowed.
func (a Answer) Judged() bool { return a.Explanation.Egress != nil || a.Explanation.Ingress != nil }

// deciders is equal for answers that have the same verdict for the same reasons.
func (a Answer) deciders() string {
	side := func(j *explain.Judgement, p explain.Peer) string {
		if j == nil {
			return p.Reason
		}
		if j.Proxy != nil {
			return fmt.Sprint(j.Verdict, j.Proxy.Rules, p.Audit)
		}
		return fmt.Sprint(j.Verdict, j.Rule.Ref.Key(), p.Audit)
	}
	e := a.Explanation
	return side(e.Egress, e.From) + "\x00" + side(e.Ingress, e.To)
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

// Verdict returns "allow" or "deny" if all answers agree, and otherwise Mixed.
func (r Result) Verdict() string {
	first := r.Answers[0].Explanation.Verdict
	if slices.ContainsFunc(r.Answers, func(a Answer) bool { return a.Explanation.Verdict != first }) {
		return Mixed
	}
	return first.String()
}

// Part is a set of connections that the same rules decide.
type Part struct {
	Answer               // for the first connection
	Connections []string // each with its family if the other family is in another part
}

// Parts groups the answers, in the order of their first connections.
func (r Result) Parts() []Part {
	var parts []Part
	partOf := make([]int, len(r.Answers))
	byDeciders, first, differs := map[string]int{}, map[string]int{}, map[string]bool{}
	for i, a := range r.Answers {
		key := a.deciders()
		if _, ok := byDeciders[key]; !ok {
			byDeciders[key] = len(parts)
			parts = append(parts, Part{Answer: a})
		}
		partOf[i] = byDeciders[key]
		if j, ok := first[a.Connection]; !ok {
			first[a.Connection] = i
		} else if partOf[j] != partOf[i] {
			differs[a.Connection] = true
		}
	}
	for i, a := range r.Answers {
		p := &parts[partOf[i]]
		if differs[a.Connection] {
			p.Connections = append(p.Connections, a.Connection+" ("+a.Family+")")
		} else if first[a.Connection] == i {
			p.Connections = append(p.Connections, a.Connection)
		}
	}
	return parts
}

// maxListed is the number of connections of a part that String lists.
const maxListed = 10

// String prints the result for people. For many ends it prints the verdict of the whole,
// the connections of each part, and then the explanation of one connection of each part.
func (r Result) String() string {
	var b strings.Builder
	if !r.Many() {
		for _, a := range r.Answers {
			if text := a.Explanation.String(); text != b.String() {
				b.WriteString(text)
			}
		}
		return b.String()
	}
	fmt.Fprintf(&b, "%s -> %s: %s\n", r.From, r.To, r.Verdict())
	parts := r.Parts()
	for _, p := range parts {
		for _, c := range p.Connections[:min(len(p.Connections), maxListed)] {
			fmt.Fprintf(&b, "  %-5s  %s\n", p.Explanation.Verdict, c)
		}
		if more := len(p.Connections) - maxListed; more > 0 {
			fmt.Fprintf(&b, "  %-5s  and %d more, which -o json lists\n", p.Explanation.Verdict, more)
		}
	}
	for _, n := range r.Notes {
		fmt.Fprintf(&b, "  note: %s\n", n)
	}
	for _, p := range parts {
		b.WriteString("\n")
		text := p.Explanation.String()
		if len(p.Connections) > 1 || !strings.HasPrefix(text, p.Connections[0]) {
			b.WriteString("for example ")
		}
		b.WriteString(text)
	}
	return b.String()
}
