package bothends

import (
	"fmt"
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
	gateway "github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

type direction string

const (
	egress  direction = "egress"
	ingress direction = "ingress"
)

// end returns the end whose policy judges the direction. Its JudgedOn is set until that node has answered.
func (d direction) end(e *connection) *gen.Peer {
	if d == egress {
		return &e.From
	}
	return &e.To
}

func (d direction) judgement(e *connection) *gen.DirectionVerdict {
	if d == egress {
		return e.Egress
	}
	return e.Ingress
}

func (d direction) paragraph(e *connection) *whytext.End {
	if d == egress {
		return &e.answer.Egress
	}
	return &e.answer.Ingress
}

func (d direction) notJudged(e *connection, reason string) {
	*d.paragraph(e) = whytext.End{Judgement: whytext.Judgement{Name: d.end(e).Name, Reason: reason}}
}

// leaveOpen says why the end's node has given no verdict.
func (d direction) leaveOpen(e *connection, err error) {
	d.notJudged(e, fmt.Sprintf("no verdict from the node %s: %v", d.end(e).JudgedOn, err))
}

// adopt copies the direction from the answer of the end's own node.
func (d direction) adopt(e, theirs *connection) error {
	end, found := d.end(e), d.end(theirs)
	isNode := identity.NumericIdentity(found.Identity) == identity.ReservedHost
	switch {
	case isNode && d.judgement(theirs) == nil:
		d.notJudged(e, "no host policy is enforced on the node "+end.JudgedOn)
		end.JudgedOn = ""
		return nil
	case d.judgement(theirs) == nil:
		return fmt.Errorf("it has no endpoint with the address %s; see weir check unmanaged", end.Address)
	case !isNode && strings.Contains(end.Name, "/") && mesh.LocalName(end.Name) != found.Name:
		return fmt.Errorf("the address %s belongs to %s there; ask again in a moment", end.Address, found.Name)
	case d == egress:
		e.Egress = theirs.Egress
	default:
		e.Ingress = theirs.Ingress
	}

	paragraph := d.paragraph(e)
	*paragraph = *d.paragraph(theirs)
	if peer := mesh.PeerOf(end.JudgedOn); peer != "" {
		paragraph.Name = end.Name
		paragraph.Origin = fmt.Sprintf("judged by the cluster %s, where the connection is %s -> %s", peer, theirs.From.Name, theirs.To.Name)
	}

	end.JudgedOn = ""
	end.Endpoint = found.Endpoint
	if theirs.Egress == nil || theirs.Ingress == nil {
		reviseChanges(e)
	}
	return nil
}

// conclude sets the verdict from those of the directions, and prints the text.
func conclude(e *connection, wording whytext.Wording) {
	e.PredictedEgress, e.PredictedIngress = nil, nil // each node was asked
	switch {
	case denies(e.Egress) || denies(e.Ingress):
		e.Verdict = gen.VerdictDeny
	case e.From.JudgedOn != "" || e.To.JudgedOn != "" || e.Doubt != "":
		e.Verdict = whytext.Unknown
	default:
		e.Verdict = gen.VerdictAllow
	}

	e.answer.Style.Wording = wording
	e.answer.Verdict = string(e.Verdict)
	if e.Gateway.Policy != "" {
		e.answer.Gateway = gateway.Path(e.Gateway).WithPolicy()
	}
	e.Text = e.answer.String()
}

func denies(j *gen.DirectionVerdict) bool { return j != nil && j.Verdict != gen.VerdictAllow }

// reviseChanges corrects the changes that each agent has suggested without knowing that the other end denies.
func reviseChanges(e *connection) {
	for d, other := range map[direction]*gen.DirectionVerdict{egress: e.Ingress, ingress: e.Egress} {
		j := d.judgement(e)
		if j == nil || !denies(other) {
			continue
		}

		d.paragraph(e).OtherDenies = true
		for i := range j.Changes {
			j.Changes[i].Alone = false
		}
		if !denies(j) {
			j.Changes = nil
		}
	}
}

// deciders is equal for connections that have the same reasons in this direction, on whichever node.
func (d direction) deciders(e *connection) string {
	paragraph := d.paragraph(e)
	j := d.judgement(e)
	if j == nil {
		return fmt.Sprintln(paragraph.Decision, paragraph.Reason)
	}

	reasons := fmt.Sprintln(j.Verdict, j.Rule.Text, j.Refusal, paragraph.Audited)
	for _, r := range j.Requests {
		reasons += fmt.Sprintln(r.Rule.Text, r.Text)
	}
	return reasons
}

// regroup turns a whole with one part for each connection into the usual form.
func regroup(whole gen.Explanation, each []*connection) gen.Explanation {
	var connections []whytext.Connection
	for _, e := range each {
		family := target.IPv4
		if strings.Contains(e.From.Address+e.To.Address, ":") {
			family = target.IPv6
		}
		connections = append(connections, whytext.Connection{
			Name:     strings.Join(e.Connections, ""),
			Family:   family,
			Deciders: egress.deciders(e) + ingress.deciders(e) + e.Encryption + fmt.Sprint(e.Gateway) + e.Via + e.Doubt,
		})
	}

	question := whole.Outline.Question
	whole.Outline = nil
	whole.Parts = nil

	var verdicts []string
	var explained []whytext.Explained
	for _, group := range whytext.Group(connections) {
		part := each[group.First]
		part.Connections = group.Names
		whole.Parts = append(whole.Parts, part.Explanation)
		verdicts = append(verdicts, string(part.Verdict))
		explained = append(explained, part.answer.For(group.Names))
	}

	whole.Verdict = gen.Verdict(whytext.Overall(verdicts))
	whole.Text = whytext.Summary(question, string(whole.Verdict), explained, whole.Notes)
	target.FillConsensus(&whole)
	return whole
}
