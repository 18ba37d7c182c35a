package impact

import (
	"net/netip"

	"github.com/weirnet/weir/pkg/chained/connections"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// Frontends is service.Balancer.
type Frontends interface {
	Exposes(workload.Frontend) bool
	BackendsOf(workload.Frontend) ([]netip.AddrPort, bool)
}

// throughFrontend notes the exposed frontend that a local pod has called. If another node translates the
// connection, its backend is presumed, as the programs do.
func (r Reporter) throughFrontend(g group, c connections.Connection) group {
	called := c.Seen.To
	if c.Judged == c.Seen {
		called = connections.ServiceTables{Services: r.Maps.Services, Backups: r.Maps.Backups}.Called(c.Seen)
	}

	at := workload.Frontend{Addr: called, Proto: types.Proto(c.Seen.Protocol)}
	if r.Explainer.Endpoints.ByAddr(g.client) == nil || !r.Frontends.Exposes(at) {
		return g
	}

	g.called = called
	if backends, _ := r.Frontends.BackendsOf(at); called == g.server && len(backends) > 0 {
		g.server, g.presumed = backends[0], true
	}
	return g
}

// explainCall is explain, with the rules for the address that the client has called.
func (r Reporter) explainCall(g group) (explain.Explanation, error) {
	e, err := r.explain(g)
	if g.presumed { // the backend's node lists the connection that it sees
		e.Ingress = nil
	}
	if err != nil || !g.called.IsValid() || !e.Egress.DeniesByDefault() {
		return e, err
	}

	g.server = g.called
	atAddress, err := r.explain(g)
	return e.WithCalledAddress(atAddress.Egress), err
}
