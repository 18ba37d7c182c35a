package denials

import (
	"slices"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// namespacePolicyFor returns the policy of a coarse namespace that gets the rule for a call, or nil if the rule must name workloads.
func (p *planner) namespacePolicyFor(row *history.Row, direction types.Direction) *types.Policy {
	if direction != types.Ingress || row.From.Namespace() == "" || row.Request.Protocol != "" {
		return nil
	}
	server, err := labels.ParseArray(row.To.Labels...)
	if err != nil {
		return nil
	}
	return pernamespace.Holder(server, p.Policies.Policies, p.Policies.Namespaces)
}

// formsOf is Adder.Allow, or else its equal for the policy of a namespace.
func (p *planner) formsOf(c *traffic.Connection, direction types.Direction, holder *types.Policy) (name string, forms []k8s.Object, err error) {
	if holder == nil {
		return p.adder.Allow(c, direction)
	}
	form, err := p.adder.AllowNamespace(c, holder.Subject)
	return pernamespace.Stem, []k8s.Object{form}, err
}

// forNamespace makes an addition one for the policy of a namespace.
func (p *planner) forNamespace(a Addition, c *traffic.Connection, holder *types.Policy) Addition {
	a.holder = holder
	a.ignored = nil
	a.Comment = spell.Printable(p.clientsLike(c)+", for "+c.Client().String()) + ", " + p.originOf(c)
	return a
}

func (a Addition) isForWorkload() bool { return a.holder == nil }

// clientsLike names the pods that share the rights of a call's client in a coarse namespace.
func (p *planner) clientsLike(c *traffic.Connection) string {
	if peer := mesh.PeerOf(c.Example.FromPod); peer != "" {
		return "all pods of " + target.InCluster(c.From.Namespace(), peer)
	}
	return p.podsAround(c.From)
}

// podsAround names all pods of an end's namespace, or of its group.
func (p *planner) podsAround(e *history.End) string {
	own, _ := labels.ParseArray(e.Labels...) // the connection was judged with them
	for _, group := range pernamespace.GroupsOf(p.Policies.Policies) {
		if group.Has(pernamespace.NamespaceLabelsOf(own)) {
			return "all pods of the namespaces with " + group.String()
		}
	}
	return "all pods of " + e.Namespace()
}

// noteWholeNamespace says that the client's neighbours get its right too.
func (p *planner) noteWholeNamespace(d denial, additions []Addition) {
	if slices.ContainsFunc(additions, func(a Addition) bool { return !a.isForWorkload() }) {
		p.note("%s may then call %s on %s", p.clientsLike(d.Connection), p.podsAround(d.To), d.Ports())
		p.rememberForOffer(d)
	}
}
