package recorder

import (
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/policy"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

// byCalledAddress replaces the default's denial of a backend if a rule allows the exposed frontend that the client
// has called. The event then names that frontend, as one of the programs does.
func (l *ConnectionLister) byCalledAddress(g group, client *endpoint.Row, e monitor.Event, d policytypes.Decision) (monitor.Event, policytypes.Decision) {
	realized := policy.MapState(client.RealizedPolicy)
	byDefault := d.Verdict != policytypes.Allow && d.Found && realized[d.Key].Precedence.Class() == policytypes.ClassDefault
	if !byDefault || !l.Exposes(workload.Frontend{Addr: g.called, Proto: g.server.Proto}) {
		return e, d
	}

	called, _ := l.peerAt(g.called)
	if g.named != 0 {
		called.Identity = g.named
	}
	atAddress := realized.Decide(policytypes.Egress, called.Identity, called.PrefixIdentity, e.Protocol, called.Port)
	if atAddress.Verdict != policytypes.Allow {
		return e, d
	}

	e.Destination = called
	e.Service, e.Flags = false, 0
	return e, atAddress
}
