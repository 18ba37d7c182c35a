package bothends

import (
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
)

// Outline returns that of an explanation. If the agent has sent none, it is read from the text.
func Outline(e *gen.Explanation) gen.Outline {
	if e.Outline != nil {
		return *e.Outline
	}

	head, body, _ := strings.Cut(e.Text, "\n")
	out := gen.Outline{Question: strings.TrimSuffix(head, ": "+string(e.Verdict))}
	if len(e.Parts) > 0 {
		return out
	}

	var direction *gen.DirectionOutline // the last one that has begun
	for line := range strings.Lines(body) {
		line = strings.TrimPrefix(strings.TrimSuffix(line, "\n"), "  ")
		detail, isDetail := strings.CutPrefix(line, "  ")

		switch {
		case strings.HasPrefix(line, "egress of "):
			out.Egress = readHeading(line)
			direction = &out.Egress
		case strings.HasPrefix(line, "ingress of "):
			out.Ingress = readHeading(line)
			direction = &out.Ingress
		case direction == nil:
			out.Notes = append(out.Notes, line)
		case isDetail:
			addDetail(direction, detail)
		case strings.HasPrefix(line, "it leaves by "), strings.HasPrefix(line, "it is dropped, because "): // see e.Gateway
		case strings.HasPrefix(line, "if the gateway itself has this address"):
			out.MayEndAtGateway = true
		default:
			out.Remarks = append(out.Remarks, line)
		}
	}
	return out
}

// readHeading reads "DIRECTION of NAME: DECISION".
func readHeading(line string) gen.DirectionOutline {
	_, rest, _ := strings.Cut(line, " of ")
	name, decision, _ := strings.Cut(rest, ": ")

	reason, unjudged := strings.CutPrefix(decision, "not judged, ")
	switch {
	case !unjudged:
		return gen.DirectionOutline{Name: name, Decision: decision}
	case reason == name+" is not a pod of this node":
		return gen.DirectionOutline{Name: name}
	}
	return gen.DirectionOutline{Name: name, Reason: reason}
}

func addDetail(d *gen.DirectionOutline, line string) {
	if strings.HasPrefix(line, "would be ") { // all releases have the changes as fields too
		return
	}

	d.Details = append(d.Details, line)
	if strings.HasSuffix(line, " is in audit mode") {
		d.Audited = true
	}
}
