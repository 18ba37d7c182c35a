package why

import (
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/target"
)

// besideEngine gives the pods of a connection the policies of the question's second engine too.
func (x Explainer) besideEngine(from, to target.End, q explain.Question) (target.End, target.End) {
	if x.engine.Name == "" {
		return from, to
	}

	_, policies := x.Policies.Policies()
	beside := func(e target.End, engine otherengine.Engine) target.End {
		if e.Policy != nil && hasOwnNetwork(e) {
			e.Policy = e.Policy.Beside(engine, policies)
		}
		return e
	}

	from, to = beside(from, otherengine.Engine{}), beside(to, otherengine.Engine{})
	if x.bypassesEngine(from, to, q) {
		return from, to
	}
	return beside(from, x.engine), beside(to, x.engine)
}

// bypassesEngine reports whether the engine's verdict on the two ends does not decide. The proxy carries a connection
// between two local pods past it. And it sees a port of the pod's own node only after kube-proxy has translated that.
func (x Explainer) bypassesEngine(from, to target.End, q explain.Question) bool {
	if from.Endpoint == 0 {
		return false
	}
	if to.Endpoint == 0 {
		return to.Identity == identity.ReservedHost
	}

	q.From, q.To = from.Peer, to.Peer
	q.Policies = nil // no changes are searched
	e := explain.Explain(x.index, q)
	isProxied := func(j *explain.Judgement, end target.End) bool { return j != nil && j.Proxy != nil && !end.Audit }
	return isProxied(e.Egress, from) || isProxied(e.Ingress, to)
}
