package calico

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/weirnet/weir/pkg/policy/types"
)

// Input is what a reader knows about Calico's objects besides their rules. It is empty if there are none.
type Input struct {
	Unjudged []Unjudged
	// Shared holds the content of each set and tier, on which any policy may depend.
	Shared map[string]string
	// OtherEngine is the sign that the cluster runs something that ignores these kinds, such as
	// "Cilium (the chart cilium)"; empty: there is none.
	OtherEngine string
}

// Unjudged is an object, or a part of one, that no verdict shows.
type Unjudged struct {
	types.Resource
	Why     string
	Content string // equal as long as its meaning is
	Action  string // if it is a single rule
	Reach   Reach
}

// SameAs reports whether both are the same object or rule, with the same meaning.
func (u Unjudged) SameAs(o Unjudged) bool { return u.ID() == o.ID() && u.Content == o.Content }

// Names reports whether the object may look at the label with this key.
func (u Unjudged) Names(key string) bool {
	return strings.Contains(strings.ToLower(u.Content), strings.ToLower(key))
}

// Reach says which changes of other objects may matter to an unjudged one.
type Reach uint8

// The reaches.
const (
	Alone   Reach = iota
	ToHosts       // sets, tiers, and the labels that it names
	ToPods        // also the other policies for its pods
)

// UnjudgedRule describes the rule that holds a field, such as spec.egress[2].destination.services.
// Its content stays the same when the rule moves.
func UnjudgedRule(of types.Resource, s *PolicySpec, field, why string) Unjudged {
	u := Unjudged{Resource: of, Why: field + ": " + why}
	for _, dir := range []types.Direction{types.Ingress, types.Egress} {
		for i, rule := range s.Rules(dir) {
			if strings.HasPrefix(field, fmt.Sprintf("spec.%s[%d].", dir, i)) {
				content, _ := json.Marshal([]any{s.Tier, s.Order, s.Selector, s.NamespaceSelector, s.ServiceAccountSelector, dir, rule})
				u.Content, u.Action = string(content), rule.Action
			}
		}
	}
	return u
}
