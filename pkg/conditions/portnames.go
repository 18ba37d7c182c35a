package conditions

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// portName is a port name in a rule, of any protocol.
type portName struct{ rule, name string }

// askPorts returns the port names that match nothing for any pod of the node to which
// their rule applies, sorted. Such a name allows nothing, which is correct but hardly
// what the author meant. It also returns the conflicts of parsers.
func (c *Conditions) askPorts(rows []*endpoint.Row) (out []string, conflicts []health.Warning) {
	asked, missing, text := map[portName]int{}, map[portName]int{}, map[portName]string{}
	type kind struct { // pods of one kind have the same answer
		identity    identity.NumericIdentity
		mode, ports string
	}
	seen := map[kind]bool{}
	for _, row := range rows {
		k := kind{row.Identity, row.Enforcement.String(), fmt.Sprint(row.NamedPorts)}
		if !row.State.Alive() || row.Identity == 0 || seen[k] {
			continue
		}
		seen[k] = true
		answer, err := c.Policies.Resolve(row.Subject())
		if err != nil {
			continue // the endpoint itself reports the error
		}
		conflicts = append(conflicts, parserConflicts(answer, c.Policies.Index())...)
		unresolved := map[policytypes.NamedPort][]string{}
		for _, u := range answer.Policy.UnresolvedPorts(c.Policies.Index()) {
			unresolved[u.Port] = append(unresolved[u.Port], u.Rule.Key())
		}
		for _, d := range []*policy.DirectionPolicy{&answer.Policy.Ingress, &answer.Policy.Egress} {
			for i := range d.Rules {
				r := &d.Rules[i]
				known := map[string]bool{} // by name: whether one of its protocols is known
				for _, p := range r.Ports {
					if p.Name != "" {
						n := policytypes.NamedPort{Name: p.Name, Proto: p.Proto}
						known[p.Name] = known[p.Name] || !slices.Contains(unresolved[n], r.Ref.Key())
					}
				}
				for name, yes := range known {
					k := portName{r.Ref.Key(), name}
					asked[k]++
					text[k] = fmt.Sprintf("%q in %s", name, r.Ref)
					if !yes {
						missing[k]++
					}
				}
			}
		}
	}
	for k, n := range missing {
		if n == asked[k] {
			out = append(out, text[k])
		}
	}
	slices.Sort(out)
	return out, conflicts
}
