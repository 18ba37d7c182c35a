package whytext

import (
	"cmp"
	"fmt"
	"strings"
)

// MayEndAtGateway is the line of weir why for a destination that the gateway could have.
const MayEndAtGateway = "if the gateway itself has this address, it sees the pod's own, and its host policy decides; weir why --live asks it"

// GatewayDrops is the doubt about a connection whose egress gateway has a problem.
const GatewayDrops = "the network policies allow it, but the egress gateway does not carry it; see weir egress list"

// Answer is the explanation of one connection. Whoever knows more changes its fields, and String comes last.
type Answer struct {
	Question, Verdict string
	Notes             []string // what the addresses stand for
	Egress, Ingress   End
	Gateway           string // continues "it", as in "leaves by n2"; empty: no egress gateway
	MayEndAtGateway   bool
	Remarks           []string
	OfCluster         bool  // it joins the answers of several agents, so there is no "this node"
	Style             Style // in which the decisions are worded
}

// Judgement is what a node says about one direction; see DirectionOutline of the REST API.
type Judgement struct {
	Name     string
	Decision string // empty: not judged
	Reason   string // why it is not judged; empty: the end is no pod
	Details  []string
	Audited  bool
}

// End is the paragraph about one direction.
type End struct {
	Judgement
	IsOutside   bool // it is outside the cluster
	Denies      bool
	Changes     []Change
	OtherDenies bool   // the other end's own node says so
	Origin      string // a line about the other cluster that has judged; may be empty
}

// Change would reverse the verdict of an end.
type Change struct {
	Text  string
	Alone bool // it would reverse that of the connection too
}

// String prints the text, and says if the other end would still deny.
func (c Change) String() string {
	if c.Alone {
		return c.Text
	}
	return c.Text + " (but the other end would still deny)"
}

// String prints the answer for people.
func (a Answer) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s\n", a.Question, a.Verdict)
	writeLines(&b, "  ", a.Notes...)
	a.writeEnd(&b, "egress", a.Egress)
	a.writeEnd(&b, "ingress", a.Ingress)

	if a.Gateway != "" {
		writeLines(&b, "  ", "it "+a.Gateway)
	}
	if a.MayEndAtGateway {
		writeLines(&b, "  ", MayEndAtGateway)
	}
	writeLines(&b, "  ", a.Remarks...)
	return b.String()
}

func (a Answer) writeEnd(b *strings.Builder, direction string, e End) {
	if e.Decision == "" {
		fmt.Fprintf(b, "  %s of %s: %s\n", direction, e.Name, a.withoutDecision(e))
		return
	}

	fmt.Fprintf(b, "  %s of %s: %s\n", direction, e.Name, e.Decision)
	writeLines(b, "    ", e.Details...)

	for _, c := range e.Changes {
		c.Alone = c.Alone && !e.OtherDenies
		switch {
		case e.Denies && e.OtherDenies && a.Style.Wording == JSON:
			fmt.Fprintf(b, "    would be allowed %s (but the other end denies too)\n", c.Text)
		case e.Denies:
			fmt.Fprintf(b, "    would be allowed %s\n", c)
		case !e.OtherDenies:
			fmt.Fprintf(b, "    would be denied %s\n", c)
		}
	}

	if e.Origin != "" {
		writeLines(b, "    ", e.Origin)
	}
}

// withoutDecision says why an end has no verdict. Only offline is it certain that nobody else has one.
func (a Answer) withoutDecision(e End) string {
	reason := e.Reason
	if reason == "" && a.OfCluster {
		reason = e.Name + " is not a pod"
	}

	switch {
	case a.Style.Wording == JSON:
		return "not judged, " + cmp.Or(reason, e.Name+" is not a pod of this node")
	case reason != "":
		return "not checked, " + reason
	case !a.Style.Offline:
		return "not checked, because it is not a pod of this node"
	case e.IsOutside:
		return "no policy applies, because it is outside the cluster"
	}
	return "no policy applies, because it is not a pod"
}

func writeLines(b *strings.Builder, indent string, lines ...string) {
	for _, line := range lines {
		b.WriteString(indent + line + "\n")
	}
}
