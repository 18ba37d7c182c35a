package staged

import (
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// backendPort is a port of a workload.
type backendPort struct {
	history.Workload
	protocol wtypes.Proto
	port     uint16
}

func backendPortOf(c *traffic.Connection) backendPort {
	return backendPort{c.Server(), c.Protocol, c.Port}
}

// clientsAsNodes names the Services whose outside clients pass only as nodes. A replay cannot find them,
// because a record from before they count as world has them as nodes too.
// A port that a deny rule closes counts only if nodes have called it.
func (q Check) clientsAsNodes(recorded []*traffic.Connection) (list warnings.List, err error) {
	examples := q.Cluster.NewExamples(q.Staged.Cluster)
	var judged []*traffic.Connection
	for _, call := range q.Cluster.ForwardedCalls(q.Namespace) {
		judged = append(judged, examples.OfForwarded(call)...)
	}
	if len(judged) == 0 {
		return nil, nil
	}

	// An ipBlock admits only the real addresses of nodes, which the record has.
	calledByNodes := map[backendPort]bool{}
	for _, c := range recorded {
		isMasqueraded := c.From.Forwarded && !c.From.Anonymous
		if c.Passed() && (isMasqueraded || c.From.Is(labels.NameRemoteNode)) {
			calledByNodes[backendPortOf(c)] = true
		}
	}

	admitsNodes := maps.Clone(calledByNodes)
	var denied []*traffic.Connection
	_, err = replay.Judge(judged, q.Staged, func(c *traffic.Connection, v replay.Verdict) {
		isAllowed := v.Unjudged == nil && v.Verdict == types.Allow
		switch {
		case c.From.Forwarded && !isAllowed && (!IsDismissed(v) || calledByNodes[backendPortOf(c)]):
			denied = append(denied, c)
		case !c.From.Forwarded && isAllowed:
			admitsNodes[backendPortOf(c)] = true
		}
	})

	services := map[string]bool{}
	for _, c := range denied {
		if admitsNodes[backendPortOf(c)] {
			services[c.Example.Service] = true
		}
	}
	if len(services) == 0 || (q.ClientsAreWorld != nil && q.ClientsAreWorld()) {
		return nil, err
	}

	for _, service := range slices.Sorted(maps.Keys(services)) {
		list.Add(warnings.ClientsAsNodes, service)
	}
	return list, err
}
