package k8s

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// widenedName is the name of a widened rule in verdicts.
const widenedName = "widened, because Weir cannot enforce it as written"

// section is a list of rules of a refused policy.
type section struct {
	name  string
	rules []fields // nil for a rule that is no mapping
}

func (s section) direction() types.Direction {
	if strings.HasPrefix(s.name, types.SectionEgress) {
		return types.Egress
	}
	return types.Ingress
}

func (s section) peerWord() string {
	if s.direction() == types.Egress {
		return "to"
	}
	return "from"
}

// has reports whether a rule has members in the list.
func (s section) has(list string) bool {
	return slices.ContainsFunc(s.rules, func(r fields) bool {
		members, _ := r[list].([]any)
		return len(members) > 0
	})
}

// closedRule is a rule of a closed form.
type closedRule struct {
	object        Object // a valid policy with only this rule
	spec, section string // its place in the refused policy
	index         int
	widened       bool
	peers         closedPeers
}

// closedPeers says for whom the peers of a closedRule stand.
type closedPeers int

const (
	asWritten closedPeers = iota
	anybody
	allPods
	otherPods // those that fail one of the selectors
)

func (r closedRule) path() string { return element(r.spec+"."+r.section, r.index) }

// rules returns the closed form of the rule at a place; none: it is left out. restricted says that
// a field outside the rule may limit what it allows.
func (c *closer) rules(spec, frame fields, s section, out closedRule, restricted bool) []closedRule {
	rule := s.rules[out.index]
	valid := func(rule fields) bool {
		o, p := c.try(with(frame, s.name, []any{rule}))
		out.object = o
		return p != nil
	}

	allows := rule["action"] == "Accept" || rule["action"] == "Allow"
	if isCilium(c.kind) || c.kind == KindNetworkPolicy {
		allows = !strings.HasSuffix(s.name, "Deny")
	}
	if rule != nil && (!allows || !restricted) && valid(rule) {
		return []closedRule{out}
	}

	if !allows {
		c.form.widened = append(c.form.widened, out.path())
		out.widened = true
		peers := c.widen(rule, s.peerWord(), valid)
		out.peers = peers
		return []closedRule{out}
	}

	denies := c.restrictions(spec, frame, s, out)
	if len(denies) == 0 {
		c.form.leftOut = append(c.form.leftOut, out.path())
	} else {
		c.form.widened = append(c.form.widened, out.path())
	}
	return denies
}

// widen calls valid with ever wider denies until it accepts one, and returns for whom the peers of
// that one stand. A Pass becomes a deny too: without it, a later rule could accept what the next
// tier denies.
func (c *closer) widen(rule fields, word string, valid func(fields) bool) closedPeers {
	peers := []string{word}
	everything := fields{"action": "Deny", word: []any{fields{"namespaces": fields{}}}}
	if isCilium(c.kind) {
		peers = nil
		everything = fields{word + "Entities": []any{api.EntityAll}}
		for _, list := range []string{"Endpoints", "CIDR", "CIDRSet", "Entities", "Nodes", "Services", "FQDNs", "Groups"} {
			peers = append(peers, word+list)
		}
		rule = withoutConditions(rule, word)
	} else {
		rule = with(omit(rule, "name"), "action", "Deny")
	}

	allPorts := maps.Clone(rule)
	maps.DeleteFunc(allPorts, func(name string, _ any) bool {
		ports := []string{"toPorts", "icmps", "ports", "protocols"}
		return slices.Contains(ports, name) || (!slices.Contains(peers, name) && spell.Near(name, ports) != "")
	})
	allPeers := maps.Clone(everything)
	maps.Copy(allPeers, omit(rule, peers...))

	if len(pick(rule, peers...)) > 0 && (valid(rule) || valid(allPorts)) {
		return asWritten
	}
	if !valid(allPeers) {
		valid(everything)
	}
	return anybody
}

// withoutConditions removes from a deny of cilium.io the unsupported fields that can only narrow it.
func withoutConditions(rule fields, word string) fields {
	out := omit(rule, "authentication", word+"Requires")
	members, _ := rule["toPorts"].([]any)
	members = slices.Clone(members)
	for i, value := range members {
		member, _ := value.(fields)
		if ports, _ := member["ports"].([]any); len(ports) > 0 {
			members[i] = omit(member, append(slices.Collect(maps.Keys(api.PortRule{}.Unsupported())), "rules", "serverNames")...)
			out["toPorts"] = members
		}
	}
	return out
}

// closedForm translates each rule, and gives it its place in the refused policy.
func (t *translator) closedForm(f *ClosedForm) (out []*types.Policy) {
	for _, spec := range f.specs {
		p := spec.policy
		for _, from := range spec.rules {
			t.object = &from.object
			known := len(t.missing)
			for _, r := range t.policies()[0].Rules {
				r.Ref.Section = strings.TrimPrefix(from.spec+"."+from.section, "spec.")
				r.Ref.Index = from.index
				if from.widened {
					r.Ref.Name = widenedName
				}
				switch from.peers {
				case asWritten:
				case anybody:
					r.Peers = nil
				case allPods:
					r.Peers = []types.Peer{{Labels: new(labels.NewSelector(inSomeNamespace()))}}
				case otherPods:
					r.Peers = podsOutside(r.Peers)
				}
				p.Rules = append(p.Rules, r)
			}

			for _, m := range t.missing[known:] {
				_, inRule, _ := strings.Cut(m.Path, "]")
				m.Path = from.path() + inRule
			}
		}
		out = append(out, &p)
	}
	return out
}
