package simulate

import (
	"cmp"
	"strings"

	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// inWords returns a clause as people read it.
func (c ownedClause) inWords() rulediff.Clause {
	out := rulediff.Clause{
		Policy:    c.of.Resource.ID(),
		Place:     c.of.Resource.Placed(),
		Subject:   subjectInWords(c.of),
		Effect:    rulediff.Isolation,
		Direction: c.direction.String(),
	}
	if c.peer != "" {
		out.Effect = c.verdict.String()
		out.Peer, out.Port = c.peerInWords(), c.portInWords()
	}

	// "world" would hide that a CIDR covers only one address family.
	if cidr := c.who.CIDR; cidr != nil && cidr.Prefix.Bits() == 0 {
		out.Peer = withExceptions(cidr.Prefix.String(), target.Region{Prefix: cidr.Prefix, Except: cidr.Except})
	}
	return out
}

// matchedBy says that a pod or a namespace has gained the labels which a clause selects, or has lost them.
func (c ownedClause) matchedBy(name string, gained bool) string {
	if gained {
		return name + " now has the labels for this rule: " + c.String()
	}
	return name + " no longer has the labels for this rule: " + c.String()
}

// subjectInWords leaves out the namespace that the name of the policy has already.
func subjectInWords(p *types.Policy) string {
	var own []labels.Requirement
	for r := range p.Subject.All() {
		isImplied := r.Key == labels.KeyPodNamespace && p.Resource.Namespace != ""
		if !isImplied && r.Source != labels.SourceReserved {
			own = append(own, r)
		}
	}

	noun := "pods"
	if p.Nodes {
		noun = "nodes"
	}
	text := inWords(labels.NewSelector(own...))
	if text == "all pods" || text == inWords(labels.NewSelector()) {
		return "all " + noun
	}
	return noun + " with " + text
}

func (c ownedClause) peerInWords() string {
	peer := cmp.Or(string(c.who.Name), c.who.Entity)
	if c.who.CIDR != nil {
		return regionName(target.Region{Prefix: c.who.CIDR.Prefix, Except: c.who.CIDR.Except})
	}
	if peer == "" && c.who.Labels != nil {
		return inWords(*c.who.Labels) + otherClusters(c.of.Subject, *c.who.Labels)
	}
	return peer
}

func (c ownedClause) portInWords() string {
	port := "all ports"
	if c.port != (types.Port{}) {
		port = c.port.String()
	}
	return strings.TrimSpace(port + " " + c.request)
}
