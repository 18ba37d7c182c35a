package rulediff

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// The verbs of a Change.
const (
	Adds     = "adds"
	Removes  = "removes"
	Selects  = "selects" // other pods than before
	Reorders = "reorders"
	Edits    = "edits" // something without known peers, such as a text
)

// Isolation is the Effect by which a policy denies what no rule allows.
const Isolation = "isolation"

// Change is what a policy gains or loses: the same effect for each of Peers, on each of Ports.
type Change struct {
	Place     string   `json:"place"`             // a policy or a field, with its file
	Subject   string   `json:"subject,omitempty"` // empty outside a policy
	Verb      string   `json:"change"`
	Effect    string   `json:"effect,omitempty"` // a verdict, or Isolation
	Direction string   `json:"direction,omitempty"`
	Peers     []string `json:"peers,omitempty"`
	Ports     []string `json:"ports,omitempty"`

	FormerSubject string   `json:"formerSubject,omitempty"` // of Selects
	Lines         []string `json:"lines,omitempty"`         // of Edits: as in a unified diff, or sentences
	Only          string   `json:"only,omitempty"`          // the environment or values, unless the chosen ones have the change

	Policy string `json:"-"` // equal on both sides, unlike Place
	Field  string `json:"-"` // the keys above a rule that lies outside a policy, as in ".values.extraIngress"

	unchanged map[string]bool // the items of lists that the other side has too
}

// Clause is a rule for one peer and one port, or an isolation. Its fields are those of Change.
type Clause struct {
	Policy                string
	Place, Subject, Field string
	Effect, Direction     string
	Peer, Port            string
}

// Join makes few changes of the clauses that only one side has. Those of one policy stay together.
func Join(removed, added []Clause) (changes []Change) {
	var order []string
	sides := map[string]*[2][]Clause{}
	for i, clauses := range slices.Backward([][]Clause{removed, added}) {
		for _, c := range clauses {
			if sides[c.Policy] == nil {
				sides[c.Policy] = new([2][]Clause)
				order = append(order, c.Policy)
			}
			sides[c.Policy][i] = append(sides[c.Policy][i], c)
		}
	}

	for _, policy := range order {
		joined := joinPolicy(sides[policy][0], sides[policy][1])
		noteUnchangedItems(joined)
		changes = append(changes, joined...)
	}
	return changes
}

// joinPolicy does not repeat the rules that a policy keeps while it changes their subject or their order.
func joinPolicy(removed, added []Clause) []Change {
	if len(removed) == 0 || len(added) == 0 {
		return slices.Concat(joinPeers(Adds, added), joinPeers(Removes, removed))
	}

	former, first := removed[0], added[0]
	kept := Change{Policy: first.Policy, Place: first.Place, Subject: first.Subject, Field: first.Field, Verb: Reorders}
	if former.Subject != first.Subject && haveOneSubject(removed) && haveOneSubject(added) {
		kept.Verb, kept.FormerSubject = Selects, former.Subject
	}

	removed = slices.Clone(removed)
	for i := range removed {
		removed[i].Place = first.Place
		if kept.Verb == Selects {
			removed[i].Subject = first.Subject
		}
	}

	onlyAdded, onlyRemoved := without(added, removed), without(removed, added)
	if kept.Verb == Selects {
		// It is the former pods that lose these. The new ones never had them, or have them by another policy too.
		for i := range onlyRemoved {
			onlyRemoved[i].Subject = former.Subject
		}
		return slices.Concat(joinPeers(Removes, onlyRemoved), joinPeers(Adds, onlyAdded), []Change{kept})
	}

	changes := slices.Concat(joinPeers(Adds, onlyAdded), joinPeers(Removes, onlyRemoved))
	if len(onlyAdded) < len(added) {
		changes = append(changes, kept)
	}
	return changes
}

func haveOneSubject(clauses []Clause) bool {
	return !slices.ContainsFunc(clauses, func(c Clause) bool { return c.Subject != clauses[0].Subject })
}

func without(clauses, others []Clause) []Clause {
	known := make(map[Clause]bool, len(others))
	for _, c := range others {
		known[c] = true
	}
	return slices.DeleteFunc(slices.Clone(clauses), func(c Clause) bool { return known[c] })
}

// joinPeers collects the ports of each peer, and then the peers that have the same ports.
func joinPeers(verb string, clauses []Clause) (changes []Change) {
	var peers []Clause
	seen := map[Clause]bool{}
	ports := map[Clause][]string{}
	for _, c := range clauses {
		peer := c
		peer.Port = ""
		if ports[peer] == nil {
			peers = append(peers, peer)
		}
		if !seen[c] {
			seen[c] = true
			ports[peer] = append(ports[peer], c.Port)
		}
	}

	positions := map[Clause]int{}
	for _, c := range peers {
		key := c
		key.Peer, key.Port = "", strings.Join(ports[c], "\n")
		at, ok := positions[key]
		if !ok {
			at = len(changes)
			positions[key] = at
			changes = append(changes, Change{
				Policy:    c.Policy,
				Place:     c.Place,
				Subject:   c.Subject,
				Field:     c.Field,
				Verb:      verb,
				Effect:    c.Effect,
				Direction: c.Direction,
			})
		}

		if c.Peer != "" {
			changes[at].Peers = append(changes[at].Peers, c.Peer)
		}
		if key.Port != "" {
			changes[at].Ports = ports[c]
		}
	}
	return changes
}

// Heading names what a change belongs to.
func (c Change) Heading() string {
	heading := c.Place
	if c.Subject != "" {
		heading += ", for " + c.Subject
	}
	if c.Only != "" {
		heading += " (" + c.Only + ")"
	}
	return heading + ":"
}

// Words returns the lines that stand below the heading. They have at most so many peers and ports.
func (c Change) Words(most int) []string {
	switch c.Verb {
	case Edits:
		return c.Lines
	case Selects:
		return []string{"selects these instead of " + c.FormerSubject}
	case Reorders:
		return []string{"changes the order or priority of rules"}
	}

	text := c.Verb + " " + cmp.Or(c.Effect, "peer")
	if c.Direction != "" {
		text += " of " + c.Direction
	}
	if len(c.Peers) > 0 {
		text += map[string]string{"ingress": " from", "egress": " to"}[c.Direction] + " " + firstOf(c.shortPeers(), most, " or ")
	}
	if len(c.Ports) > 0 {
		text += " on " + firstOf(c.Ports, most, ", ")
	}
	return []string{text}
}

func firstOf(items []string, most int, separator string) string {
	if len(items) > most {
		return fmt.Sprintf("%s%s%d more", strings.Join(items[:most], separator), separator, len(items)-most)
	}
	return strings.Join(items, separator)
}
