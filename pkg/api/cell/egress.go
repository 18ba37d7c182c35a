package cell

import (
	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/egress/plan"
)

// egressSource is nil while the egress gateway is off.
func (m asked) egressSource() func() ([]*plan.Exit, egress.Status) {
	if m.Gateways == nil {
		return nil
	}
	return func() ([]*plan.Exit, egress.Status) {
		_, policies := m.Policies.Policies()
		nodes := statedb.Collect(m.Tables.Nodes.All(m.Tables.DB.ReadTxn()))
		return plan.New(policies, nodes).Exits(), m.Gateways.Status()
	}
}
