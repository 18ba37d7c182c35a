package denials

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Addition is one rule for the pods of a workload, or for those of a coarse namespace.
type Addition struct {
	Namespace string
	Name      string // of the workload; it is valid in the names of objects and files
	Direction types.Direction
	Comment   string
	Target    proposal.Target
	// Isolates says that it allows nothing, but turns on default deny. All additions of its kind for its pods then make one new policy.
	Isolates bool
	Denies   bool // it is a deny rule, which gets a new policy

	cilium, plain rule // plain is nil if a NetworkPolicy cannot say it
	selector      metav1.LabelSelector
	subject       labels.Selector
	group         pernamespace.Group // zero: it is for one namespace
	pod           knownPod
	neighbours    []knownPod
	ignored       []string      // the label keys that the user has left out of the selector
	holder        *types.Policy // of the namespace, if the rule is for all its pods
}

// rule is a member of ingress or egress, as JSON.
type rule = map[string]any

// IsClusterwide reports whether the rule is for a group of namespaces.
func (a Addition) IsClusterwide() bool { return a.group != pernamespace.Group{} }

// PolicyNamed returns the namespace and the name of a new policy for the rule.
func (a Addition) PolicyNamed(name string) (namespace, whole string) {
	if a.IsClusterwide() {
		return "", a.group.PolicyName(name)
	}
	return a.Namespace, name
}

// section returns the field of a policy that holds rules like this one.
func (a Addition) section(direction types.Direction) string {
	if a.Denies {
		return direction.String() + "Deny"
	}
	return direction.String()
}

func (a Addition) isForAllNodes() bool {
	entities, _ := a.cilium["toEntities"].([]any)
	return slices.Contains(entities, any(labels.NameRemoteNode))
}

func (a Addition) hasRequests() bool {
	ports := holderOfPorts(a.cilium)
	return ports["rules"] != nil || ports["serverNames"] != nil
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

func objectName(workload string) string {
	return cmp.Or(strings.Trim(notInName.ReplaceAllString(strings.ToLower(workload), "-"), "-"), "pods")
}

// rulesFor returns the rules that allow a row in one direction. They still lack their targets.
func (p *planner) rulesFor(row *history.Row, direction types.Direction) ([]Addition, error) {
	return p.rulesIn(p.namespacePolicyFor(row, direction), row, direction)
}

// rulesIn is rulesFor for the policy of a namespace. If that is nil, the rules name workloads.
func (p *planner) rulesIn(holder *types.Policy, row *history.Row, direction types.Direction) ([]Addition, error) {
	c := &traffic.Connection{Row: *row}
	if p.callers.includeAsWorld(row) && !row.From.Forwarded { // a client without an address stands for all
		c.From = &history.End{Labels: row.From.Labels, Forwarded: true, Anonymous: true}
	}

	name, forms, err := p.formsOf(c, direction, holder)
	if err != nil {
		return nil, err
	}
	specs := make([]spec, len(forms))
	for i, object := range forms {
		if specs[i], err = specOf(object); err != nil {
			return nil, err
		}
	}

	template, err := p.additionFor(c, direction, forms[0])
	if err != nil {
		return nil, err
	}
	template.Name = objectName(name)
	template.selector = specs[0].EndpointSelector
	if holder != nil {
		template = p.forNamespace(template, c, holder)
	}

	rules := specs[0].rules(direction)
	var all []Addition
	for i, r := range rules {
		a := template
		a.cilium = r
		if len(specs) > 1 && len(specs[1].rules(direction)) == len(rules) {
			a.plain = specs[1].rules(direction)[i]
		}
		all = append(all, a)
	}

	if !row.Protocol.HasPorts() && !row.Protocol.IsICMP() {
		p.note("no rule can name the protocol %s, so every port of its peer is allowed", row.Protocol)
	}
	return all, nil
}

// placed returns a copy of each addition for every kind of policy that must hold it.
// isAdmitted says that the NetworkPolicies alone allow its call already.
func (p *planner) placed(additions []Addition, isAdmitted bool) (all []Addition) {
	for _, a := range additions {
		r := proposal.RuleToPlace{
			Direction:  a.Direction,
			Subject:    a.subject,
			Pods:       p.podsOf(a.subject),
			IsPlain:    a.plain != nil,
			IsAdmitted: isAdmitted,
		}
		for _, a.Target = range r.Targets(p.Policies.Policies) {
			all = append(all, a)
		}
	}
	return all
}

// additionFor returns an addition that still lacks its name, selector and rule.
func (p *planner) additionFor(c *traffic.Connection, direction types.Direction, object k8s.Object) (a Addition, err error) {
	translated, err := k8s.Translate(object, k8s.Options{ClusterName: p.Policies.Cluster})
	if err != nil {
		return a, err
	}

	row := &c.Row
	from, to := c.Names()
	end, owner := row.From, row.Client()
	peer := to
	if direction == types.Ingress {
		end, owner = row.To, row.Server()
		peer = from
	}

	a = Addition{
		Namespace:  owner.Namespace,
		Direction:  direction,
		Comment:    spell.Printable(peer) + ", " + p.originOf(c),
		subject:    translated.Policies[0].Subject,
		pod:        knownPod{workload: owner},
		neighbours: p.pods,
		ignored:    p.adder.IgnoredLabels(end),
	}
	a.group, _ = pernamespace.GroupOf(translated.Policies[0])
	a.pod.labels, err = labels.ParseArray(end.Labels...)
	return a, err
}

// originOf says why a connection gets a rule.
func (p *planner) originOf(c *traffic.Connection) string {
	switch {
	case p.Dismiss:
		return "dismissed"
	case p.moved[c.Key]:
		return "kept from a deleted NetworkPolicy"
	case p.isLearning:
		return "seen while learning"
	case p.configured != nil:
		return "configured in " + spell.Printable(cmp.Or(p.configured[c.Key].Place, p.workload.String()))
	}
	return "added after a denial"
}

// spec has the fields of both kinds of policy that additions need.
type spec struct {
	EndpointSelector metav1.LabelSelector
	Ingress, Egress  []rule
}

func specOf(o k8s.Object) (spec, error) {
	var whole struct{ Spec spec }
	text, err := json.Marshal(o.Value)
	if err == nil {
		err = json.Unmarshal(text, &whole)
	}
	return whole.Spec, err
}

func (s spec) rules(direction types.Direction) []rule {
	if direction == types.Ingress {
		return s.Ingress
	}
	return s.Egress
}

// holderOfPorts returns the part of a rule that has its only list of ports, or nil.
func holderOfPorts(r rule) map[string]any {
	if members, _ := r["toPorts"].([]any); len(members) == 1 {
		r, _ = members[0].(map[string]any)
	}
	if r["ports"] == nil {
		return nil
	}
	return r
}

func hasDirection(additions []Addition, direction types.Direction) bool {
	return slices.ContainsFunc(additions, func(a Addition) bool { return a.Direction == direction })
}

// sharesPolicy reports whether two additions fit into one new policy.
func (a Addition) sharesPolicy(other Addition) bool {
	return a.subject.Key() == other.subject.Key() && a.Target.Key() == other.Target.Key()
}

// NeedsNewPolicy reports whether it denies, or belongs into the policy by which one of all additions isolates its pods.
func (a Addition) NeedsNewPolicy(all []Addition) bool {
	return a.Denies || slices.ContainsFunc(all, func(o Addition) bool { return o.Isolates && o.sharesPolicy(a) })
}
